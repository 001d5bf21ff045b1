package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
)

// contest is callers that call Do for one key again and again, without a pause.
type contest struct {
	*episode
	work    time.Duration // the longest time that a function takes
	minHold time.Duration // 0 for none
	end     context.CancelFunc

	mu     sync.Mutex
	turns  []turn // in the order of the grants
	served []int  // by caller: how many turns it has had
}

// turn is one call of Do that got the key.
type turn struct {
	name             string
	arrived, granted time.Time
}

// contest runs until every caller has had some turns.
func (e *episode) contest() {
	callers := e.callers()
	c := &contest{episode: e, work: between(e.rng, time.Millisecond, 100*time.Millisecond), served: make([]int, len(callers))}
	if e.plan.permits > len(e.lockers) { // or most permits would be on their way to the next holder
		c.work += 20 * e.batch()
	}
	if chance(e.rng, 0.5) {
		c.minHold = c.work + between(e.rng, 10*time.Millisecond, 600*time.Millisecond)
	}
	e.log.add("episode", "%d callers work for up to %v; MinHold is %v", len(callers), c.work, c.minHold)
	ctx, cancel := context.WithTimeout(context.Background(), c.longest())
	defer cancel()
	c.end = cancel
	var loops sync.WaitGroup
	for i, l := range callers {
		loops.Go(func() { c.loop(ctx, i, l) })
		time.Sleep(upTo(e.rng, e.way/4))
	}
	loops.Wait()
	fewest := slices.Min(c.served)
	e.check.expect(fewest >= c.wanted(), NobodyStarves, "client %d has a caller with %d of %d turns, while the others had %d",
		callers[slices.Index(c.served, fewest)].id, fewest, c.wanted(), len(c.turns)-fewest)
}

// wanted is how many turns each caller must get.
func (c *contest) wanted() int {
	if len(c.served) > 20 {
		return 2
	}
	return 5
}

// longest is how long that may take. Before each of its turns, a caller waits for all others and for those
// that overtake it, who share the permits.
func (c *contest) longest() time.Duration {
	ahead := (len(c.served)+c.mostOvertakes())/c.plan.permits + 1
	each := stretched(max(c.work, c.minHold), -maxLag) + c.handOver()
	return time.Duration(c.wanted()) * (c.joining() + time.Duration(ahead)*each)
}

// joining is how long a new caller may take to enter the list at the gate:
//
//	2 batches  the gate answers the release of the last lock, behind an earlier batch
//	4 batches  a first attempt, with permits at the gate and in a survey, each behind an earlier batch
//	2 batches  the second attempt reaches the gate
//	3 batches  the locker dials, greets and subscribes; until then a wake-up would drop it from the list
func (e *episode) joining() time.Duration { return 11*e.batch() + time.Millisecond }

// mostOvertakes is how many callers may get the key before a waiter that was listed when they arrived. A locker
// whose release has woken somebody queues with its next call, so that leaves two ways:
//
//	1  the list expires, and a waiter finds the key free before the others have entered again
//	1  the waiter's promise ends while the other nodes still refuse it, and a caller that has yielded goes first
//
// With MinHold there is a third. A waiter that has yielded to a promise takes the key if it has just expired and
// nobody has asked for it since. That may happen at any hand-over, but only for a moment, so this part is an
// allowance and not a proof: one for every eight waiters.
func (c *contest) mostOvertakes() int {
	if c.minHold == 0 {
		return 2
	}
	return 2 + (len(c.served)-c.plan.permits)/8
}

func (c *contest) loop(ctx context.Context, caller int, l *locker) {
	rng := stream(c.plan.seed, fmt.Sprintf("caller %d", caller))
	options := []redlock.AcquireOption{redlock.Wait(0)}
	if c.minHold > 0 {
		options = append(options, redlock.MinHold(c.minHold))
	}
	for n := 0; ctx.Err() == nil; n++ {
		w := c.calls.newWork(l, fmt.Sprintf("%s-loop%d.%d", l.name(), caller, n), c.plan.permits, "prize")
		arrived := time.Now()
		w.do(ctx, l.current.Do, c.ttl, func(context.Context) error {
			c.takes(caller, turn{w.op.name, arrived, time.Now()})
			time.Sleep(c.work/2 + upTo(rng, c.work/2))
			return nil
		}, slices.Clone(options)...)
	}
}

// takes checks a turn, and ends the contest when all have had theirs. With several permits, two hand-overs
// overlap, so only a grant that is clearly earlier counts as overtaking.
func (c *contest) takes(caller int, t turn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	listed, due := t.arrived.Add(c.joining()), t.granted
	if c.plan.permits > 1 {
		due = due.Add(-c.handOver())
	}
	var overtakers []string
	for _, other := range c.turns {
		if other.arrived.After(listed) && other.granted.Before(due) {
			overtakers = append(overtakers, other.name)
		}
	}
	if len(overtakers) > 0 {
		c.log.add(t.name, "was overtaken by %s", overtakers)
	}
	c.check.expect(len(overtakers) <= c.mostOvertakes(), NobodyStarves, "%s waited for %v, and was overtaken %d times",
		t.name, t.granted.Sub(t.arrived), len(overtakers))
	c.turns = append(c.turns, t)
	c.served[caller]++
	if slices.Min(c.served) >= c.wanted() {
		c.end()
	}
}
