package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// -maintenance takes about nine minutes, and does not run on Windows. The event cluster-pauses-writes needs Linux and a C
// compiler, which make its servers look ten minutes old.
//
// Each event gets new servers. Each client holds 1,500 locks that renew themselves: with redlock, a fifth each are plain,
// shared, on two keys, fenced and permits. In a Cluster they lie on all shards, and the affected shard and the other shards
// have separate rows. For each row, the client also tries five free keys a second, while a rival with its own connections
// asks for three of the locks. A cell has three figures:
//
//   - seconds refused: 0.2 s for each try on a free key that fails or takes over a second;
//   - locks lost: held locks that end early, or cannot be renewed after the event;
//   - second grants: held locks that the rival gets while their holder still trusts them.
//
// The events of -sections light run three at a time. Those of -sections stalls need a quiet machine, and measure one
// client at a time. That client also locks the same 2,000 keys twice a second, and the servers stop for 300 ms as a large
// pipeline leaves, or else as a burst begins. Plain servers are 10 ms away. Such a measurement ends after 2 s without a
// refusal, or 10 s after the stall. redsync gets a larger pool, because its bursts would time out without any stall.

const (
	maintenanceTTL = 20 * time.Second
	eventsAtOnce   = 3
	maxLag         = 100 * time.Millisecond // a third of the default node timeout

	// A measurement ends when nothing was refused for calmPeriod, or recoveryLimit after its event.
	calmPeriod    = 5 * time.Second
	recoveryLimit = 75 * time.Second // go-redis reloads the map of a Cluster after a minute
)

func explainMaintenance() []string {
	return []string{
		fmt.Sprintf("a cell: seconds in which free keys were refused / locks lost / second grants; ttl %v", maintenanceTTL),
		fmt.Sprintf("each client holds %d locks, spread evenly over the shards of its rows, and a rival asks for %d of each row",
			heldLocks, challenged),
		">: keys were still refused when the measurement ended",
		fmt.Sprintf("(busy): this process was kept waiting for over %v, so repeat the event on a quieter machine", maxLag),
		"redsync runs once for each event, through go-redis clients, and stands in the rows of all set-ups",
		fmt.Sprintf("go-redis clients have default options, but a PoolSize of %d; redsync has %d in the stalls",
			servicePool, redsyncBurstPool),
	}
}

// runMaintenance prints the table of all events that could be measured, and returns the errors of the others.
func (b *bench) runMaintenance(ctx context.Context) error {
	wanted := slices.DeleteFunc(events(), func(e event) bool {
		return !b.cfg.wantsSection(e.name) && !b.cfg.wantsSection(e.class)
	})
	rows, errs := make([][][]string, len(wanted)), make([]error, len(wanted))
	runClass := func(class string, atOnce int) {
		var group errgroup.Group
		group.SetLimit(atOnce)
		for i, e := range wanted {
			if e.class == class && ctx.Err() == nil {
				group.Go(func() error {
					rows[i], errs[i] = e.run(ctx)
					return nil
				})
			}
		}
		_ = group.Wait() // errs has the errors
	}
	runClass(classLight, eventsAtOnce)
	runClass(classStalls, 1)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	var t table
	t.add("event", "set-up", "keys", guardDefault, guardBrief, nameRedsync)
	t.rows = append(t.rows, slices.Concat(rows...)...)
	b.out.printf("\n")
	t.render(b.out)
	return errors.Join(errs...)
}

// run measures the event on new servers, and returns its rows.
func (e event) run(ctx context.Context) ([][]string, error) {
	s := &stage{ctx: ctx, name: e.name, begin: time.Now(), pool: servicePool, cells: map[place]string{}}
	s.tell("begins")
	err := redistest.Run(func(tb testing.TB) {
		s.tb = tb
		e.play(s)
	})
	s.tell("ends")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", e.name, err)
	}
	if e.class == classLight && s.lag > maxLag {
		s.name += " (busy)"
	}
	return s.rows(), nil
}

// A stage is one run of an event. Its methods belong on the event's goroutine, which they end after an error.
type stage struct {
	ctx   context.Context
	tb    testing.TB
	name  string
	begin time.Time
	pool  int           // of new clients
	hook  redis.Hook    // for new clients; may be nil
	lag   time.Duration // the most that a sleep has overrun
	order []rowName
	cells map[place]string
}

type rowName struct{ setup, keys string }

// place is where a cell stands.
type place struct {
	rowName
	column string
}

// tell shows progress.
func (s *stage) tell(text string) {
	fmt.Fprintf(os.Stderr, "%s, %.0fs: %s\n", s.name, time.Since(s.begin).Seconds(), text)
}

func (s *stage) must(err error) {
	if err != nil {
		s.tb.Fatal(err)
	}
}

// sleep wakes up often, to notice a busy machine.
func (s *stage) sleep(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		step := min(tryPeriod, time.Until(end))
		due := time.Now().Add(step)
		sleep(s.ctx, step)
		s.must(s.ctx.Err())
		s.lag = max(s.lag, time.Since(due))
	}
}

// measure lets all entrants work on all sets of keys, from before the disturbance until service is back.
func (s *stage) measure(entrants []entrant, sets []keySet, disturb func()) {
	var loads []*load
	for _, e := range entrants {
		loads = append(loads, s.newLoads(e, sets, e.open(s), e.open(s))...)
	}
	s.under(loads, func() {
		s.sleep(time.Second)
		disturb()
		s.tell("the event is over")
		s.awaitCalm(loads, calmPeriod, recoveryLimit)
	})
}

// under calls f while the loads run, and records what they have counted.
func (s *stage) under(loads []*load, f func()) {
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(s.ctx)
	defer running.Wait()
	defer stop()
	for _, l := range loads {
		running.Go(func() {
			l.run(ctx)
			l.countLost(s.ctx)
		})
	}
	f()
	stop()
	running.Wait()
	for _, l := range loads {
		s.cells[l.place] = l.cell()
		if l.place.column != nameRedsync && !slices.Contains(s.order, l.place.rowName) {
			s.order = append(s.order, l.place.rowName)
		}
		if l.refused.cause != nil {
			s.tell(fmt.Sprintf("%s, %s, %s: last refusal: %.200v", l.place.setup, l.place.keys, l.place.column, l.refused.cause))
		}
		if l.loss != nil {
			s.tell(fmt.Sprintf("%s, %s, %s: a loss: %.200v", l.place.setup, l.place.keys, l.place.column, l.loss))
		}
	}
}

// awaitCalm returns when no load was refused for the period. At the limit, it marks the loads that still are.
func (s *stage) awaitCalm(loads []*load, period, limit time.Duration) {
	end := time.Now().Add(limit)
	suffers := func(l *load) bool { return l.refused.within(period) }
	s.sleep(period)
	for slices.ContainsFunc(loads, suffers) && time.Now().Before(end) {
		s.sleep(tryPeriod)
	}
	for _, l := range loads {
		l.cutShort = suffers(l)
	}
}

func (s *stage) rows() [][]string {
	cell := func(row rowName, column string) string {
		if text, ok := s.cells[place{row, column}]; ok {
			return text
		}
		return "not measured"
	}
	return mapped(s.order, func(row rowName) []string {
		return []string{
			s.name, row.setup, row.keys,
			cell(row, guardDefault), cell(row, guardBrief), cell(rowName{redsyncSetup, row.keys}, nameRedsync),
		}
	})
}
