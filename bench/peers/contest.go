package main

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	releaseLimit = 5 * time.Second       // ends a release that does not come back
	failurePause = 10 * time.Millisecond // keeps a library that fails at once from filling the time with failures
)

// A contest is one key, wanted again and again.
type contest struct {
	key    string
	length time.Duration

	ends       time.Time
	inside     atomic.Int64 // holders; more than one is a violation
	violations atomic.Int64
}

// A contender is one goroutine in a contest.
type contender struct {
	acquire func(ctx context.Context, key string) (held, error)
	work    time.Duration
	pause   time.Duration // after each release
}

// waits makes a contender of w.
func waits(w waiter, work, pause time.Duration) contender {
	return contender{acquire: w.wait, work: work, pause: pause}
}

// served is the outcome of one contender.
type served struct {
	grants  int
	failed  int
	longest time.Duration // between wanting the key and having it, or the end
	failure error         // one of the failed
}

// outcome is that of all contenders.
type outcome struct {
	served     // in total
	each       []served
	violations int
}

// run returns once every contender is back. The end cancels ctx and is no deadline of it, because a
// library may act on a near deadline.
func (c *contest) run(ctx context.Context, contenders []contender) outcome {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		group sync.WaitGroup
		o     = outcome{each: make([]served, len(contenders))}
	)
	c.ends = time.Now().Add(c.length)
	timer := time.AfterFunc(c.length, cancel)
	defer timer.Stop()
	for i, one := range contenders {
		group.Go(func() { c.contend(ctx, one, &o.each[i]) })
	}
	group.Wait()
	o.served = total(o.each)
	o.violations = int(c.violations.Load())
	return o
}

// contend wants the key until the end. Waits cut short by a failure or the end count as well.
// Otherwise a contender without any grant would have waited least.
func (c *contest) contend(ctx context.Context, one contender, s *served) {
	since := time.Now()
	for ctx.Err() == nil {
		lock, err := one.acquire(ctx, c.key)
		s.waited(c.upToEnd(since))
		switch {
		case err == nil:
			c.hold(ctx, one, lock, s)
			sleep(ctx, one.pause)
			since = time.Now()
		case ctx.Err() != nil:
		default:
			s.fail(err)
			sleep(ctx, failurePause)
		}
	}
}

// hold works and releases. A grant after the end does not count, but the key is given back.
func (c *contest) hold(ctx context.Context, one contender, lock held, s *served) {
	if time.Now().Before(c.ends) {
		s.grants++
	}
	if c.inside.Add(1) > 1 {
		c.violations.Add(1)
	}
	time.Sleep(one.work)
	c.inside.Add(-1)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseLimit)
	defer cancel()
	if err := lock.Release(ctx); err != nil {
		s.fail(err)
	}
}

func (c *contest) upToEnd(since time.Time) time.Duration {
	now := time.Now()
	if now.After(c.ends) {
		now = c.ends
	}
	return now.Sub(since)
}

func (s *served) waited(d time.Duration) { s.longest = max(s.longest, d) }

func (s *served) fail(err error) {
	s.failed++
	s.failure = err
}

// total adds up the counts of the contenders, and keeps the longest wait and one failure.
func total(contenders []served) (all served) {
	for _, s := range contenders {
		all.grants += s.grants
		all.failed += s.failed
		all.waited(s.longest)
		all.failure = cmp.Or(all.failure, s.failure)
	}
	return all
}

// shares are the grants of each contender.
func (o outcome) shares() []float64 {
	return mapped(o.each, func(s served) float64 { return float64(s.grants) })
}
