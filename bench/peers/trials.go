package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/redlock-go/redlock/bench/internal/nodes"
	"github.com/redlock-go/redlock/bench/internal/units"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// A trial does the same to every library, and counts failures.
type trial struct {
	name string // as in -sections
	row  string // in the table
	run  func(w *world) (verdict, error)

	worlds int  // how often, each time with new servers; 0: once
	stops  bool // it stops processes, which Windows cannot
}

// A verdict is one cell of the table.
type verdict struct {
	failed, of int64
	note       string
	cause      error // of one of the failed
}

func (v verdict) String() string {
	text := fmt.Sprintf("%s of %s", units.Count(v.failed), units.Count(v.of))
	if v.note != "" {
		return text + ", " + v.note
	}
	return text
}

// count adds one call or round.
func (v *verdict) count(err error) {
	v.of++
	if err != nil {
		v.failed++
		v.cause = err
	}
}

// A world is new servers, for one library in one trial.
type world struct {
	ctx     context.Context
	of      library
	servers []*redistest.Server
	proxies []*redistest.Proxy
	running []*machine
}

// runTrials lets every library go through every trial, and prints one table.
func (b *bench) runTrials(ctx context.Context) error {
	stop, err := nodes.StartMetronome(func() time.Time { return time.Now().Add(delayEvery) })
	if err != nil {
		return err
	}
	defer stop()
	var t table
	t.add(append([]string{"failed"}, mapped(b.contestants(), func(c library) string { return c.name })...)...)
	for _, one := range trials() {
		if !b.cfg.wantsSection(one.name) || one.stops && !redistest.CanPause() {
			continue
		}
		row := []string{one.row}
		for _, c := range b.contestants() {
			progress(one.name + ": " + c.name)
			v, err := b.try(ctx, one, c)
			if err := errors.Join(err, ctx.Err()); err != nil {
				return fmt.Errorf("%s: %s: %w", one.name, c.name, err)
			}
			row = append(row, v.String())
			t.addCause(one.name+", "+c.name, v.cause)
		}
		t.add(row...)
	}
	progress("")
	b.out.printf("\n")
	t.render(b.out)
	return nil
}

// progress redraws one line on a terminal.
func progress(text string) {
	if info, err := os.Stderr.Stat(); err == nil && info.Mode()&os.ModeCharDevice != 0 {
		fmt.Fprintf(os.Stderr, "\r%-60s\r%s", "", text)
	}
}

func (b *bench) try(ctx context.Context, t trial, c library) (all verdict, err error) {
	for range max(t.worlds, 1) {
		v, err := b.tryOnce(ctx, t, c)
		if err != nil {
			return all, err
		}
		all.failed, all.of, all.note = all.failed+v.failed, all.of+v.of, v.note
		all.cause = cmp.Or(v.cause, all.cause)
	}
	return all, nil
}

func (b *bench) tryOnce(ctx context.Context, t trial, c library) (v verdict, err error) {
	servers, err := redistest.Start(b.cfg.nodes)
	if err != nil {
		return v, err
	}
	w := &world{ctx: ctx, of: c, servers: servers}
	defer func() { err = errors.Join(err, w.end()) }()
	return t.run(w)
}

func (w *world) end() error {
	for _, m := range w.running {
		m.end()
	}
	return errors.Join(closeProxies(w.proxies), redistest.StopAll(w.servers))
}

// machine starts one on the given nodes, and lets it lock a few times. On a busy machine some
// libraries fail now and then.
func (w *world) machine(urls []string) (*machine, error) {
	m, err := startMachine(machineProcess(w.ctx, w.of, ttl, urls))
	if err != nil {
		return nil, err
	}
	w.running = append(w.running, m)
	for done, ends := 0, time.Now().Add(warmLimit); done < warmCycles; {
		if err = m.cycle(); err == nil {
			done++
		} else if errors.Is(err, errMachine) || time.Now().After(ends) {
			return nil, fmt.Errorf("before the trial: %w", err)
		}
	}
	return m, nil
}

const warmLimit = 10 * time.Second

// behindProxies puts new proxies before all servers, for one machine alone.
func (w *world) behindProxies() ([]*redistest.Proxy, error) {
	proxies, err := proxiesOf(w.servers)
	w.proxies = append(w.proxies, proxies...)
	return proxies, err
}

// proxiedMachines starts n machines, each behind its own proxies. It adds these to w.proxies, in order.
func (w *world) proxiedMachines(n int) ([]*machine, error) {
	all := make([]*machine, n)
	for i := range all {
		proxies, err := w.behindProxies()
		if err != nil {
			return nil, err
		}
		if all[i], err = w.machine(proxyURLs(proxies)); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// load lets callers acquire and release for a time.
func (m *machine) load(callers int, length time.Duration) (verdict, error) {
	a, err := m.do(order{Do: "load", Key: newKey(), Callers: callers, Millis: length.Milliseconds()})
	v := verdict{failed: a.Failed, of: a.Calls}
	if v.failed > 0 {
		v.cause, err = err, nil
	}
	return v, err
}

// disturbedLoad repeats a fault during a load, with a pause before each time.
func (m *machine) disturbedLoad(callers int, length, pause time.Duration, fault func() error) (verdict, error) {
	over, done := make(chan struct{}), make(chan error, 1)
	go func() { done <- untilOver(over, pause, fault) }()
	v, err := m.load(callers, length)
	close(over)
	return v, errors.Join(err, <-done)
}

// untilOver acts again and again, with a pause before each time.
func untilOver(over <-chan struct{}, pause time.Duration, act func() error) error {
	for {
		select {
		case <-over:
			return nil
		case <-time.After(pause):
			if err := act(); err != nil {
				return err
			}
		}
	}
}
