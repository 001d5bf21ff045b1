package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	tryPeriod   = 200 * time.Millisecond
	tryLimit    = time.Second // a later grant counts as a refusal
	rivalPeriod = 400 * time.Millisecond

	heldLocks  = 1500 // of each client, over all its rows
	challenged = 3    // of each row's locks; the rival asks for them in turn
	holdAtOnce = 16
)

// A keySet is the keys of a row. Its hash tags choose their shards.
type keySet struct {
	name string
	tags []string
}

var allKeys = []keySet{{"all", []string{"any"}}}

// fresh returns a key that nobody has used, with the tag whose turn is n.
func (k keySet) fresh(n int) string { return "{" + k.tags[n%len(k.tags)] + "}" + newKey() }

// A load is the work behind one cell: tries on free keys, held locks, and a rival for those.
type load struct {
	place         place
	keys          keySet
	holder, rival service
	held          []*watchedLock
	tries         func(ctx context.Context) // asks for free keys until ctx ends

	refused  refusals
	lost     int
	loss     error // the cause of one
	cutShort bool
}

type watchedLock struct {
	renewedLock
	key          string
	grantedTwice atomic.Bool
}

// newLoads returns a load for each set of keys. Each tag gets the same share of heldLocks.
func (s *stage) newLoads(e entrant, sets []keySet, holder, rival service) []*load {
	tags := 0
	for _, keys := range sets {
		tags += len(keys.tags)
	}
	return mapped(sets, func(keys keySet) *load {
		return s.newLoad(e, keys, heldLocks*len(keys.tags)/tags, holder, rival)
	})
}

// newLoad returns when both services work and so many locks are held.
func (s *stage) newLoad(e entrant, keys keySet, locks int, holder, rival service) *load {
	l := &load{place: place{rowName{e.setup, keys.name}, e.column}, keys: keys, holder: holder, rival: rival}
	l.tries = l.trySteadily
	l.held = make([]*watchedLock, locks)
	limit := time.Now().Add(recoveryLimit)
	var group errgroup.Group
	group.SetLimit(holdAtOnce)
	for n := range locks {
		group.Go(func() error {
			err := l.hold(s.ctx, n)
			for ; err != nil && time.Now().Before(limit) && s.ctx.Err() == nil; err = l.hold(s.ctx, n) {
				sleep(s.ctx, tryPeriod)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		s.tb.Fatalf("%s, %s: no lock before the event: %v", e.setup, e.column, err)
	}
	return l
}

// hold takes lock n.
func (l *load) hold(ctx context.Context, n int) (err error) {
	lock := &watchedLock{key: l.keys.fresh(n)}
	if n < challenged {
		err = tryFree(ctx, l.rival, l.keys.fresh(n), tryLimit)
	}
	if err == nil {
		lock.renewedLock, err = l.holder.hold(ctx, lock.key, lockKind(n)%lockKinds)
	}
	l.held[n] = lock
	return err
}

// run works until ctx ends, and lets the calls under way finish.
func (l *load) run(ctx context.Context) {
	calls := context.WithoutCancel(ctx)
	var rival sync.WaitGroup
	rival.Go(func() {
		every(ctx, rivalPeriod, func(n int) { l.challenge(calls, l.held[n%challenged]) })
	})
	l.tries(ctx)
	rival.Wait()
}

func (l *load) trySteadily(ctx context.Context) {
	every(ctx, tryPeriod, func(n int) {
		if err := tryFree(context.WithoutCancel(ctx), l.holder, l.keys.fresh(n), tryLimit); err != nil {
			l.refused.add(tryPeriod, err)
		}
	})
}

// every starts one call for each period until ctx ends, however long the calls take, and waits for them.
func every(ctx context.Context, period time.Duration, call func(n int)) {
	var calls sync.WaitGroup
	begin := time.Now()
	for n := 0; ctx.Err() == nil; n++ {
		calls.Go(func() { call(n) })
		sleep(ctx, time.Until(begin.Add(time.Duration(n+1)*period)))
	}
	calls.Wait()
}

// tryFree acquires and releases a key. It returns an error unless the key was granted within the limit.
func tryFree(ctx context.Context, s service, key string, limit time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	lock, err := s.try(limited, key)
	if err != nil {
		return err
	}
	late := limited.Err() // go-redis reads beyond a deadline
	_ = lock.Release(ctx) // a failure shows if the key is wanted again
	return late
}

// challenge lets the rival ask for a held lock.
func (l *load) challenge(ctx context.Context, first *watchedLock) {
	ctx, cancel := context.WithTimeout(ctx, tryLimit)
	defer cancel()
	second, err := l.rival.try(ctx, first.key)
	if err != nil {
		return
	}
	if first.Err() == nil {
		first.grantedTwice.Store(true)
	}
	_ = second.Release(ctx) // the grant is counted either way
}

// countLost renews each lock, because its holder may not have noticed a loss yet. It takes a TTL at most.
func (l *load) countLost(ctx context.Context) {
	var group errgroup.Group
	group.SetLimit(holdAtOnce)
	for _, lock := range l.held {
		group.Go(func() error { renewOrLose(ctx, lock); return nil })
	}
	_ = group.Wait()
	for _, lock := range l.held {
		if err := lock.Err(); err != nil {
			l.lost++
			l.loss = err
		}
	}
}

// renewOrLose tries until the lock is renewed or has ended, or ctx ends.
func renewOrLose(ctx context.Context, lock renewedLock) {
	for ctx.Err() == nil && lock.Err() == nil && lock.Renew(ctx, maintenanceTTL) != nil {
		sleep(ctx, tryPeriod)
	}
}

// cell returns the figures of a load that has ended.
func (l *load) cell() string {
	twice := 0
	for _, lock := range l.held {
		if lock.grantedTwice.Load() {
			twice++
		}
	}
	text := fmt.Sprintf("%.1f / %d / %d", l.refused.total.Seconds(), l.lost, twice)
	if l.cutShort {
		return ">" + text
	}
	return text
}

// refusals adds up the time in which free keys were refused. Its methods are safe for concurrent use.
type refusals struct {
	mu    sync.Mutex
	total time.Duration
	last  time.Time
	cause error // of the last
}

func (r *refusals) add(d time.Duration, cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.total += d
	r.last = time.Now()
	r.cause = cause
}

func (r *refusals) within(period time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.last) < period
}
