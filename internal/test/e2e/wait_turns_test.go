package e2e

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// The tests here and in costs_test.go count turns and commands, so they hold on a machine of any speed. They log
// their figures:
//
//	REDLOCK_LONG_TESTS=1 go test -v -run 'TestTurns|TestCost' ./internal/test/e2e

const (
	ampleTTL  = 5 * time.Minute // no lock expires or is renewed during a test
	ampleWait = 2 * time.Minute // only a test that fails waits so long
)

var veryPatient = redlock.WithNodeTimeout(20 * time.Second)

// routes returns an address for each server, at which it is a round trip away.
func routes(t *testing.T, servers []*redistest.Server, roundTrip time.Duration) (addrs []string) {
	t.Helper()
	for _, s := range servers {
		addr := s.Addr()
		if roundTrip > 0 {
			p := redistest.ProxyForTest(t, addr)
			p.Delay(roundTrip/2, roundTrip/2)
			addr = p.Addr()
		}
		addrs = append(addrs, addr)
	}
	return addrs
}

// lockerVia opens a Locker that reaches the servers by routes, as a user of addUser or as the default user "". It
// knows the servers by their own addresses, because Lockers choose the gate of a key by those.
func lockerVia(t *testing.T, servers []*redistest.Server, routes []string, user string, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	var clients []redis.UniversalClient
	for i, s := range servers {
		options := &redis.Options{Addr: s.Addr(), Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, routes[i])
		}}
		if user != "" {
			options.Username, options.Password = user, "pw"
		}
		c := redis.NewClient(options)
		t.Cleanup(func() { _ = c.Close() })
		clients = append(clients, c)
	}
	return overClients(t, clients, append(opts, veryPatient, redlock.WithKeyPrefix("app:"))...)
}

// fleet opens n Lockers at the same distance, and returns when each has reached all servers.
func fleet(t *testing.T, servers []*redistest.Server, n int, roundTrip time.Duration) (lockers []*redlock.Locker) {
	t.Helper()
	via := routes(t, servers, roundTrip)
	for range n {
		lockers = append(lockers, lockerVia(t, servers, via, ""))
	}
	connected(t, lockers)
	return lockers
}

// connected waits until each Locker has had a vote from every node.
func connected(t *testing.T, lockers []*redlock.Locker) {
	t.Helper()
	var group sync.WaitGroup
	for i, l := range lockers {
		group.Go(func() {
			k, err := l.Acquire(t.Context(), fmt.Sprint("connected-", i), ampleTTL, redlock.Wait(ampleWait))
			if assert.NoError(t, err) {
				assert.NoError(t, k.Renew(t.Context(), ampleTTL)) // its script is loaded, too
				assert.Eventually(t, func() bool { return k.Nodes() == len(l.Stats().Nodes) }, ampleWait, time.Millisecond)
				assert.NoError(t, k.Release(t.Context()))
			}
		})
	}
	group.Wait()
	require.False(t, t.Failed())
}

// waitingIn returns how many callers wait in these Lockers.
func waitingIn(lockers []*redlock.Locker) (n int) {
	for _, l := range lockers {
		n += l.Stats().Waiting
	}
	return n
}

func awaitWaiters(t *testing.T, lockers []*redlock.Locker, n int) {
	t.Helper()
	require.Eventually(t, func() bool { return waitingIn(lockers) == n }, ampleWait, time.Millisecond, "%d callers wait", n)
}

// callers returns a context and a group for goroutines, which end before the Lockers opened so far are closed.
func callers(t *testing.T) (context.Context, *sync.WaitGroup) {
	group := new(sync.WaitGroup)
	t.Cleanup(group.Wait)
	return t.Context(), group
}

// rival describes a Locker that competes for a key.
type rival struct {
	user      string
	roundTrip time.Duration
	polls     bool // its user has no right to wake-ups
}

// openRivals returns their Lockers, and a count of those that a gate has refused and that still wait.
func openRivals(t *testing.T, servers []*redistest.Server, rivals []rival) (lockers []*redlock.Locker, queued *atomic.Int64) {
	t.Helper()
	queued = new(atomic.Int64)
	for _, r := range rivals {
		var counted atomic.Bool
		trace := redlock.WithTrace(&redlock.Trace{
			Waiting: func(_ context.Context, info redlock.WaitInfo) {
				if info.Gate != "" && !counted.Swap(true) {
					queued.Add(1)
				}
			},
			Waited: func(context.Context, redlock.WaitedInfo) {
				if counted.Swap(false) {
					queued.Add(-1)
				}
			},
		})
		lockers = append(lockers, lockerVia(t, servers, routes(t, servers, r.roundTrip), r.user, trace))
	}
	connected(t, lockers)
	return lockers, queued
}

// knowHowToWait reports whether every Locker has subscribed, or has learned that it must poll. Until then it may be
// passed over, because the gate cannot reach it.
func knowHowToWait(t *testing.T, m meter, rivals []rival, lockers []*redlock.Locker) bool {
	unheard := 0
	for i, r := range rivals {
		if !r.polls {
			unheard++
		} else if !slices.ContainsFunc(lockers[i].Stats().Nodes, func(n redlock.NodeStats) bool { return n.Polling != "" }) {
			return false
		}
	}
	for _, c := range m {
		unheard -= len(c.PubSubChannels(t.Context(), "redlock/*").Val())
	}
	return unheard <= 0
}

// takeTurns lets rivals compete for one key, and returns how many turns each gets in so many rounds, counted from
// when all know how to wait and have had a turn since. A holder releases when all others wait at the gate, and asks
// again at once. So the key is always contended, however slow the machine is.
func takeTurns(t *testing.T, servers []*redistest.Server, rivals []rival, rounds int) []int {
	t.Helper()
	type turn struct {
		locker int
		over   chan struct{}
	}
	lockers, queued := openRivals(t, servers, rivals)
	ctx, group := callers(t)
	grants := make(chan turn, len(lockers))
	for i, l := range lockers {
		group.Go(func() {
			for ctx.Err() == nil {
				k, err := l.Acquire(ctx, "orders", ampleTTL, redlock.WaitForever())
				if err != nil {
					assert.ErrorIs(t, err, context.Canceled)
					return
				}
				over := make(chan struct{})
				grants <- turn{i, over}
				select {
				case <-over:
					_ = k.Release(ctx) // the test may end meanwhile
				case <-ctx.Done():
					return
				}
			}
		})
	}
	serve := func(turns []int) {
		next := receive(t, grants)
		turns[next.locker]++
		require.Eventually(t, func() bool { return int(queued.Load()) == len(lockers)-1 }, ampleWait, time.Millisecond)
		close(next.over)
	}
	first, turns := make([]int, len(lockers)), make([]int, len(lockers))
	for begin, m := time.Now(), newMeter(t, servers); slices.Contains(first, 0); {
		require.Less(t, time.Since(begin), ampleWait, "a Locker starves: %v", first)
		if !knowHowToWait(t, m, rivals, lockers) {
			serve(turns)
			continue
		}
		serve(first)
	}
	clear(turns)
	for range rounds * len(lockers) {
		serve(turns)
	}
	return turns
}

func receive[T any](t *testing.T, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(ampleWait):
		t.Fatalf("no grant within %v", ampleWait)
	}
	return value
}

// share returns the turns of the least served Locker as a fraction of those of the most served.
func share(turns []int) float64 { return float64(slices.Min(turns)) / float64(slices.Max(turns)) }

func TestTurnsAreEqualAtUnequalDistances(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const n, farthest = 16, 50 * time.Millisecond
	var rivals []rival
	for i := range time.Duration(n) {
		rivals = append(rivals, rival{roundTrip: farthest * i / (n - 1)})
	}
	turns := takeTurns(t, redistest.ForTest(t, 3), rivals, 10)
	t.Logf("turns from near to far: %v; least/most %.2f", turns, share(turns))
	require.GreaterOrEqual(t, share(turns), 0.8)
}

func TestTurnsAreTakenWithFewerRights(t *testing.T) {
	t.Parallel()
	near, deaf, mute := rival{}, rival{user: "deaf", polls: true}, rival{user: "mute", polls: true}
	narrow, farAndNarrow := rival{user: "narrow"}, rival{user: "narrow", roundTrip: 20 * time.Millisecond}
	for name, rivals := range map[string][]rival{
		"one cannot subscribe": {near, near, deaf},
		"none can publish":     {mute, mute, mute},
		"none can reserve":     {narrow, narrow, farAndNarrow},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := redistest.ForTest(t, 3)
			addUser(t, servers, "deaf", "~*", "&*", "+@all", "-subscribe")
			addUser(t, servers, "mute", "~*", "&*", "+@all", "-publish")
			addUser(t, servers, "narrow", narrowRights...)
			turns := takeTurns(t, servers, rivals, 10)
			t.Logf("%s: turns %v; least/most %.2f", name, turns, share(turns))
			require.GreaterOrEqual(t, share(turns), 0.5, "a waiter that polls may miss a turn on a busy machine")
		})
	}
}

// Standbys that took tokens out of turn would leave a new leader on a bare quorum.
func TestTurnsLeaveLeadersAbleToLoseANode(t *testing.T) {
	long.Test(t)
	const leaders, standbys = 24, 50
	servers := redistest.ForTest(t, 3)
	lockers := fleet(t, servers, standbys+2, 20*time.Millisecond)
	first, others := lockers[0], lockers[1:]
	ctx, group := callers(t)
	grants := make(chan *redlock.Lock, leaders*len(others))
	var locks []*redlock.Lock
	for i := range leaders {
		key := fmt.Sprint("leader-", i)
		k, err := first.TryAcquire(ctx, key, ampleTTL)
		require.NoError(t, err)
		everywhere(t, k, 3)
		locks = append(locks, k)
		for _, l := range others {
			group.Go(func() {
				if k, err := l.Acquire(ctx, key, ampleTTL, redlock.WaitForever()); err == nil {
					grants <- k
				}
			})
		}
	}
	awaitWaiters(t, others, leaders*len(others))
	for _, k := range locks {
		group.Go(func() { assert.NoError(t, k.Release(context.WithoutCancel(ctx))) })
	}
	for i := range locks {
		locks[i] = receive(t, grants)
	}
	awaitWaiters(t, others, leaders*standbys)

	// A grant needs only a quorum, so the third token may be on its way. No renewal comes to help.
	admins := []*redis.Client{plainClient(t, servers[0]), plainClient(t, servers[1]), plainClient(t, servers[2])}
	assert.Eventually(t, func() bool {
		return !slices.ContainsFunc(locks, func(k *redlock.Lock) bool {
			return slices.ContainsFunc(admins, func(c *redis.Client) bool { return c.Get(ctx, "app:"+k.Key()).Val() != k.Token() })
		})
	}, soon, 10*time.Millisecond, "every leader's token reaches all nodes")
	require.NoError(t, servers[0].Kill())
	lost := 0
	for _, k := range locks {
		if !assert.NoError(t, k.Renew(ctx, ampleTTL)) {
			lost++
		}
	}
	t.Logf("%d of %d leaders lost, each with %d standbys", lost, leaders, standbys)
	require.Empty(t, grants, "a standby took over")
}

func TestTurnsGiveEveryCallerOfABurstAFreePermit(t *testing.T) {
	long.Test(t)
	const n = 1000
	servers := redistest.ForTest(t, 3)
	lockers, m := fleet(t, servers, 10, 0), newMeter(t, servers)
	type call func(*redlock.Locker, context.Context, string, time.Duration, ...redlock.AcquireOption) (*redlock.Lock, error)
	for name, acquire := range map[string]call{"TryAcquire": (*redlock.Locker).TryAcquire, "Acquire": (*redlock.Locker).Acquire} {
		ctx, cancel := context.WithTimeout(t.Context(), ampleWait)
		locks, errs := make([]*redlock.Lock, n), make([]error, n)
		start := make(chan struct{})
		var group sync.WaitGroup
		for i := range n {
			group.Go(func() {
				<-start
				locks[i], errs[i] = acquire(lockers[i%len(lockers)], ctx, name, ampleTTL, redlock.Permits(n))
			})
		}
		before := m.read(t)
		close(start)
		group.Wait()
		cancel()
		permits := make(map[int]bool)
		for _, k := range locks {
			if k != nil {
				permits[k.Permit()] = true
			}
		}
		each := m.read(t).since(before, n)
		t.Logf("%s: %d callers got %d different permits, each for %v", name, n, len(permits), each)
		assert.Less(t, each.commands, 200.0, "%s: with the default node timeout, a scan for each caller would lose most", name)
		assert.Equal(t, n, len(permits), "%s: the first error is %v", name, cmp.Or(errs...))
	}
}
