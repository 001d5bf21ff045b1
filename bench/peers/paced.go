package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime/debug"
	"strings"
	"time"
)

const (
	pacedEach   = 10 * time.Second // as long as the slowest upkeep of a Locker takes to come round
	pacedWarmUp = 3                // cycles
)

func explainPaced() []string {
	return []string{
		fmt.Sprintf("workload: one caller acquires and releases a new key at a fixed pace, with a deadline, ttl %v; "+
			"the servers are named localhost", ttl),
		"CPU/lock: all CPU time of this process, including what a library does between two locks",
	}
}

// runPaced measures a quiet service, and prints a table for each pace.
func (b *bench) runPaced(ctx context.Context) error {
	b.urls = mapped(b.urls, func(url string) string { return strings.Replace(url, "127.0.0.1", "localhost", 1) })
	for _, every := range b.cfg.paces {
		locks := max(1, int(b.cfg.each/every))
		r := newReport("library", shown("CPU/lock", formatSeconds), shown("÷ "+nameRedislock, formatRatio),
			shown("acquire p50", formatSeconds), summed(columnFailed))
		for range b.cfg.rounds {
			if err := b.pacedRound(ctx, every, locks, r); err != nil {
				return err
			}
		}
		b.print(r, "one lock every %v, %s in a turn", every, count(locks, "lock"))
	}
	return nil
}

func (b *bench) pacedRound(ctx context.Context, every time.Duration, locks int, r *report) error {
	libs, rival := b.libraries(), math.NaN()
	turns := make([]samples, len(libs))
	for i, lib := range libs {
		m, err := b.pacedTurn(ctx, lib, every, locks)
		if err := errors.Join(err, ctx.Err()); err != nil {
			return fmt.Errorf("%s: %w", lib.name, err)
		}
		turns[i] = m
		if lib.name == nameRedislock {
			rival = m.cpu.client
		}
	}
	for i, m := range turns {
		r.add(libs[i].name, m.failure, m.cpu.client/float64(locks), ratio(m.cpu.client, rival),
			quantile(m.acquire, 0.50), float64(m.acquireFailed+m.releaseFailed))
	}
	return nil
}

// pacedTurn opens a library, measures so many locks with the pause after each, and closes the library.
func (b *bench) pacedTurn(ctx context.Context, lib library, every time.Duration, locks int) (m samples, err error) {
	s, err := b.open(ctx, lib, 1)
	if err != nil {
		return samples{}, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	debug.FreeOSMemory() // or the runtime would clear up after the former turn during this one
	pace(ctx, s, every, pacedWarmUp)
	before, err := processCPU()
	if err != nil {
		return samples{}, err
	}
	m = pace(ctx, s, every, locks)
	after, err := processCPU()
	m.cpu.client = (after - before).Seconds()
	return m, err
}

// pace runs so many cycles, and gives each the same time.
func pace(ctx context.Context, s session, every time.Duration, cycles int) samples {
	w, c, begin := &workload{session: s}, new(caller), time.Now()
	for i := 1; i <= cycles && ctx.Err() == nil; i++ {
		w.cycle(ctx, c, newKey())
		sleep(ctx, time.Until(begin.Add(time.Duration(i)*every)))
	}
	return c.samples
}
