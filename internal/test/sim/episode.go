package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
)

// episode is the second part of a run: a new world in which one event is staged and nothing else
// goes wrong. So the checker can demand that locks survive and free keys are granted, which it
// cannot among random faults.
type episode struct {
	*world
	calls *calls
	rng   *rand.Rand
	ttl   time.Duration
	way   time.Duration // the longest time that a message takes

	holder, rival, newcomer, bystander *locker

	asked  atomic.Int64
	over   atomic.Bool
	extras sync.WaitGroup // rivals and calls in flight
}

// plot is a kind of episode.
type plot struct {
	name    string
	weight  int                     // its lots among the plots; for an extra plot, how many seeds in a thousand play it
	prepare func(*plan, *rand.Rand) // nil if the quiet plan will do
	play    func(*episode)
}

var plots = []plot{
	{"power cut", 6, eitherGuard(nil), (*episode).powerCut},
	{"busy power cuts", 1, eitherGuard((*plan).bustle), (*episode).busyPowerCuts},
	{"slow vote", 1, nil, (*episode).slowVote},
	{"absent holder", 3, (*plan).holdLong, (*episode).absentHolder},
	{"rolling restart", 1, (*plan).roll, func(e *episode) { e.maintain(e.calls) }},
	{"first start", 1, func(p *plan, _ *rand.Rand) { p.young = true }, (*episode).firstStart},
	{"corrected clocks", 2, (*plan).correctClocks, (*episode).correctedClocks},
	{"paused machine", 3, nil, (*episode).pausedMachine},
	{"competing resumes", 3, nil, (*episode).competingResumes},
	{"stale snapshots", 2, eitherGuard(func(p *plan, _ *rand.Rand) { p.permits = 1 }), (*episode).staleSnapshots},
	{"schedule", 5, (*plan).schedule, (*episode).schedule},
	{"leaders", 4, (*plan).scatter, (*episode).leaders},
	{"crowd", 3, (*plan).gather, (*episode).crowd},
	{"reader-writer order", 3, (*plan).mingle, (*episode).readerWriterOrder},
	{"forced release", 1, func(p *plan, _ *rand.Rand) { p.permits = 1 }, (*episode).forcedRelease},
	{"brief restarts", 3, (*plan).guardBriefly, (*episode).briefRestarts},
	{"brief absence", 1, (*plan).guardBriefly, (*episode).briefAbsence},
}

// extraPlots are plots that a few seeds play in addition, each with a chance of its own that suits its cost.
var extraPlots = []plot{
	{"faulty gate", 80, (*plan).faultyGate, (*episode).faultyGate},
	{"writer heals", 20, (*plan).writerHeals, (*episode).writerHeals},
	{"full reader line", 5, (*plan).fullReaderLine, (*episode).fullReaderLine},
	{"nested reader", 40, (*plan).mingle, (*episode).nestedReader},
	{"refused writes", 20, (*plan).refusedWrites, (*episode).refusedWrites},
	{"refused keys", 60, (*plan).wrapClients, (*episode).refusedKeys},
	{"late command", 60, func(p *plan, _ *rand.Rand) { p.ttl, p.permits = 10*time.Minute, 1 }, (*episode).lateCommand},
	{"readiness probe", 60, eitherGuard((*plan).oftenAlone), (*episode).readinessProbe},
	{"no name server", 60, (*plan).ownSockets, (*episode).noNameServer},
	{"hidden restart", 40, eitherGuard((*plan).ownSockets), (*episode).hiddenRestart},
	{"full socket", 60, eitherGuard((*plan).smallSockets), (*episode).fullSocket},
	{"stopped holder", 100, eitherGuard((*plan).onePermit), (*episode).stoppedHolder},
	{"true declaration", 50, (*plan).onePermit, (*episode).trueDeclaration},
	{"false declaration", 50, (*plan).onePermit, (*episode).falseDeclaration},
	{"declared absence", 20, (*plan).onePermit, (*episode).declaredTogether},
	{"declared apart", 20, (*plan).onePermit, (*episode).declaredApart},
	{"stale declaration", 30, (*plan).startAnew, (*episode).staleDeclaration},
	{"lossy failover", 50, (*plan).onePermit, (*episode).lossyFailover},
	{"lone caller", 50, (*plan).nearAndAlone, (*episode).loneCaller},
	{"flush", 100, (*plan).offerTracking, (*episode).flush},
}

// drawPlots draws the plot of a seed and its extra plots, unless part names one of them.
func drawPlots(seed uint64, part string) []plot {
	if part != "" {
		all := slices.Concat(plots, extraPlots)
		i := slices.IndexFunc(all, func(p plot) bool { return p.name == part })
		if i < 0 {
			panic(fmt.Sprintf("a run has no part %q; episode.go has the names", part))
		}
		return all[i : i+1]
	}
	var lots []plot
	for _, p := range plots {
		lots = append(lots, slices.Repeat([]plot{p}, p.weight)...)
	}
	drawn := []plot{choose(stream(seed, "plot"), lots...)}
	for _, p := range extraPlots {
		if stream(seed, p.name).IntN(1000) < p.weight {
			drawn = append(drawn, p)
		}
	}
	return drawn
}

// quiet returns a plan with the same kinds of nodes and clients, short links and no faults.
func (p plan) quiet(rng *rand.Rand) plan {
	q := plan{
		seed: p.seed, nodes: p.nodes, modern: p.modern, hidden: p.hidden, lazy: p.lazy, fenced: p.fenced,
		lockers: 4, speller: -1, stray: -1, staged: true, permits: min(p.permits, 3), readers: p.readers,
		nodeTimeout: p.nodeTimeout, ttl: between(rng, 6*time.Second, 30*time.Second),
	}
	if q.hidden && chance(rng, 0.3) {
		q.lazy = int(5 * time.Second / q.timeout()) // as a client with the default timeouts of go-redis
	}
	span := func() time.Duration { return between(rng, 20*time.Microsecond, q.timeout()/60) }
	q.delay, q.delaySpread, q.jitter = span(), span(), span()
	q.equip(rng)
	return q
}

// equip draws the clocks of all nodes and lockers, and the lockers' lists of nodes.
func (p *plan) equip(rng *rand.Rand) {
	p.rates, p.lists, p.skews, p.lags = nil, nil, nil, nil
	for range p.nodes {
		p.rates = append(p.rates, choose(rng, 0, maxRate, maxRate, -maxRate))
	}
	for range p.lockers {
		p.lists = append(p.lists, rng.Perm(p.nodes))
		p.skews = append(p.skews, time.Duration(rng.Int64N(int64(time.Second))))
	}
	p.drift(rng)
}

// runEpisode plays a plot, and returns its world.
func runEpisode(plot plot, p plan, s Settings, log *eventLog) *world {
	rng := stream(p.seed, "episode")
	if p = p.quiet(rng); plot.prepare != nil {
		plot.prepare(&p, rng)
	}
	log.add("episode", "%s: %+v", plot.name, p)
	w := newWorld(p, s, log)
	e := &episode{
		world: w, calls: newCalls(w.check), rng: rng, ttl: p.ttl,
		holder: w.lockers[0], rival: w.lockers[1], newcomer: w.lockers[2], bystander: w.lockers[3],
	}
	for _, l := range w.lockers {
		l.open()
		e.way = max(e.way, l.way())
	}
	e.breathe()
	plot.play(e)
	e.dismiss()
	w.end(e.calls, nil)
	return w
}

// upTo draws a duration above 0 and up to d.
func upTo(rng *rand.Rand, d time.Duration) time.Duration {
	return time.Duration(1 + rng.Int64N(int64(d)))
}

// breathe waits until the messages under way have been answered.
func (e *episode) breathe() { time.Sleep(e.plan.timeout() + upTo(e.rng, e.way)) }

// dismiss stops the rivals, and waits for them and for the calls in flight.
func (e *episode) dismiss() {
	e.over.Store(true)
	e.extras.Wait()
}

// try makes one attempt. It returns nil if that fails.
func (e *episode) try(l *locker, keys []string, ttl time.Duration, options ...redlock.AcquireOption) *operation {
	return e.calls.tryAll(l, fmt.Sprintf("%s%d", keys[0], e.asked.Add(1)), keys, ttl, options...)
}

// take acquires free keys, which must succeed at the first call. It returns nil after a violation.
func (e *episode) take(l *locker, keys []string, ttl time.Duration, options ...redlock.AcquireOption) *operation {
	o := e.try(l, keys, ttl, options...)
	e.check.expect(o != nil, FreeIsGranted, "client %d was refused %q", l.id, keys)
	time.Sleep(4*e.way + upTo(e.rng, e.way)) // for the other nodes to answer too
	return o
}

// cycle acquires and releases a key that has never been used.
func (e *episode) cycle(l *locker) {
	if o := e.take(l, []string{fmt.Sprintf("free%d.", e.asked.Add(1))}, e.ttl); o != nil {
		e.calls.release(o)
	}
	time.Sleep(upTo(e.rng, e.way))
}

// renew renews a lock, and reports whether that succeeded.
func (e *episode) renew(o *operation, ttl time.Duration) bool {
	return e.calls.renew(context.Background(), o, ttl, 4*e.plan.timeout()+patience(ttl))
}

// restartProcess replaces a Locker by one that knows nothing about the nodes.
func (e *episode) restartProcess(l *locker) {
	e.calls.close(l)
	time.Sleep(time.Millisecond)
	l.reopen()
	time.Sleep(time.Microsecond)
}

// intrude makes a new process ask once for the keys of o. It does not wait for the call, which may last for the guard window.
func (e *episode) intrude(o *operation) {
	e.extras.Go(func() {
		e.restartProcess(e.newcomer)
		e.try(e.newcomer, o.asked, e.ttl)
	})
}

// contend makes a locker ask for the keys of these locks until the episode is over. The newcomer
// often does so as a new process.
func (e *episode) contend(l *locker, held []*operation, pause time.Duration) {
	rng := stream(e.plan.seed, "rival "+l.owner())
	e.extras.Go(func() {
		for time.Sleep(upTo(rng, pause)); !e.over.Load(); time.Sleep(upTo(rng, pause)) {
			if l == e.newcomer && chance(rng, 0.3) {
				e.restartProcess(l)
			}
			key := choose(rng, choose(rng, held...).asked...)
			var o *operation
			if e.plan.drawReader(rng) {
				o = e.tryShared(l, key, e.ttl)
			} else {
				o = e.try(l, []string{key}, e.ttl)
			}
			if o != nil {
				time.Sleep(upTo(rng, e.way))
				e.calls.release(o)
			}
		}
	})
}

// backed checks that a quorum of nodes keeps the holder's keys for as long as it trusts its lock. A
// rival would find such a gap only by asking at the right moment.
func (e *episode) backed(o *operation, holder *locker) {
	left := o.lock.Validity()
	if left <= 0 {
		return
	}
	left = stretched(left, holder.machine.ppm)
	for _, key := range o.keys {
		var lives []time.Duration
		for _, n := range e.nodes {
			lives = append(lives, n.keeps(key, o.lock.Token()))
		}
		slices.Sort(lives)
		e.check.expect(lives[len(lives)-e.check.quorum] >= left, KeysOutlast,
			"%s holds %q for %v, but the nodes keep it for %v", o.name, key, left, lives)
	}
}
