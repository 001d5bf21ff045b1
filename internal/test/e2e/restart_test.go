package e2e

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

const (
	// longTTL outlasts any test, so a lock that ends or a key that is granted again is always a fault.
	longTTL = 4 * time.Minute

	// shortTTL is quickly sat out, but ends clearly later than the pause of GuardBrief.
	shortTTL = 5 * time.Second

	// apart is enough time between two starts for a Locker to tell them apart on any server.
	apart = 5 * time.Second
)

// abandon takes keys through a Locker and closes it, so that nothing restores them and only the
// guard protects the holder. It returns the end of the validity.
func (r *realNodes) abandon(ttl time.Duration, keys ...string) (until time.Time) {
	r.t.Helper()
	l := r.open()
	k, err := l.AcquireAll(r.t.Context(), keys, ttl, redlock.Wait(soon))
	require.NoError(r.t, err)
	until = k.Until()
	require.NoError(r.t, l.Close())
	return until
}

// grantedOnlyAfter lets each Locker ask for its key until it gets it, which must be after until.
func grantedOnlyAfter(t *testing.T, until time.Time, ttl time.Duration, byKey map[string]*redlock.Locker) {
	t.Helper()
	var group sync.WaitGroup // all ask at once, because a call of a new Locker waits
	for key, l := range byKey {
		group.Go(func() {
			t.Run(key, func(t *testing.T) {
				for begin := time.Now(); ; time.Sleep(10 * time.Millisecond) {
					_, err := l.TryAcquire(t.Context(), key, ttl)
					if err == nil {
						break
					}
					require.ErrorIs(t, err, redlock.ErrNotAcquired)
					require.Less(t, time.Since(begin), ttl+soon, "the nodes never vote again: %v", err)
				}
				require.Negative(t, time.Until(until), "two holders")
			})
		})
	}
	group.Wait()
}

func TestTwoOfThreeNodesRestartedEmptyGrantNoHeldKey(t *testing.T) {
	t.Parallel()
	r := startReal(t, 3)
	outlive(t, r.servers, apart)
	holder, other := r.open(), r.open()
	require.NoError(t, r.hold(other, "warm", longTTL, false).Release(t.Context()))
	k := r.hold(holder, "restored", longTTL, false)
	r.abandon(longTTL, "abandoned")
	restartEmpty(t, r.servers[:2]...)

	for _, key := range []string{"abandoned", "restored"} {
		_, err := r.open().TryAcquire(t.Context(), key, longTTL)
		require.ErrorIs(t, err, redlock.ErrNoQuorum, key)
		require.ErrorContains(t, err, "and may have forgotten keys")
		for _, l := range []*redlock.Locker{holder, other} {
			_, err := l.TryAcquire(t.Context(), key, longTTL)
			require.ErrorIs(t, err, redlock.ErrNotAcquired, key)
		}
	}
	eventually(t, func() bool { return r.storing(k) == 3 || k.Err() != nil })
	require.NoError(t, k.Renew(t.Context(), longTTL), "the holder keeps its lock")

	_, err := r.open(redlock.WithRestartGuard(redlock.GuardOff)).TryAcquire(t.Context(), "abandoned", longTTL)
	require.NoError(t, err, "nothing but the guard was in the way")
}

func TestNodesRestartedEmptyVoteAgainOnceTheirLocksAreOver(t *testing.T) {
	long.Test(t)
	t.Parallel()
	r := startReal(t, 3)
	outlive(t, r.servers, apart)
	lockers := map[string]*redlock.Locker{"of an old Locker": r.open()}

	// Nodes tell their age as the difference of two whole seconds: one that starts late in a second
	// and is asked early in the next says that it is a second old.
	sleepUntilPast(700 * time.Millisecond)
	until := r.abandon(shortTTL, "of an old Locker", "of a new Locker")
	restartEmpty(t, r.servers[:2]...)
	sleepUntilPast(100 * time.Millisecond)
	lockers["of a new Locker"] = r.open()
	grantedOnlyAfter(t, until, shortTTL, lockers)
}

// Neither a lone server nor loopback is an exception, and the holder restores nothing.
func TestALoneServerThatHasCrashedGivesNoRivalToAnAbandonedLock(t *testing.T) {
	t.Parallel()
	r := startReal(t, 1)
	lockers := map[string]*redlock.Locker{"of an old Locker": r.open()}
	require.NoError(t, r.hold(lockers["of an old Locker"], "warm", shortTTL, false).Release(t.Context()))
	until := r.abandon(shortTTL, "of an old Locker", "of a new Locker")
	restartEmpty(t, r.servers...)
	lockers["of a new Locker"] = r.open()
	grantedOnlyAfter(t, until, shortTTL, lockers)
}

// A Locker that is opened after a rolling restart has only the nodes' uptimes to go by.
func TestRealServersThatAreRestartedInTurnGrantNoHeldKey(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const gap, ttl = 3500 * time.Millisecond, 12 * time.Second
	r := startReal(t, 3)
	r.abandon(longTTL, "orders")
	until := r.abandon(ttl, "auto", "strict")
	restartEmpty(t, r.servers[0])
	for _, s := range r.servers[1:] {
		time.Sleep(gap)
		restartEmpty(t, s)
	}
	lockers := map[string]*redlock.Locker{"auto": r.open(), "strict": r.open(redlock.WithRestartGuard(redlock.GuardStrict))}
	grantedOnlyAfter(t, until, ttl, lockers)
	for name, l := range lockers {
		_, err := l.TryAcquire(t.Context(), "orders", longTTL)
		require.ErrorIs(t, err, redlock.ErrNoQuorum, name)
		require.ErrorContains(t, err, "and may have forgotten keys", name)
	}
}

// A node votes for a rival, restarts empty, and takes the holder's key, all within the rival's attempt.
// Its vote must not count any more when the rival's second vote arrives.
func TestRealServersAVoteEndsWithTheNodeThatGaveIt(t *testing.T) {
	t.Parallel()
	const far, restarted = 0, 2
	r := startReal(t, 3)
	outlive(t, r.servers, apart)
	network := redistest.ProxyForTest(t, r.servers[far].Addr())
	urls := redistest.URLs(r.servers)
	urls[far] = network.URL()
	rival := openURLs(t, urls, redlock.WithNodeTimeout(longTTL/4))
	require.NoError(t, r.hold(rival, "warm", longTTL, false).Release(t.Context()))
	k := r.hold(r.open(), "orders", longTTL, false)

	// The key would expire on a node that misses the holder's renewals. Deleting it fixes the order of
	// events, and the holder has a quorum at all times.
	expire := func(node int) { require.NoError(t, r.clients[node].Del(t.Context(), "orders").Err()) }
	expire(restarted)
	network.Hang()
	attempt := make(chan error, 1)
	go func() {
		_, err := rival.TryAcquire(t.Context(), "orders", longTTL)
		attempt <- err
	}()
	eventually(t, func() bool { return r.clients[restarted].Exists(t.Context(), "orders").Val() == 1 }, "the first vote")
	restartEmpty(t, r.servers[restarted])
	eventually(t, func() bool { return r.storing(k) == 3 }, "the holder restores its key")
	expire(far)
	require.Empty(t, attempt, "the attempt ended before its second vote")
	network.Resume()

	require.ErrorIs(t, <-attempt, redlock.ErrNotAcquired, "two holders")
	require.NoError(t, k.Renew(t.Context(), longTTL))
}

// withheldVotes returns how many nodes had no vote on a failed acquire because of the restart guard.
func withheldVotes(err error) (count int) {
	if failure, ok := errors.AsType[*redlock.QuorumError](err); ok {
		for _, n := range failure.Nodes {
			if strings.Contains(n.Error(), "vote withheld") {
				count++
			}
		}
	}
	return count
}

// Two of three nodes restart empty while a lock is held. A locker that was open all the time must not count
// their votes, whatever the kind of its clients.
func TestRealServersThatRestartAreNoticedThroughEveryKindOfClient(t *testing.T) {
	t.Parallel()
	for _, kind := range clientKinds {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			servers := startFor(t, 3, kind.cluster)
			open := func() *redlock.Locker {
				var clients []redis.UniversalClient
				for _, s := range servers {
					c := kind.make(s.Addr())
					t.Cleanup(func() { _ = c.Close() })
					clients = append(clients, c)
				}
				return overClients(t, clients)
			}
			const ttl = 2 * time.Minute
			r, holder, other := &realNodes{t: t, servers: servers}, open(), open()
			// A grant needs only two nodes. To a locker that has not met the third, that one is new, not restarted.
			require.NoError(t, r.hold(other, "warm", ttl, false).Release(t.Context()))
			r.hold(holder, "orders", ttl, false)
			require.NoError(t, holder.Close()) // it restores nothing, so only the guard protects its lock
			for _, s := range servers[1:] {
				// The keys go and the slots stay: a ClusterClient would remember an empty map of slots for long.
				require.NoError(t, errors.Join(s.Kill(), s.Restart()))
			}
			for begin := time.Now(); ; time.Sleep(50 * time.Millisecond) {
				_, err := other.TryAcquire(t.Context(), "orders", ttl)
				require.ErrorIs(t, err, redlock.ErrNotAcquired)
				if withheldVotes(err) == 2 {
					break
				}
				require.Less(t, time.Since(begin), soon, err)
			}
			for i, restarts := range []int{0, 1, 1} {
				require.Equal(t, restarts, other.Stats().Nodes[i].Restarts, "node %d", i)
			}
		})
	}
}
