package sim

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
)

// lateCommand cuts a locker off for seconds or minutes, so that it gives up a command and closes its connections. The
// command must do no harm when the kernel sends it again.
func (e *episode) lateCommand() {
	l := e.bystander
	e.cycle(l)
	o := e.take(e.holder, []string{"estate"}, e.ttl)
	if o == nil {
		return
	}
	e.breathe()
	switch e.rng.IntN(3) {
	case 0:
		e.partition(l, func() { e.try(l, []string{"free"}, e.ttl) })
	case 1:
		e.partition(l, func() { e.resume(context.Background(), l, o, e.ttl) })
	case 2:
		e.partition(e.holder, func() { e.shortenAndHandOn(o) })
		if e.plan.hidden { // a documented limit of KeepToken
			return
		}
	}
	e.backed(o, e.holder)
}

// partition cuts l off and makes a call. It returns when all commands have arrived. Behind wrapped clients
// their effect may last for two node timeouts. The library's repeats must outlast them, because they arrive within
// a minute of the partition's end.
func (e *episode) partition(l *locker, call func()) {
	begin, lasts := time.Now(), between(e.rng, 2*e.plan.timeout(), choose(e.rng, 4*e.plan.timeout(), 100*time.Second))
	e.log.add("episode", "client %d is cut off for %v", l.id, lasts)
	var arrived atomic.Int64 // the latest late command, in Unix nanoseconds
	e.observe(func(x execution) {
		if x.late != onTime && x.keys != nil {
			arrived.Store(time.Now().UnixNano())
		}
	})
	e.eachLink(l.id, anyone, (*link).block)
	call()
	time.Sleep(lasts - time.Since(begin))
	lasts = time.Since(begin)
	e.eachLink(l.id, anyone, func(l *link) { l.unblock(e.way) })
	if e.plan.hidden {
		time.Sleep(e.plan.settling())
	}
	undoing := e.plan.undoing(e.way)
	time.Sleep(time.Until(begin.Add(lasts + untilResent(lasts) + undoing)))
	time.Sleep(time.Until(time.Unix(0, arrived.Load()).Add(undoing))) // the command may have left later than begin
	for _, n := range e.nodes {
		e.check.expect(n.value("free") == "", KeysEnd, "a late command has locked a free key on %s", n.name)
	}
}

// shortenAndHandOn renews o with a shorter TTL, which fails, and makes the rival resume it with KeepToken.
func (e *episode) shortenAndHandOn(o *operation) {
	e.renew(o, e.ttl/100)
	lock, err := e.rival.current.Resume(context.Background(), o.asked[0], o.lock.Detach(), e.ttl, redlock.KeepToken())
	e.check.expect(err == nil, LocksLive, "%s cannot be resumed with its token: %v", o.name, err)
	if err == nil {
		e.check.mu.Lock()
		o.lock = lock
		e.check.mu.Unlock()
	}
}

// readinessProbe restarts all nodes under a live holder, and hides them for their first seconds. The holder may lose
// its lock, but it must be told before a rival that knew the former run gets the key. Under GuardBrief a new Locker may
// get the key sooner, which is a documented limit.
func (e *episode) readinessProbe() {
	o := e.hold("plain", 2*e.ttl, choose(e.rng, nil, []redlock.AcquireOption{redlock.AutoRenew()})...)
	if o == nil {
		return
	}
	e.cycle(e.rival)
	e.breathe()
	isRivalNew := chance(e.rng, 0.3)
	if !isRivalNew {
		e.contend(e.rival, []*operation{o}, 100*time.Millisecond)
	}
	e.stopAll(upTo(e.rng, time.Second))
	reachable := time.Now().Add(stagger + upTo(e.rng, 4*grace))
	e.log.add("episode", "the nodes cannot be reached for %v", time.Until(reachable))
	for _, n := range e.nodes {
		n.mu.Lock()
		n.reachable = reachable
		n.mu.Unlock()
	}
	e.startAll(func(*node) {})
	time.Sleep(time.Until(reachable))
	if isRivalNew {
		e.check.overlooks(o)
		e.intrude(o)
	}
	time.Sleep(2*grace + 2*e.plan.clientTimeout())
	e.backed(o, e.holder)
}
