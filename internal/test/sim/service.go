package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
)

// service is rolling maintenance. One locker holds a key while the nodes restart without their
// data, one after the other. A rival must not get the key, whether it starts before, between or
// after the restarts.
type service struct {
	*world
	calls  *calls
	rng    *rand.Rand
	ttl    time.Duration
	holder *locker
	rival  *locker
	enters int // the rival starts again before this restart; -1: it never does
	asked  int
}

// roll adds rolling maintenance to a quiet plan.
func (p *plan) roll(rng *rand.Rand) {
	p.service, p.strict = true, chance(rng, 0.3)
	p.longTTL = 2 * p.ttl
}

// maintain ends when the restart guard trusts all nodes again.
func (w *world) maintain(c *calls) {
	if !w.plan.service {
		return
	}
	s := &service{world: w, calls: c, rng: stream(w.plan.seed, "maintenance"), ttl: w.plan.longTTL}
	byClock := func(a, b *locker) int { return cmp.Compare(a.machine.ppm, b.machine.ppm) }
	slowFirst := slices.SortedFunc(slices.Values(w.lockers), byClock)
	s.holder, s.rival = slowFirst[0], slowFirst[len(slowFirst)-1]
	if chance(s.rng, 0.2) {
		s.holder, s.rival = s.rival, s.holder
	}
	s.enters = choose(s.rng, -1, -1, s.rng.IntN(w.plan.nodes), w.plan.nodes)
	held, ends := s.hold()
	s.check.expect(held != nil || !w.plan.staged, FreeIsGranted, "client %d has no lock to hold through the restarts", s.holder.id)
	absent := chance(s.rng, 0.8) // otherwise it restores its key, and the guard has nothing to do
	if absent {
		s.log.add("service", "client %d is cut off", s.holder.id)
		s.eachLink(s.holder.id, anyone, (*link).block)
	}
	report := s.report()
	last := s.restartAll(report)
	tellsRunID := report == honest || report == longUptime // without that, no holder knows that it must restore
	if w.plan.staged && held != nil && !absent && tellsRunID {
		s.outlives(held, ends)
	}
	s.hope(ends)
	if absent {
		s.eachLink(s.holder.id, anyone, func(l *link) { l.unblock(s.plan.timeout() / 2) })
	}
	if held != nil {
		s.calls.release(held)
	}
	time.Sleep(time.Until(last.Add(stretched(w.plan.window(), w.plan.lag()))))
	for _, n := range w.nodes {
		n.reports(honest)
	}
}

// hold acquires the key for the holder. ends is the end of its validity without renewals.
func (s *service) hold() (held *operation, ends time.Time) {
	time.Sleep(s.plan.timeout()) // for first contacts
	var options []redlock.AcquireOption
	if chance(s.rng, 0.2) {
		options = append(options, redlock.AutoRenew())
	}
	for range s.plan.permits - 1 { // none is left for the rival
		s.try(s.holder, "service")
		time.Sleep(4 * s.holder.way())
	}
	try := s.try
	if s.plan.readers > 0 {
		try = s.tryShared
	}
	begin := time.Now()
	for range 3 {
		if held = try(s.holder, "service", options...); held != nil {
			break
		}
		time.Sleep(s.plan.timeout())
		begin = time.Now()
	}
	return held, begin.Add(stretched(s.plan.validity(s.ttl), s.holder.machine.ppm))
}

// restartAll restarts all nodes, or a quorum. It returns the time of the last restart.
func (s *service) restartAll(report report) (last time.Time) {
	for k, i := range s.rng.Perm(s.plan.nodes)[:choose(s.rng, s.plan.nodes, s.check.quorum)] {
		if k > 0 {
			time.Sleep(s.pause())
		}
		if k == s.enters {
			s.enter()
		}
		s.log.add("service", "node %d is restarted without its data; it reports %d", i, report)
		s.nodes[i].crash(false)
		time.Sleep(time.Duration(1 + s.rng.Int64N(int64(time.Millisecond))))
		s.restart(i, false)
		s.nodes[i].reports(report)
		last = time.Now()
		s.rivals() // it takes notice
	}
	if s.enters == s.plan.nodes {
		s.enter()
	}
	return last
}

// outlives checks that a holder that could reach the nodes has kept its lock through their restarts.
func (s *service) outlives(held *operation, ends time.Time) {
	if time.Until(ends) > 2*grace {
		time.Sleep(grace) // it restores its key, and then verifies it
		s.check.lives(held)
	}
}

// report draws what the nodes tell about themselves after their restart. Only a rival that knew
// them before can notice a node that is not honest. This is documented.
func (s *service) report() report {
	if s.enters >= 0 || chance(s.rng, 0.6) {
		return honest
	}
	o := s.try(s.rival, "greeting")
	if o == nil {
		return honest
	}
	time.Sleep(s.plan.clientTimeout())
	known := o.lock.Nodes() == s.plan.nodes
	s.calls.release(o)
	if !known {
		return honest
	}
	return report(s.rng.IntN(int(reports)))
}

// pause draws the time between two restarts.
func (s *service) pause() time.Duration {
	return choose(s.rng, upTo(s.rng, s.ttl/2000), between(s.rng, time.Millisecond, s.ttl/time.Duration(s.plan.nodes)))
}

// enter restarts the rival's process.
func (s *service) enter() {
	s.calls.close(s.rival)
	time.Sleep(time.Millisecond)
	s.rival.reopen()
	time.Sleep(time.Duration(1 + s.rng.Int64N(int64(s.plan.timeout()))))
}

// hope makes the rival ask for the key, most often near the end of the holder's validity.
func (s *service) hope(ends time.Time) {
	for range 3 {
		if left := time.Until(ends); left > 0 && s.rivals() {
			return
		} else if left > 0 {
			time.Sleep(time.Duration(1 + s.rng.Int64N(int64(left/2))))
		}
	}
	step := s.ttl / 400
	time.Sleep(time.Until(ends.Add(-6 * step)))
	for range 8 {
		if s.rivals() {
			return
		}
		time.Sleep(step - time.Duration(s.rng.Int64N(int64(step/8))))
	}
}

// rivals reports whether the rival gets the key.
func (s *service) rivals() bool {
	o := s.try(s.rival, "service")
	if o == nil {
		time.Sleep(4 * s.rival.way()) // it may have found out that a node was restarted
		return false
	}
	s.calls.release(o)
	return true
}

func (s *service) tryShared(l *locker, key string, options ...redlock.AcquireOption) *operation {
	s.asked++
	return s.calls.tryShared(l, fmt.Sprintf("%s%d", key, s.asked), key, s.ttl, options...)
}

func (s *service) try(l *locker, key string, options ...redlock.AcquireOption) *operation {
	s.asked++
	return s.calls.try(l, fmt.Sprintf("%s%d", key, s.asked), key, s.ttl, options...)
}
