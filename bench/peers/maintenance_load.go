package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	tryPeriod   = 200 * time.Millisecond
	tryLimit    = time.Second // a later grant counts as a refusal
	rivalPeriod = 400 * time.Millisecond
	heldLocks   = 3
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
	cutShort bool
}

type watchedLock struct {
	renewedLock
	key          string
	grantedTwice atomic.Bool
}

// newLoad returns when both services work and the locks are held.
func (s *stage) newLoad(e entrant, keys keySet, holder, rival service) *load {
	l := &load{place: place{rowName{e.setup, keys.name}, e.column}, keys: keys, holder: holder, rival: rival}
	l.tries = l.trySteadily
	limit := time.Now().Add(recoveryLimit)
	for len(l.held) < heldLocks {
		n := len(l.held)
		lock := &watchedLock{key: keys.fresh(n)}
		err := tryFree(s.ctx, rival, keys.fresh(n), tryLimit)
		if err == nil {
			lock.renewedLock, err = holder.hold(s.ctx, lock.key)
		}
		switch {
		case err == nil:
			l.held = append(l.held, lock)
		case time.Now().After(limit):
			s.tb.Fatalf("%s, %s: no lock before the event: %v", e.setup, e.column, err)
		default:
			s.sleep(tryPeriod)
		}
	}
	return l
}

// run works until ctx ends, and lets the calls under way finish.
func (l *load) run(ctx context.Context) {
	calls := context.WithoutCancel(ctx)
	var rival sync.WaitGroup
	rival.Go(func() {
		every(ctx, rivalPeriod, func(n int) { l.challenge(calls, l.held[n%len(l.held)]) })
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
	for _, lock := range l.held {
		renewOrLose(ctx, lock)
		if lock.Err() != nil {
			l.lost++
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
