package sim

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
)

// election is three processes that call Lead for one key.
type election struct {
	*episode
	maxHold time.Duration // 0 for none

	mu     sync.Mutex
	leader *candidate // whose function runs; nil for none
	due    time.Time  // when there must be a leader again
}

// candidate is one call of Lead.
type candidate struct {
	*work
	cancel context.CancelFunc
	done   chan struct{}
	closes bool          // its process closes the Locker right after cancel
	stops  time.Duration // how long its function takes to stop
}

// leaders replaces the leader's process several times while a minority of the nodes is in trouble.
func (e *episode) leaders() {
	v := &election{episode: e, maxHold: choose(e.rng, 0, 0, e.ttl, e.ttl+upTo(e.rng, e.ttl))}
	e.log.add("episode", "MaxHold is %v", v.maxHold)
	// A node has recovered when the lockers have found it, it votes, late tokens have expired there, and
	// a renewal has given it the leader's.
	e.troubleMinority(probeMax + e.plan.clientTimeout() + stretched(e.ttl*3/2, -maxLag))
	v.due = time.Now().Add(v.vacancy())
	var candidates [3]*candidate
	for i := range candidates {
		candidates[i] = v.enter(e.lockers[i])
		time.Sleep(upTo(e.rng, e.way))
	}
	for range 3 {
		time.Sleep(upTo(e.rng, 3*e.ttl))
		if c := v.awaitLeader(); c != nil {
			v.shutDown(c)
			candidates[c.id] = v.enter(c.locker)
		}
	}
	v.awaitLeader()
	for _, c := range candidates {
		c.cancel()
		time.Sleep(time.Microsecond)
	}
	for _, c := range candidates {
		<-c.done
	}
}

// vacancy is how long a free key may go without a leader:
//
//	2 s              a gate that has missed the release keeps the waiters from the other nodes
//	2 back-offs      until they meet that token, and until they look past it
//	4 node timeouts  for these two attempts, each at the gate and at the other nodes
func (v *election) vacancy() time.Duration {
	return stretched(2*time.Second+2*defaultBackoff+4*v.plan.timeout(), v.plan.lag())
}

func (v *election) enter(l *locker) *candidate {
	ctx, cancel := context.WithCancel(context.Background())
	c := &candidate{
		work:   v.calls.newWork(l, fmt.Sprintf("%s-lead%d", l.name(), v.asked.Add(1)), 1, "leader"),
		cancel: cancel, done: make(chan struct{}), closes: chance(v.rng, 0.5),
		stops: upTo(v.rng, choose(v.rng, v.way, v.plan.timeout(), v.ttl/4)),
	}
	var options []redlock.AcquireOption
	if v.maxHold > 0 {
		options = append(options, redlock.MaxHold(v.maxHold))
	}
	go func() {
		defer close(c.done)
		c.lead(ctx, l.current, v.ttl, func(term context.Context) error {
			v.serve(ctx, term, c)
			return term.Err()
		}, options...)
		v.check.expect(ctx.Err() != nil, LeaderStays, "%s has left the election", c.op.name)
	}()
	return c
}

// serve is the function of a leader. It runs until its term ends; ctx is that of Lead.
func (v *election) serve(ctx, term context.Context, c *candidate) {
	name, lock := c.op.name, c.op.lock
	v.mu.Lock()
	v.check.expect(v.leader == nil, OneLeader, "%s leads while the function of the last leader runs", name)
	v.check.expect(v.leader != nil || time.Until(v.due) >= 0, LeaderFollows, "%s leads %v too late", name, time.Since(v.due))
	v.leader = c
	v.mu.Unlock()

	planned := time.Now().Add(lock.Validity() + v.maxHold - v.ttl - v.ttl/3)
	<-term.Done()
	v.check.expect(ctx.Err() != nil || v.maxHold > 0 && time.Since(planned) >= 0, LeaderStays,
		"%s was told to stop: %v", name, context.Cause(term))
	time.Sleep(c.stops)

	vacancy := v.vacancy()
	if v.check.isOrphaned(c.op) && c.stops > 2*v.plan.timeout() { // Close need not wait for so long
		vacancy += stretched(v.ttl, -maxRate)
	} else {
		v.check.expect(lock.Err() == nil, LeaderStays, "%s stopped within %v, but: %v", name, c.stops, lock.Err())
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.leader == c {
		v.leader, v.due = nil, time.Now().Add(vacancy)
	}
}

// awaitLeader returns the leader, or nil after a violation.
func (v *election) awaitLeader() *candidate {
	for {
		v.mu.Lock()
		leader, left := v.leader, time.Until(v.due)
		v.mu.Unlock()
		if leader != nil || left < 0 {
			v.check.expect(leader != nil, LeaderFollows, "a leader was due %v ago", -left)
			return leader
		}
		time.Sleep(v.plan.timeout())
	}
}

// shutDown ends a call of Lead. Afterwards its locker is ready for the next one.
func (v *election) shutDown(c *candidate) {
	v.log.add("episode", "client %d shuts down; it closes its Locker: %v", c.id, c.closes)
	c.cancel()
	if c.closes {
		v.restartProcess(c.locker)
	}
	<-c.done
	time.Sleep(upTo(v.rng, v.way))
}
