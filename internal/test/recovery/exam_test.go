package recovery

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"github.com/redlock-go/redlock"
)

// result is how good a Locker is while nothing fails.
type result struct {
	failure  error         // of calls for free keys, and of handovers
	handover time.Duration // the longest time from a release to the grant for a waiter

	// The cost of an idle minute.
	commands, dials int
	connections     int      // open at its end
	goroutines      []string // their stacks at its end
}

// examine measures a Locker, which must be the only one that is open. openRival opens another.
func examine(s *site, l *redlock.Locker, openRival func() (*redlock.Locker, func())) (r result) {
	r.failure = useFreeKeys(s, l)

	rival, closeRival := openRival()
	r.handOver(rival, l, "to")
	r.handOver(l, rival, "from")
	r.checkHealth(l)
	time.Sleep(settle)
	closeRival()

	commands, dials := s.commands.Load(), s.dials.Load()
	time.Sleep(time.Minute)
	synctest.Wait()
	r.commands, r.dials = int(s.commands.Load()-commands), int(s.dials.Load()-dials)
	r.connections, r.goroutines = int(s.connections.Load()), goroutinesOfClients()
	return r
}

// settle is how long a Locker takes to become idle: it repeats releases, and keeps its subscription for a while.
const settle = 15 * time.Second

// useFreeKeys tries each kind of lock, and in a Cluster each range of slots.
func useFreeKeys(s *site, l *redlock.Locker) (err error) {
	keys := 3
	if s.kind == cluster {
		keys = ranges
	}
	for i := range keys {
		err = errors.Join(err, useFreeKey(s, l, keyIn(i, "free"), kindOfLock(i)))
	}
	return err
}

// useFreeKey acquires, renews and releases a key. Every server must vote, since a quorum would hide one that is left out.
func useFreeKey(s *site, l *redlock.Locker, key string, kind []redlock.AcquireOption) error {
	ctx := context.Background()
	k, err := l.TryAcquire(ctx, key, ttl, kind...)
	if err != nil {
		return err
	}
	time.Sleep(10 * time.Millisecond)
	if votes, want := k.Nodes(), len(s.homesOf(key)); votes != want {
		return fmt.Errorf("%q is held on %d nodes of %d", key, votes, want)
	}
	if err := k.Renew(ctx, ttl); err != nil {
		return err
	}
	return k.Release(ctx)
}

// handOver passes some keys from a holder to a waiter, at moments that no poll is likely to meet.
func (r *result) handOver(holder, waiter *redlock.Locker, name string) {
	var mu sync.Mutex
	var pairs sync.WaitGroup
	for i := 0; i < ranges; i += 4 {
		pairs.Go(func() {
			took, err := timeHandover(holder, waiter, keyIn(i, name), 300*time.Millisecond+time.Duration(i)*37*time.Millisecond)
			mu.Lock()
			defer mu.Unlock()
			r.handover = max(r.handover, took)
			r.failure = errors.Join(r.failure, err)
		})
	}
	pairs.Wait()
}

func timeHandover(holder, waiter *redlock.Locker, key string, hold time.Duration) (time.Duration, error) {
	ctx := context.Background()
	held, err := holder.TryAcquire(ctx, key, ttl)
	if err != nil {
		return 0, err
	}
	released, releasedAt := make(chan error, 1), time.Now().Add(hold)
	time.AfterFunc(hold, func() { released <- held.Release(ctx) })
	k, err := waiter.Acquire(ctx, key, ttl, redlock.Wait(ttl/2))
	took := time.Since(releasedAt)
	if err == nil {
		err = k.Release(ctx)
	}
	return took, errors.Join(err, <-released)
}

// checkHealth notes each node of which the Locker reports a problem. Polling is left out, because it describes the latest
// waiters at a node, who may have waited during the faults.
func (r *result) checkHealth(l *redlock.Locker) {
	for _, n := range l.Stats().Nodes {
		if !n.Up || n.Queued+n.Debts > 0 || n.Unguarded+n.NoSentinel != "" {
			r.failure = errors.Join(r.failure, fmt.Errorf("the node is reported as %+v", n))
		}
	}
}

// uncounted marks the goroutines of the servers and the test, and those that go-redis keeps for each server that it knows.
var uncounted = []string{"miniredis", "/fakenode.", "\ntesting", "/maintnotifications."}

// goroutinesOfClients returns the stacks of the other goroutines in the bubble.
func goroutinesOfClients() (stacks []string) {
	all := make([]byte, 1<<18)
	size := runtime.Stack(all, true)
	for ; size == len(all); size = runtime.Stack(all, true) {
		all = make([]byte, 4*len(all))
	}
	for stack := range strings.SplitSeq(string(all[:size]), "\n\n") {
		has := func(part string) bool { return strings.Contains(stack, part) }
		if has("synctest bubble") && !slices.ContainsFunc(uncounted, has) {
			stacks = append(stacks, stack)
		}
	}
	return stacks
}
