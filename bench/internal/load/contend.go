package load

import (
	"context"
	randv2 "math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/internal/clock"
)

// contest is shared by the contending callers of one key.
type contest struct {
	released atomic.Int64 // when the last release began, in nanoseconds since the load's start
	_        [56]byte     // keys do not share a cache line
}

// contender is one caller of contending ones; it alone writes it.
type contender struct {
	locker    *redlock.Locker
	handOvers *hdrhistogram.Histogram
	grants    int64
}

// contend deals the callers out to the lockers.
func (l *Load) contend() {
	l.contests = make(map[string]*contest)
	for i, keys := range l.keys {
		c := &contender{locker: l.lockers[i%len(l.lockers)], handOvers: result.NewHistogram()}
		l.contenders = append(l.contenders, c)
		for _, key := range keys {
			l.contests[key] = new(contest)
		}
	}
}

// contendingCaller acquires, holds and releases, over and over, until the time is over or ctx ends.
func (l *Load) contendingCaller(ctx context.Context, r *result.Recorder, c *contender, keys []string) {
	for n := 0; ctx.Err() == nil; n++ {
		key, start := keys[n%len(keys)], clock.Precise()
		if !start.Before(l.until) {
			return
		}
		lock, err := c.locker.Acquire(ctx, key, l.ttl, redlock.Wait(l.wait))
		granted := clock.Precise()
		recorded := l.counts(start, granted)
		l.finish(r, result.Acquire, granted, err)
		if recorded {
			r.Note(result.Acquire, granted.Sub(start), err)
			r.Begun(max(0, start.Sub(l.From)), granted.Sub(start), err != nil)
		}
		if err != nil {
			pause(ctx, randv2.N(failurePause))
			continue
		}
		if recorded {
			c.grants++
		}
		k := l.contests[key]
		if released := l.start.Add(time.Duration(k.released.Load())); recorded && start.Before(released) {
			result.Record(c.handOvers, granted.Sub(released))
		}
		pause(ctx, l.hold)
		begun := clock.Precise()
		k.released.Store(int64(begun.Sub(l.start)))
		err = lock.Release(ctx)
		released := clock.Precise()
		l.finish(r, result.Release, released, err)
		if err == nil {
			l.finish(r, result.Cycle, released, nil)
		}
		if l.counts(start, released) {
			r.Note(result.Release, released.Sub(begun), err)
			if err == nil {
				r.Note(result.Cycle, released.Sub(start), nil)
				r.Took(released.Sub(begun))
			}
		}
		r.Locks.Add(1)
	}
}

// contention sums up the contending callers after run. It is nil if callers do not contend.
func (l *Load) contention(total *result.Recorder, nodes []result.Node) *result.Contention {
	if len(l.contenders) == 0 {
		return nil
	}
	handOvers := result.NewHistogram()
	c := &result.Contention{LeastGrants: l.contenders[0].grants}
	if len(l.gates) > 0 {
		c.Gate = nodes[l.gates[0]].Node
	}
	for _, one := range l.contenders {
		handOvers.Merge(one.handOvers)
		c.LeastGrants = min(c.LeastGrants, one.grants)
		c.MostGrants = max(c.MostGrants, one.grants)
	}
	c.HandOver = result.LatenciesOf(handOvers)
	c.LongestWaitUs = result.LatenciesOf(total.Successes[result.Acquire]).Max
	for _, f := range total.Failures[result.Acquire] {
		if f != nil {
			c.LongestWaitUs = max(c.LongestWaitUs, result.LatenciesOf(f.Latencies).Max)
		}
	}
	return c
}
