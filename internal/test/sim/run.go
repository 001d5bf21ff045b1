package sim

import (
	"fmt"
	"sync"
	"time"
)

// Result is the result of a run.
type Result struct {
	Violations []Violation
	Lasted     time.Duration // virtual
	Grants     int
	Carried    uint64 // calls that their callers have written and read themselves
	Reads      int    // the grants that went to readers
	log        *eventLog
}

// Log returns all events in true time, one in a line.
func (r *Result) Log() string { return r.log.String() }

// Run runs a seed. Call it in a bubble of testing/synctest. It ends all goroutines that it starts.
func Run(seed uint64, s Settings) *Result {
	p := newPlan(seed)
	// The library's jitter depends on the time of day (timedChance). So each seed begins at
	// another time.
	time.Sleep(time.Duration(stream(seed, "dawn").Int64N(int64(time.Hour))))
	r := &Result{log: &eventLog{begin: time.Now()}}
	if s.Part == "" || s.Part == randomFaults {
		r.add(runFaults(p, s, r.log))
	}
	if s.Part != randomFaults && s.Guard {
		for _, plot := range drawPlots(seed, s.Part) {
			r.add(runEpisode(plot, p, s, r.log))
		}
	}
	r.Lasted = time.Since(r.log.begin)
	return r
}

// randomFaults names the first part of a run.
const randomFaults = "faults"

// runFaults plays the first part of a run, and returns its world.
func runFaults(p plan, s Settings, log *eventLog) *world {
	log.add("seed", "%d: %+v", p.seed, p)
	w := newWorld(p, s, log)
	c := newCalls(w.check)
	weather := &weather{world: w, rng: stream(p.seed, "weather")}
	for _, l := range w.lockers {
		l.open()
	}
	w.maintain(c)
	var background sync.WaitGroup
	background.Go(weather.run)

	w.act(c, weather)
	weather.clearUp()
	w.settle()
	f := w.finale(c)
	f.age()
	w.end(c, f.play())
	background.Wait()
	return w
}

// act runs the actors until all are done.
func (w *world) act(c *calls, weather *weather) {
	var acting sync.WaitGroup
	for _, l := range w.lockers {
		for i := range w.plan.actors {
			name := fmt.Sprintf("actor %d-%d", l.id, i)
			a := &actor{locker: l, id: i, rng: stream(w.plan.seed, name), calls: c, weather: weather}
			acting.Go(a.run)
		}
	}
	finished := make(chan struct{})
	go func() {
		acting.Wait()
		close(finished)
	}()
	select {
	case <-finished:
	case <-time.After(w.plan.longest()):
		panic(fmt.Sprintf("seed %d: %s: these calls do not come back: %v", w.plan.seed, CallsReturn, c.underWay()))
	}
}

// settle waits for the end of all holds and for plan.settling, and checks the keys that are left.
func (w *world) settle() {
	if w.plan.recipes > 0 {
		time.Sleep(stretched(w.plan.longestHold(), -maxLag))
	}
	time.Sleep(w.plan.settling())
	var way time.Duration
	for _, l := range w.lockers {
		way = max(way, l.way())
	}
	// Behind wrapped clients, a kernel can send an attempt again long after the last fault, and so just before this check.
	for undoing := w.plan.undoing(way); w.plan.hidden && w.check.sinceResent() < undoing; {
		time.Sleep(undoing - w.check.sinceResent())
	}
	for _, n := range w.nodes {
		for _, key := range w.plan.lockKeys() {
			for _, token := range n.tokens(key) {
				w.log.add(n.name, "still has %q for %s", key, owner(token))
				w.check.leftover(n, key, token)
			}
			w.checkMarker(n, key)
		}
	}
}

// end closes all lockers, and a minute later the nodes. By then all waiting lists must be gone.
func (w *world) end(c *calls, dead *locker) {
	for _, l := range w.lockers {
		if l != dead {
			c.close(l)
		}
	}
	time.Sleep(time.Minute)
	for _, n := range w.nodes {
		for _, list := range n.waitingLists() {
			w.check.remains(n, list)
		}
	}
	if dead != nil {
		w.eachLink(dead.id, anyone, func(l *link) { l.unblock(time.Second) })
		c.close(dead)
		time.Sleep(time.Second + w.plan.clientTimeout()) // its clients end their last calls
	}
	for _, n := range w.nodes {
		n.close()
	}
	c.watchers.Wait()
}

func (r *Result) add(w *world) {
	r.Violations = append(r.Violations, w.check.violations...)
	r.Carried = w.carried()
	for _, o := range w.check.operations {
		if o.lock != nil {
			r.Grants++
		}
		if o.lock != nil && o.reads {
			r.Reads++
		}
	}
}
