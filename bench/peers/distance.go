package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/redlock-go/redlock/bench/internal/nodes"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

const (
	distancePause = 20 * time.Millisecond  // between two cycles of a caller, on average
	delayEvery    = 100 * time.Microsecond // how often proxies look for bytes that are due
)

// pauseOfDistance spreads the callers: they are users of a service, not a stress test.
func pauseOfDistance() time.Duration { return distancePause/2 + rand.N(distancePause) }

// runDistance measures the acquire with all nodes the same round trip away. Proxies delay the bytes.
func (b *bench) runDistance(ctx context.Context) (err error) {
	stop, err := nodes.StartMetronome(func() time.Time { return time.Now().Add(delayEvery) })
	if err != nil {
		return err
	}
	defer stop()
	proxies, err := proxiesOf(b.servers)
	defer func() { err = errors.Join(err, closeProxies(proxies)) }()
	if err != nil {
		return err
	}
	b.urls = proxyURLs(proxies)
	for _, rtt := range b.cfg.rtts {
		for _, p := range proxies {
			p.Delay(rtt/2, rtt-rtt/2)
		}
		if err := b.measureDistance(ctx, rtt); err != nil {
			return err
		}
	}
	return nil
}

// measureDistance prints a table for one round trip: a row for each number of callers.
func (b *bench) measureDistance(ctx context.Context, rtt time.Duration) error {
	libs := b.libraries()
	columns := mapped(libs, func(lib library) column { return shown(lib.name, formatSeconds) })
	r := newReport("callers", append(columns, summed(columnFailed))...)
	for range b.cfg.rounds {
		for _, callers := range b.cfg.callers {
			if err := b.distanceRound(ctx, libs, callers, r); err != nil {
				return err
			}
		}
	}
	b.print(r, "%v away, callers pause for %v to %v; acquire p50 over %v",
		rtt, distancePause/2, distancePause*3/2, b.cfg.each)
	return nil
}

func (b *bench) distanceRound(ctx context.Context, libs []library, callers int, r *report) error {
	var (
		p50s    []float64
		failed  int
		failure error
	)
	for _, lib := range libs {
		if lib.alone && callers > 1 {
			p50s = append(p50s, math.NaN())
			continue
		}
		m, err := b.turn(ctx, lib, callers)
		if err := errors.Join(err, ctx.Err()); err != nil {
			return fmt.Errorf("%s: %w", lib.name, err)
		}
		p50s = append(p50s, quantile(m.acquire, 0.50))
		failed += m.acquireFailed + m.releaseFailed
		if m.failure != nil {
			failure = fmt.Errorf("%s: %w", lib.name, m.failure)
		}
	}
	r.add(fmt.Sprint(callers), failure, append(p50s, float64(failed))...)
	return nil
}

// proxiesOf puts a proxy before each server. After an error it also returns those it made.
func proxiesOf(servers []*redistest.Server) ([]*redistest.Proxy, error) {
	var proxies []*redistest.Proxy
	for _, server := range servers {
		p, err := redistest.NewProxy(server.Addr())
		if err != nil {
			return proxies, err
		}
		proxies = append(proxies, p)
	}
	return proxies, nil
}

func closeProxies(proxies []*redistest.Proxy) error { return forAll(proxies, (*redistest.Proxy).Close) }

func proxyURLs(proxies []*redistest.Proxy) []string { return mapped(proxies, (*redistest.Proxy).URL) }
