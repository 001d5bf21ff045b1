package redsync_test

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	goredislib "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/contrib/redsync"
	"github.com/redlock-go/redlock/contrib/redsync/redis/goredis/v9"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/redlocktest"
)

// onOneNode runs test in virtual time.
func onOneNode(t *testing.T, test func(t *testing.T, node *redlocktest.Node)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, redlocktest.Nodes(t, 1)[0]) })
}

func cycle(m *redsync.Mutex) error {
	if err := m.TryLock(); err != nil {
		return err
	}
	_, err := m.Unlock()
	return err
}

// pipelineHook calls a function in place of each pipeline.
type pipelineHook func(cmds []goredislib.Cmder, send func() error) error

func (pipelineHook) DialHook(next goredislib.DialHook) goredislib.DialHook          { return next }
func (pipelineHook) ProcessHook(next goredislib.ProcessHook) goredislib.ProcessHook { return next }
func (h pipelineHook) ProcessPipelineHook(next goredislib.ProcessPipelineHook) goredislib.ProcessPipelineHook {
	return func(ctx context.Context, cmds []goredislib.Cmder) error {
		return h(cmds, func() error { return next(ctx, cmds) })
	}
}

// cable is between one process and a node, and can be pulled.
type cable struct {
	mu     sync.Mutex
	pulled bool
}

func (c *cable) set(pulled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pulled = pulled
}

func (c *cable) to(node *redlocktest.Node) *goredislib.Client {
	client := node.Client()
	client.AddHook(pipelineHook(func(_ []goredislib.Cmder, send func() error) error {
		c.mu.Lock()
		pulled := c.pulled
		c.mu.Unlock()
		if pulled {
			return context.DeadlineExceeded
		}
		return send()
	}))
	return client
}

func TestAMissedUnlockIsMadeUpForUnlessTheValueMayRepeat(t *testing.T) {
	for _, transferred := range []bool{false, true} {
		onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
			var link cable
			rs := over(t, link.to(node))
			drawn := rs.NewMutex("drawn", redsync.WithExpiry(time.Minute))
			own := rs.NewMutex("own", redsync.WithExpiry(time.Minute), withOwnValue("order-17"))
			require.NoError(t, drawn.Lock())
			require.NoError(t, own.Lock())
			if transferred {
				drawn = rs.NewMutex("drawn", redsync.WithValue(drawn.Value()))
				own = rs.NewMutex("own", redsync.WithValue("order-17"))
			}
			link.set(true)
			for _, m := range []*redsync.Mutex{own, drawn} {
				_, err := m.Unlock()
				require.ErrorAs(t, err, new(*redsync.RedisError))
			}

			require.NoError(t, node.Client().Del(t.Context(), "own").Err())
			require.NoError(t, over(t, node.Client()).NewMutex("own", withOwnValue("order-17")).Lock())
			link.set(false)
			time.Sleep(5 * time.Second)
			require.Empty(t, node.Value("drawn"))
			require.Equal(t, "order-17", node.Value("own"), "the later lock")
		})
	}
}

// afterFirst runs then in place of the reply to the first pipeline that has a command with this argument.
func afterFirst(argument string, then func() error) pipelineHook {
	var once sync.Once
	return func(cmds []goredislib.Cmder, send func() error) error {
		err := send()
		if slices.ContainsFunc(cmds, func(c goredislib.Cmder) bool { return slices.Contains(c.Args(), any(argument)) }) {
			once.Do(func() {
				err = then()
				for _, c := range cmds {
					c.SetErr(err)
				}
			})
		}
		return err
	}
}

func TestATryWhoseReplyIsLostLeavesAHolderWithTheSameValueAlone(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		require.NoError(t, over(t, node.Client()).NewMutex("job", withOwnValue("order-17")).Lock())
		client := node.Client()
		client.AddHook(afterFirst("job", func() error { return context.DeadlineExceeded }))
		require.IsType(t, &redsync.ErrTaken{}, over(t, client).NewMutex("job", withOwnValue("order-17")).TryLock())
		time.Sleep(5 * time.Second)
		require.Equal(t, "order-17", node.Value("job"))
	})
}

func TestAnUnlockWhoseReplyIsLostIsNotRepeatedOnTheNextHolder(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		client, next := node.Client(), over(t, node.Client()).NewMutex("job", withOwnValue("order-17"))
		m := over(t, client).NewMutex("job", withOwnValue("order-17"))
		require.NoError(t, m.Lock())
		locked := make(chan error, 1)
		client.AddHook(afterFirst("job", func() error {
			locked <- next.TryLock()
			return context.DeadlineExceeded
		}))
		_, err := m.Unlock()
		require.Error(t, err)
		require.NoError(t, <-locked)
		time.Sleep(5 * time.Second)
		require.Equal(t, "order-17", node.Value("job"))
	})
}

func TestAnUnlockThatIsQueuedBeyondItsTimeoutIsNotSent(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		client := node.Client()
		rs := over(t, client)
		m := rs.NewMutex("job", withOwnValue("order-17"), redsync.WithExpiry(100*time.Millisecond))
		require.NoError(t, m.Lock())
		client.AddHook(pipelineHook(func(cmds []goredislib.Cmder, send func() error) error {
			if slices.Contains(cmds[0].Args(), any("slow")) {
				time.Sleep(200 * time.Millisecond)
			}
			return send()
		}))
		go func() { _ = rs.NewMutex("slow").TryLock() }()
		time.Sleep(10 * time.Millisecond)
		_, err := m.Unlock()
		require.Error(t, err)
		require.NoError(t, over(t, node.Client()).NewMutex("job", withOwnValue("order-17")).TryLock())
		time.Sleep(time.Second)
		require.Equal(t, "order-17", node.Value("job"))
	})
}

// On a bare majority, the lock would be lost with the next node.
func TestALockWithItsOwnValueReachesANodeThatLagsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		m := over(t, nodes.Clients()...).NewMutex("job", withOwnValue("order-17"))
		require.NoError(t, cycle(m))
		nodes[2].Delay(50 * time.Millisecond)
		require.NoError(t, cycle(m))
		require.NoError(t, m.TryLock(), "while the last Unlock is under way to that node")
		time.Sleep(time.Second)
		require.Equal(t, "order-17", nodes[2].Value("job"))

		nodes[0].Stop()
		_, err := m.Extend()
		require.NoError(t, err)
	})
}

// clientOf returns a client with the default timeouts of go-redis.
func clientOf(t *testing.T, node *redlocktest.Node, heedsContexts bool) *goredislib.Client {
	client := goredislib.NewClient(&goredislib.Options{
		Addr: node.String(), Dialer: node.Client().Options().Dialer, ContextTimeoutEnabled: heedsContexts,
	})
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func TestCallsOutlastAStallAsLongAsTheClientWould(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		m := over(t, clientOf(t, node, false)).NewMutex("job")
		require.NoError(t, cycle(m))
		extend := func() error { _, err := m.Extend(); return err }
		unlock := func() error { _, err := m.Unlock(); return err }
		for _, call := range []func() error{m.TryLock, extend, unlock} {
			node.Hang()
			time.AfterFunc(2500*time.Millisecond, node.Resume)
			require.NoError(t, call())
		}
	})
}

func TestTheTimeoutFactorEndsATryOfAClientThatHeedsContexts(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		client := clientOf(t, node, true)
		node.Hang()
		defer node.Resume()
		begin := time.Now()
		err := over(t, client).NewMutex("job", redsync.WithExpiry(time.Minute), redsync.WithTimeoutFactor(0.01)).TryLock()
		require.ErrorAs(t, err, new(*redsync.RedisError))
		require.InDelta(t, 600*time.Millisecond, time.Since(begin), float64(20*time.Millisecond))
	})
}

// The holder's late restore stores its value again after the rival has unlocked.
func TestUnlockAndExtendFailIfARivalHadTheLockAfterARestart(t *testing.T) {
	defaultLog(t)
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		var link cable
		m := over(t, link.to(node)).NewMutex("job", redsync.WithExpiry(time.Minute))
		require.NoError(t, m.Lock())
		link.set(true)
		node.RestartEmpty()
		time.Sleep(5 * time.Second)
		require.NoError(t, cycle(over(t, node.Client()).NewMutex("job")))
		link.set(false)
		time.Sleep(3 * time.Second)
		require.Equal(t, m.Value(), node.Value("job"))

		_, err := m.Extend()
		require.IsType(t, &redsync.ErrTaken{}, err)
		_, err = m.Unlock()
		require.Equal(t, redsync.ErrLockAlreadyExpired, err)
		require.Empty(t, node.Value("job"))
	})
}

func TestAnExpiredLockIsNotReportedAsUnlockedAfterABrokenConnection(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		client := node.Client()
		rs := over(t, client)
		m := rs.NewMutex("job", redsync.WithExpiry(time.Second))
		require.NoError(t, m.Lock())
		time.Sleep(2 * time.Second)
		client.AddHook(afterFirst("job", func() error { return io.EOF }))
		ok, err := m.Unlock()
		require.False(t, ok, err)
	})
}

// The release of a Mutex that has only the value meets a dead connection, as after a long idle time behind a NAT.
func TestUnlockByValueOutlastsABrokenConnection(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		client := node.Client()
		rs := over(t, client)
		m := rs.NewMutex("job")
		require.NoError(t, m.Lock())
		var hasFailed atomic.Bool
		client.AddHook(pipelineHook(func(cmds []goredislib.Cmder, send func() error) error {
			if !slices.Contains(cmds[0].Args(), any(m.Value())) || hasFailed.Swap(true) {
				return send()
			}
			for _, c := range cmds {
				c.SetErr(io.EOF)
			}
			return io.EOF
		}))
		ok, err := rs.NewMutex("job", redsync.WithValue(m.Value())).Unlock()
		require.True(t, hasFailed.Load())
		require.True(t, ok, err)
	})
}

func TestANodeGetsAMissedUnlockByValueAsSoonAsItIsBack(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		client := node.Client()
		rs := over(t, client)
		m := rs.NewMutex("job", redsync.WithExpiry(time.Minute))
		require.NoError(t, m.Lock())
		client.AddHook(breakUntil(time.Now().Add(time.Second)))
		ok, _ := rs.NewMutex("job", redsync.WithValue(m.Value())).Unlock()
		require.False(t, ok)
		time.Sleep(3 * time.Second)
		require.Empty(t, node.Value("job"))
	})
}

// The broken node makes the Unlock repeat its round while the slow node is still deleting the key for the first round.
func TestUnlockByValueSucceedsBesideABrokenAndASlowNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := redlocktest.Nodes(t, 3).Clients()
		rs := over(t, clients...)
		m := rs.NewMutex("job", redsync.WithExpiry(time.Minute))
		require.NoError(t, m.Lock())
		time.Sleep(10 * time.Millisecond)
		back := time.Now().Add(time.Second)
		clients[0].AddHook(breakUntil(back))
		clients[1].AddHook(pipelineHook(func(_ []goredislib.Cmder, send func() error) error {
			time.Sleep(time.Until(back))
			return send()
		}))
		ok, err := rs.NewMutex("job", redsync.WithValue(m.Value())).Unlock()
		require.True(t, ok, err)
	})
}

// breakUntil fails each pipeline like a broken connection.
func breakUntil(end time.Time) pipelineHook {
	return func(cmds []goredislib.Cmder, send func() error) error {
		if time.Now().After(end) {
			return send()
		}
		for _, c := range cmds {
			c.SetErr(io.EOF)
		}
		return io.EOF
	}
}

func TestAClosedClientTakesNoLocks(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		client := node.Client()
		m := over(t, client).NewMutex("job")
		require.NoError(t, cycle(m))
		require.NoError(t, client.Close())
		require.ErrorIs(t, m.TryLock(), goredislib.ErrClosed)
	})
}

func TestCloseEndsOnlyTheCallsOfItsRedsync(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		client := node.Client()
		closed, held := over(t, client), over(t, client).NewMutex("job")
		require.NoError(t, held.Lock())
		time.AfterFunc(time.Second, func() { _ = closed.Close() })
		begin := time.Now()
		require.ErrorIs(t, closed.NewMutex("job").Lock(), redlock.ErrClosed)
		require.Equal(t, time.Second, time.Since(begin))
		require.ErrorIs(t, closed.NewMutex("free").TryLock(), redlock.ErrClosed)
		_, err := held.Extend()
		require.NoError(t, err)
	})
}

// synctest fails a test that leaves goroutines behind.
func TestWithoutCloseTheGoroutinesEndAfterTheLastLock(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		m := redsync.New(goredis.NewPool(node.Client())).NewMutex("job", redsync.WithExpiry(time.Minute))
		require.NoError(t, m.Lock())
		time.Sleep(30 * time.Second)
		node.RestartEmpty()
		time.Sleep(time.Second)
		require.Equal(t, m.Value(), node.Value("job"), "they stay to restore a lock that is held")
		time.Sleep(40 * time.Second)
	})
}

// The first try starts the 10 s after which an idle Locker closes itself. This process then holds nothing, and only waits.
func TestALockKeepsWaitingLongAfterTheLastCallHasEnded(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		held := over(t, node.Client()).NewMutex("job", redsync.WithExpiry(time.Minute))
		require.NoError(t, held.Lock())
		m := over(t, node.Client()).NewMutex("job", redsync.WithTries(60), redsync.WithRetryDelay(time.Second))
		require.ErrorAs(t, m.TryLock(), new(*redsync.ErrTaken))
		time.Sleep(time.Second)
		time.AfterFunc(30*time.Second, func() { _, _ = held.Unlock() })
		require.NoError(t, m.Lock())
		require.Equal(t, m.Value(), node.Value("job"))
	})
}

// The process holds nothing and makes no call during the outage, so only the owed release keeps its Locker open.
func TestAMissedUnlockIsMadeUpForAfterAnOutageOfAMinute(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		var link cable
		m := over(t, link.to(node)).NewMutex("job", redsync.WithExpiry(time.Hour))
		require.NoError(t, m.Lock())
		link.set(true)
		_, err := m.Unlock()
		require.ErrorAs(t, err, new(*redsync.RedisError))
		time.Sleep(time.Minute)
		require.NotEmpty(t, node.Value("job"))
		link.set(false)
		time.Sleep(5 * time.Second)
		require.Empty(t, node.Value("job"))
	})
}

func TestWhatRedlockCannotLockIsRefusedByName(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		rs := over(t, node.Client())
		require.ErrorContains(t, rs.NewMutex("").Lock(), "key is empty")
		require.ErrorContains(t, rs.NewMutex("a:redlock-fence").Lock(), "for itself")
		require.ErrorContains(t, rs.NewMutex("job", redsync.WithExpiry(time.Millisecond)).Lock(), "ttl 1ms")
		require.ErrorContains(t, over(t, node.Client(), node.Client()).NewMutex("job").Lock(), "independent node")
	})
}

// usage is what a process and its server have in use.
type usage struct{ connections, goroutines, heapKB int }

func usageOf(t *testing.T, observer *goredislib.Client) usage {
	clients, err := observer.ClientList(t.Context()).Result()
	require.NoError(t, err)
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	return usage{strings.Count(clients, "\n"), runtime.NumGoroutine(), int(memory.HeapAlloc >> 10)}
}

func TestTenThousandCallsOfNewLeaveNothingBehind(t *testing.T) {
	client := goredislib.NewClient(&goredislib.Options{Addr: redistest.ForTest(t, 1)[0].Addr()})
	defer func() { _ = client.Close() }()
	lockTimes := func(n int, pool func() goredislib.UniversalClient) {
		for i := range n {
			require.NoError(t, cycle(redsync.New(goredis.NewPool(pool())).NewMutex(fmt.Sprint("job", i))))
		}
	}
	same := func() goredislib.UniversalClient { return client }
	lockTimes(100, same)
	before := usageOf(t, client)
	lockTimes(10_000, same)
	after := usageOf(t, client)
	t.Logf("before: %+v, after: %+v", before, after)
	require.LessOrEqual(t, after.connections, before.connections+1, "the client may dial beside a slow connection")
	require.LessOrEqual(t, after.goroutines, before.goroutines+4, "a pipeline may be under way")
	require.Less(t, after.heapKB, before.heapKB+1000)
}

func TestAClientForEachLockLeavesOnlyAFewLockersBehind(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		client, before := node.Client(), runtime.NumGoroutine()
		for range 500 {
			wrapper := &struct{ goredislib.UniversalClient }{client}
			require.NoError(t, cycle(redsync.New(goredis.NewPool(wrapper)).NewMutex("job")))
		}
		time.Sleep(time.Second)
		require.Less(t, runtime.NumGoroutine(), before+100)
		time.Sleep(10 * time.Second)
	})
}
