package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
)

// schedule is a job that every machine starts at each tick, by TryDo with Scheduled.
type schedule struct {
	*episode
	hold     time.Duration
	minority []int // the nodes in trouble
	exits    bool  // each start is a process that closes its Locker afterwards, as the command does

	mu   sync.Mutex
	runs []string  // of this tick
	free time.Time // when the hold of the last run is over
}

func (p *plan) schedule(rng *rand.Rand) {
	p.scatter(rng)
	p.young = chance(rng, 0.2)
}

// schedule plays some ticks while a minority of the nodes is in trouble. Each comes as soon as the hold of
// the last one is over.
func (e *episode) schedule() {
	s := &schedule{episode: e, hold: 2*(grace+uptimeGrain) + between(e.rng, 2*e.ttl, 8*e.ttl), exits: chance(e.rng, 0.5)}
	if e.plan.young { // the retries of a job outlast the guard window only if its hold is this long
		s.hold += 5 * (e.ttl + uptimeGrain)
	}
	e.log.add("episode", "the hold is %v; processes exit: %v", s.hold, s.exits)
	if s.exits {
		for _, l := range e.lockers {
			e.calls.close(l)
		}
	}
	s.minority = e.troubleMinority(forever) // a process that has exited cannot repair its hold
	time.Sleep(upTo(e.rng, e.ttl))
	for range 3 {
		s.tick()
	}
}

// tick starts the job on all machines: together, during the run, or late in the hold. Sometimes only one
// machine is left, and no other can make up for its failure.
func (s *schedule) tick() {
	s.log.add("episode", "tick")
	s.runs = nil
	latest := s.hold*95/100 - 10*s.plan.timeout() // the last attempt must end within the hold
	var machines sync.WaitGroup
	for k, i := range s.rng.Perm(s.plan.lockers)[:choose(s.rng, 1, 2, 4, 4, 4)] {
		after, takes := upTo(s.rng, s.way), between(s.rng, 100*time.Microsecond, s.ttl*3/2)
		if k > 0 {
			after = choose(s.rng, after, after, between(s.rng, s.way, latest), latest-after)
		}
		machines.Go(func() {
			time.Sleep(after)
			s.start(s.lockers[i], takes)
		})
	}
	if chance(s.rng, 0.5) { // early enough for these nodes to vote on the late starts
		time.Sleep(upTo(s.rng, s.hold/3))
		for _, i := range s.minority {
			s.log.add("episode", "node %d restarts without its data", i)
			s.nodes[i].crash(false)
			s.restart(i, false)
		}
	}
	machines.Wait()
	s.check.expect(len(s.runs) > 0, TickRuns, "no machine ran the job")
	s.check.expect(len(s.runs) < 2, TickRunsOnce, "%s all ran the job in one tick", s.runs)
	time.Sleep(max(time.Until(s.free), s.way))
}

func (s *schedule) start(l *locker, takes time.Duration) {
	if s.exits {
		l.reopen()
		defer s.calls.close(l)
	}
	w := s.calls.newWork(l, fmt.Sprintf("%s-job%d", l.name(), s.asked.Add(1)), 1, "job")
	w.do(context.Background(), l.current.TryDo, s.ttl, func(context.Context) error {
		slowest := min(0, l.machine.ppm, slices.Min(s.plan.rates))
		s.mu.Lock()
		s.runs = append(s.runs, w.op.name)
		s.free = time.Now().Add(stretched(s.hold+2*time.Millisecond, slowest) + 4*s.way) // with the way of the hold
		s.mu.Unlock()
		time.Sleep(takes)
		s.check.lives(w.op)
		return nil
	}, redlock.Scheduled(s.hold, s.hold))
}
