//go:build !race

package quiet_test

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// load is a Locker with n things of one kind.
type load struct {
	*world.World
	l *redlock.Locker
	n int
}

func (s load) each(do func(key string)) {
	for i := range s.n {
		do(fmt.Sprint("key", 1000+i))
	}
}

func (s load) do(opts ...redlock.AcquireOption) error {
	return s.l.TryDo(s.T.Context(), "orders", time.Hour, func(context.Context, *redlock.Lock) error { return nil }, opts...)
}

func (s load) wait(opts ...redlock.AcquireOption) error {
	k, err := s.l.Acquire(s.T.Context(), "orders", time.Hour, append(opts, redlock.Wait(time.Second))...)
	_ = k.Release(s.T.Context())
	return err
}

func allPermits(s load) {
	for _, name := range wire.PermitNames("orders", s.n) {
		s.Each(func(f *world.Node) { f.Store(name, "another holder", time.Hour) })
	}
}

func heldLocks(s load) { s.each(func(key string) { s.Hold(s.l, key, time.Hour) }) }

func holds(s load) {
	s.each(func(key string) { _ = s.Hold(s.l, key, time.Hour, redlock.MinHold(time.Hour)).Release(s.T.Context()) })
}

func waiters(s load) {
	s.Hold(s.Open(), "orders", time.Hour)
	s.each(func(string) { s.StartWaiting(s.l, "orders") })
}

// oldWaiters poll at their slowest pace, so their polls hide less of the other costs.
func oldWaiters(s load) {
	waiters(s)
	time.Sleep(time.Minute)
}

func readers(s load) { s.each(func(string) { s.Hold(s.l, "orders", time.Hour, redlock.Shared()) }) }

// growth lists operations with what surrounds them. The cost of each is flat, unless it is linear by design.
var growth = map[string]struct {
	prepare  func(load)
	run      func(load) error
	isLinear bool // with healthy nodes; in an outage nothing is
}{
	"permits: take one":      {run: func(s load) error { return s.do(redlock.Permits(s.n)) }},
	"permits: wait for one":  {run: func(s load) error { return s.wait(redlock.Permits(s.n)) }},
	"permits: be refused":    {prepare: allPermits, run: func(s load) error { return s.do(redlock.Permits(s.n)) }, isLinear: true},
	"held locks: take one":   {prepare: heldLocks, run: func(s load) error { return s.do() }},
	"holds: take a lock":     {prepare: holds, run: func(s load) error { return s.do() }},
	"waiters: join and quit": {prepare: waiters, run: func(s load) error { return s.wait() }},
	"old waiters: join them": {prepare: oldWaiters, run: func(s load) error { return s.wait() }},
	"readers: add one":       {prepare: readers, run: func(s load) error { return s.do(redlock.Shared()) }},
	"readers: list them": {prepare: readers, isLinear: true, run: func(s load) error {
		_, err := s.l.Inspect(s.T.Context(), "orders")
		return err
	}},
	// This step of ForceRelease stands alone, because the allocations of the nodes would hide its own.
	"holds: find one": {prepare: holds, run: func(s load) error {
		seam.LayersOf(s.l).Leases.EndHandles("key1000", wire.Released("owner", "token"), "it is freed")
		return nil
	}},
}

// cost returns the commands, their bytes and the allocations of some calls. They include those of the nodes and their scripts.
func (s load) cost(run func(load) error) (cost [3]uint64) {
	_ = run(s) // loads the scripts
	time.Sleep(time.Second)
	s.Each(func(f *world.Node) { f.Record() })
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range 15 { // so many that one poll more or less, which jitter decides, is a small part of the cost
		_ = run(s)
	}
	runtime.ReadMemStats(&after)
	s.Each(func(f *world.Node) {
		for _, command := range f.Commands("") {
			cost[0]++
			cost[1] += uint64(len(command))
		}
	})
	cost[2] = after.Mallocs - before.Mallocs
	return cost
}

func TestHowCostsGrow(t *testing.T) {
	const few, many = 20, 200
	states := []struct {
		name  string
		enter func(*world.Node)
	}{
		{"healthy", func(*world.Node) {}},
		{"refusing", func(f *world.Node) { f.Fail(func(string) string { return "NOREPLICAS Not enough good replicas." }) }},
		{"stopped", (*world.Node).Stop},
	}
	for name, c := range growth {
		t.Run(name, func(t *testing.T) {
			costs := make(map[int][][3]uint64)
			for _, n := range []int{few, many} {
				world.Run(t, 3, func(_ *testing.T, w *world.World) {
					s := load{World: w, l: w.Open(), n: n}
					if c.prepare != nil {
						c.prepare(s)
					}
					for _, state := range states {
						w.Each(state.enter)
						costs[n] = append(costs[n], s.cost(c.run))
					}
				})
			}
			for i, state := range states {
				small, large := costs[few][i], costs[many][i]
				t.Log(state.name, small, large)
				isLinear := false
				for j, what := range []string{"commands", "bytes", "allocations"} {
					isLinear = isLinear || large[j] > 2*small[j]+20
					assert.LessOrEqual(t, large[j], 12*small[j]+20, "%s, %s: worse than linear", state.name, what)
				}
				assert.Equal(t, c.isLinear && i == 0, isLinear, "%s: %v, then %v", state.name, small, large)
			}
		})
	}
}
