package recovery

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakesite"
)

// result is how good a Locker is while nothing fails.
type result struct {
	failure  error         // of any step of the exam
	handover time.Duration // the longest time from a release to the grant for a waiter
	failover time.Duration // from a planned failover until a free key is granted, and reaches the new primary
	perLock  int           // see commandsPerLock

	// The cost of an idle minute.
	commands, dials int
	connections     int      // open at its end
	subscriptions   int      // among those connections
	goroutines      []string // their stacks at its end
}

// examine measures a Locker, which must be the only one that is open. openRival opens another.
func examine(s *site, l *redlock.Locker, openRival func() (*redlock.Locker, func())) (r result) {
	r.failure = useFreeKeys(s, l)
	r.perLock = commandsPerLock(s, l)

	rival, closeRival := openRival()
	r.handOver(rival, l, "to")
	r.handOver(l, rival, "from")
	r.checkHealth(l)
	time.Sleep(settle)
	r.checkDebts(l)
	closeRival()

	commands, dials := s.Commands.Load(), s.Dials.Load()
	time.Sleep(time.Minute)
	synctest.Wait()
	r.commands, r.dials = int(s.Commands.Load()-commands), int(s.Dials.Load()-dials)
	r.connections, r.goroutines = int(s.Connections.Load()), goroutinesOfClients()
	r.subscriptions = len(s.Subscriptions())

	// These come last, because a fault may clear a wrong verdict.
	r.failOver(s, l)
	r.failure = errors.Join(r.failure, subscribeAgain(s, l))
	return r
}

// settle is how long a Locker takes to become idle: it repeats releases, and keeps its subscription for a while.
const settle = 15 * time.Second

// useFreeKeys tries each kind of lock, and in a Cluster each range of slots.
func useFreeKeys(s *site, l *redlock.Locker) (err error) {
	keys := 3
	if s.Kind == fakesite.Cluster {
		keys = fakesite.Ranges
	}
	for i := range keys {
		err = errors.Join(err, useFreeKey(s, l, fakesite.KeyIn(i, "free"), kindOfLock(i)))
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
	if votes, want := k.Nodes(), len(s.HomesOf(key)); votes != want {
		return fmt.Errorf("%q is held on %d nodes of %d", key, votes, want)
	}
	if err := k.Renew(ctx, ttl); err != nil {
		return err
	}
	return k.Release(ctx)
}

// commandsPerLock returns the cost of a plain lock on the shard where it is highest. It takes the cheapest of a few locks
// on each shard, which leaves out upkeep and the loading of scripts.
//
// After a slow dial, a Cluster's URL may go without that primary's stamps for good (docs/benchmark.md). So its slots are left
// out, and so are slots that have moved, which a Link still judges by their former owner. A slot that has moved to that
// primary puts all stamps in doubt for up to 30 s.
func commandsPerLock(s *site, l *redlock.Locker) (most int) {
	hadSlowDial := func(v *fakesite.Server) bool { return v.HadSlowDial.Load() }
	mayLackStamps := s.Kind == fakesite.Cluster && slices.ContainsFunc(s.Servers, hadSlowDial)
	if mayLackStamps {
		time.Sleep(31 * time.Second)
	}
	ctx, isCounted := context.Background(), map[*fakesite.Shard]bool{}
	for r, sh := range s.Owners {
		if isCounted[sh] || mayLackStamps && (sh.Primary.HadSlowDial.Load() || s.hasMoved[r]) {
			continue
		}
		isCounted[sh] = true
		least := math.MaxInt // which fails the comparison if no lock is granted
		for range 5 {
			before := s.Commands.Load()
			if k, err := l.TryAcquire(ctx, fakesite.KeyIn(r, "counted"), ttl); err == nil && k.Release(ctx) == nil {
				time.Sleep(10 * time.Millisecond)
				least = min(least, int(s.Commands.Load()-before))
			}
		}
		most = max(most, least)
	}
	return most
}

// failOver replaces a primary as planned, and measures how long the Locker takes to follow.
func (r *result) failOver(s *site, l *redlock.Locker) {
	sh, began := s.Owners[0], time.Now()
	s.Locked(func() { sh.Replica.Exports = 0 }) // or its past as a primary would cause a pause in only one of the exams
	s.promote(sh, true)
	s.leadAway(sh)
	// This call does not count, because its result depends on whether the Locker has noticed the failover by itself.
	_ = lockOn(sh.Primary, l, fakesite.KeyIn(0, "first"))
	var err error
	for i := 0; r.failover < calm; i++ {
		time.Sleep(failoverStep)
		r.failover = time.Since(began)
		if err = lockOn(sh.Primary, l, fakesite.KeyIn(0, fmt.Sprint("moved-", i))); err == nil {
			return
		}
	}
	r.failure = errors.Join(r.failure, fmt.Errorf("long after a failover: %w", err))
}

// lockOn acquires and releases a key, which must reach v.
func lockOn(v *fakesite.Server, l *redlock.Locker, key string) error {
	return l.TryDo(context.Background(), key, ttl, func(context.Context, *redlock.Lock) error {
		time.Sleep(10 * time.Millisecond)
		_, err := v.Server().Get(key)
		return err
	})
}

// failoverStep is the pause between the attempts after a failover.
const failoverStep = 500 * time.Millisecond

// subscribeAgain breaks all subscriptions during a wait. They must be back before the wait ends.
func subscribeAgain(s *site, l *redlock.Locker) error {
	key := fakesite.KeyIn(0, "occupied")
	s.occupy(key, ttl)
	ctx, cancel := context.WithTimeout(context.Background(), ttl)
	var waiter sync.WaitGroup
	defer waiter.Wait()
	defer cancel()
	waiter.Go(func() { _, _ = l.Acquire(ctx, key, ttl) }) // is cancelled before the key expires
	time.Sleep(time.Second)
	before := len(s.Subscriptions())
	s.BreakSubscriptions()
	time.Sleep(6 * time.Second) // a subscription to a Sentinel is renewed after 5 s
	if after := len(s.Subscriptions()); before == 0 || after < before {
		return fmt.Errorf("%d of %d broken subscriptions are back", after, before)
	}
	return nil
}

// handOver passes some keys from a holder to a waiter, at moments that no poll is likely to meet.
func (r *result) handOver(holder, waiter *redlock.Locker, name string) {
	var mu sync.Mutex
	var pairs sync.WaitGroup
	for i := 0; i < fakesite.Ranges; i += 4 {
		pairs.Go(func() {
			took, err := timeHandover(holder, waiter, fakesite.KeyIn(i, name), 300*time.Millisecond+time.Duration(i)*37*time.Millisecond)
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
		if !n.Up || n.Queued > 0 || n.Unguarded+n.NoSentinel != "" {
			r.failure = errors.Join(r.failure, fmt.Errorf("the node is reported as %+v", n))
		}
	}
}

// checkDebts must wait for settle. A Link checks each primary through one of its slots. If that slot has moved, and the client learns
// of it only in the exam, the check reaches another primary and ends the Link. The call under way succeeds in its next round, but its
// first round's rollback is repeated for a few seconds.
func (r *result) checkDebts(l *redlock.Locker) {
	for _, n := range l.Stats().Nodes {
		if n.Debts > 0 {
			r.failure = errors.Join(r.failure, fmt.Errorf("%s is owed %d releases", n.Node, n.Debts))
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
