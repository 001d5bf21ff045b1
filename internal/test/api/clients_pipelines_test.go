package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/hook"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
)

// These tests are about clients that hide their connections, through which a Locker sends pipelines.

const distantTrip = 20 * time.Millisecond

type pipelineHook = hook.Pipeline

// openHooked makes a Locker over hidden clients that have the hook, and lets it learn its round trip.
func openHooked(w *world.World, hook pipelineHook, opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	var clients []redis.UniversalClient
	for _, f := range w.Nodes {
		c := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial})
		c.AddHook(hook)
		clients = append(clients, c)
	}
	return openThrough(w, clients, opts...)
}

func openThrough(w *world.World, clients []redis.UniversalClient, opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	for i, c := range clients {
		w.T.Cleanup(func() { _ = c.Close() })
		clients[i] = world.HiddenClient{UniversalClient: c}
	}
	l := w.OpenClients(clients, opts...)
	time.Sleep(time.Second)
	for range 20 {
		require.NoError(w.T, w.Hold(l, "warm", time.Minute).Release(w.T.Context()))
	}
	time.Sleep(time.Second)
	return l
}

func passOn(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
	return send(ctx, commands)
}

func hasCommand(commands []redis.Cmder, part string) bool {
	return slices.ContainsFunc(commands, func(c redis.Cmder) bool { return strings.Contains(fmt.Sprint(c.Args()), part) })
}

// medianCycle lets callers lock keys of their own at random times, and returns the usual times to lock and to release.
func medianCycle(t *testing.T, w *world.World, l *redlock.Locker, callers int) (acquire, release time.Duration) {
	var mu sync.Mutex
	var acquires, releases []time.Duration
	var group sync.WaitGroup
	for i := range callers {
		group.Go(func() {
			for range 15 {
				time.Sleep(w.Within(2 * distantTrip))
				begin := time.Now()
				k, err := l.TryAcquire(t.Context(), fmt.Sprint("key", i), time.Minute)
				if !assert.NoError(t, err) {
					return
				}
				took := time.Since(begin)
				time.Sleep(w.Within(2 * distantTrip))
				begin = time.Now()
				assert.NoError(t, k.Release(t.Context()))
				mu.Lock()
				acquires, releases = append(acquires, took), append(releases, time.Since(begin))
				mu.Unlock()
			}
		})
	}
	group.Wait()
	require.NotEmpty(t, acquires)
	slices.Sort(acquires)
	slices.Sort(releases)
	return acquires[len(acquires)/2], releases[len(releases)/2]
}

func TestThroughAClientALockTakesOneRoundTripOnOneNodeAndTwoOnSeveral(t *testing.T) {
	long.Test(t)
	for nodes, trips := range map[int]float64{1: 1, 3: 2} {
		for _, callers := range []int{1, 8} {
			world.Run(t, nodes, func(t *testing.T, w *world.World) {
				w.Each(func(f *world.Node) { f.Delay(distantTrip) })
				acquire, release := medianCycle(t, w, openHooked(w, passOn), callers)
				require.InEpsilon(t, trips, float64(acquire)/float64(distantTrip), 0.25, "%d nodes, %d callers", nodes, callers)
				require.InEpsilon(t, distantTrip, release, 0.25, "%d nodes, %d callers", nodes, callers)
			})
		}
	}
}

// Each further pipeline makes the client connect, which takes several round trips.
func TestNoCallFailsWhileTheClientFillsItsPoolOrHasOnlyOneConnection(t *testing.T) {
	for _, c := range []struct {
		trip     time.Duration
		poolSize int
	}{{distantTrip, 10}, {40 * time.Millisecond, 10}, {distantTrip, 1}} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			f := w.Nodes[0]
			f.Delay(c.trip)
			w.MayExhaustPool()
			var dialTime atomic.Int64
			dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
				time.Sleep(time.Duration(dialTime.Load()))
				return f.Dial(ctx, network, addr)
			}
			client := redis.NewClient(&redis.Options{
				Addr: f.Addr, Dialer: dial, PoolSize: c.poolSize, PipelinePoolSize: -1, Protocol: 2,
			})
			l := openThrough(w, []redis.UniversalClient{client})
			dialTime.Store(int64(3 * c.trip)) // TCP and TLS
			greetings := len(f.Commands("SCRIPT"))
			medianCycle(t, w, l, 8)
			require.Len(t, f.Commands("SCRIPT"), greetings, "the Locker has taken a connection for dead: %+v", c)
		})
	}
}

// The reply to SET is held up while the only node restarts, and grants the key to another Locker.
func TestLateVoteOfTheOnlyNodeDoesNotCountAfterItsRestart(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		const ttl = 10 * time.Minute
		brief := redlock.WithRestartGuard(redlock.GuardBrief)
		var once sync.Once
		l := openHooked(w, func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
			err := send(ctx, commands)
			if hasCommand(commands, "set orders") {
				once.Do(func() { time.Sleep(5 * time.Second) })
			}
			return err
		}, brief, redlock.WithNodeTimeout(30*time.Second))
		late := w.StartAcquire(t.Context(), l, "orders", ttl, redlock.Wait(time.Millisecond))
		time.Sleep(100 * time.Millisecond)
		w.Nodes[0].RestartEmpty()
		k := w.Hold(w.Open(brief), "orders", ttl)
		require.False(t, late.IsOver())
		<-late.Done
		require.ErrorIs(t, late.Err, redlock.ErrNotAcquired)
		require.NoError(t, k.Err())
	})
}

func TestReleaseThroughAClientDoesNotAskWhoTheServerIs(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		f, l := w.Nodes[0], openHooked(w, passOn)
		questions := len(f.Commands("INFO"))
		require.NoError(t, w.Hold(l, "orders", time.Minute).Release(t.Context()))
		require.Len(t, f.Commands("INFO"), questions+1, "the one of the acquire")
	})
}

// Pipelines are delayed at random before they are sent, so those that are open together arrive in any order.
func TestPipelinesThatAreOpenTogetherHaveNoKeyInCommon(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) { f.Delay(10 * time.Millisecond) })
		keys := []string{"alpha", "beta", "gamma", "delta"}
		var most atomic.Int32
		var clients []redis.UniversalClient
		for _, f := range w.Nodes {
			c := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial})
			c.AddHook(exclusionHook(t, w, keys, &most))
			clients = append(clients, c)
		}
		l := openThrough(w, clients, redlock.WithNodeTimeout(time.Second))
		work := func(context.Context, *redlock.Lock) error { time.Sleep(w.Within(distantTrip)); return nil }
		calls := []func() error{
			func() error { return l.Do(t.Context(), "alpha", time.Minute, work, redlock.Wait(0)) },
			func() error { return l.Do(t.Context(), "beta", time.Minute, work, redlock.Wait(0), redlock.Permits(2)) },
			func() error { return l.Do(t.Context(), "gamma", time.Minute, work, redlock.Wait(0), shared) },
			func() error { _, err := l.Inspect(t.Context(), "gamma"); return err },
			func() error {
				k, err := l.AcquireAll(t.Context(), []string{"gamma", "delta"}, time.Minute, redlock.Wait(0))
				return errors.Join(err, k.Release(t.Context()))
			},
		}
		var group sync.WaitGroup
		for _, call := range slices.Concat(calls, calls[:3]) {
			group.Go(func() {
				for range 10 {
					time.Sleep(w.Within(5 * distantTrip))
					assert.NoError(t, call())
				}
			})
		}
		group.Wait()
		require.Greater(t, most.Load(), int32(1), "no pipelines were open together")
	})
}

// exclusionHook fails the test if one of the keys is in two open pipelines, and notes how many were open at most.
func exclusionHook(t *testing.T, w *world.World, keys []string, most *atomic.Int32) pipelineHook {
	var open atomic.Int32
	busy := make([]atomic.Int32, len(keys))
	return func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
		if !slices.ContainsFunc(keys, func(key string) bool { return hasCommand(commands, key) }) {
			return send(ctx, commands)
		}
		most.Store(max(most.Load(), open.Add(1)))
		defer open.Add(-1)
		for i, key := range keys {
			if hasCommand(commands, key) {
				assert.EqualValues(t, 1, busy[i].Add(1), key)
				defer busy[i].Add(-1)
			}
		}
		time.Sleep(w.Within(10 * time.Millisecond))
		return send(ctx, commands)
	}
}

// Its greeting was quick, but a further pipeline would now time out if the client had to connect for it.
func TestALoneServerThatBecomesDistantGetsOnePipelineAtATime(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var most atomic.Int32
		keys := []string{"key0", "key1", "key2", "key3"}
		l := openHooked(w, exclusionHook(t, w, keys, &most))
		w.Nodes[0].Delay(world.DefaultNodeTimeout / 6)
		for range 20 {
			require.NoError(t, w.Hold(l, "warm", time.Minute).Release(t.Context()))
		}
		var group sync.WaitGroup
		for _, key := range keys {
			group.Go(func() { assert.NoError(t, l.TryDo(t.Context(), key, time.Minute, noWork)) })
			time.Sleep(10 * time.Millisecond)
		}
		group.Wait()
		require.EqualValues(t, 1, most.Load())
	})
}

// A lock of several keys waits until no pipeline is open, which the other callers must allow.
func TestOverlappingPipelinesStarveNoCallAndNoDebt(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		f := w.Nodes[0]
		f.Delay(distantTrip)
		client := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial})
		var group sync.WaitGroup
		for range 6 { // a pipeline that must log in first stays open for three round trips
			group.Go(func() {
				_, err := client.Pipelined(t.Context(), func(p redis.Pipeliner) error { return p.Ping(t.Context()).Err() })
				assert.NoError(t, err)
			})
		}
		group.Wait()
		l := openThrough(w, []redis.UniversalClient{client})
		defer group.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		owed := w.Hold(l, "owed", time.Minute)
		for i := range 8 {
			group.Go(func() {
				for ctx.Err() == nil {
					time.Sleep(w.Within(distantTrip / 2))
					_ = l.TryDo(ctx, fmt.Sprint("key", i), time.Minute, func(context.Context, *redlock.Lock) error { return nil })
				}
			})
		}
		time.Sleep(500 * time.Millisecond)
		begin := time.Now()
		w.HoldAll(l, []string{"a", "b"}, time.Minute)
		require.Less(t, time.Since(begin), 3*distantTrip)

		failContaining(f, " owed ", "BUSY")
		require.ErrorIs(t, owed.Release(t.Context()), redlock.ErrNoQuorum)
		time.Sleep(5 * distantTrip)
		f.Fail(nil)
		time.Sleep(time.Second)
		require.Empty(t, f.Value("owed"))
	})
}

// One connection of the client dies without a word, while the others go on working.
func TestAPipelineThatHangsIsGivenUpThoughOthersAreAnswered(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		w.Nodes[0].Delay(5 * time.Millisecond)
		var hung atomic.Bool
		l := openHooked(w, func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
			if hasCommand(commands, "set orders") && !hung.Swap(true) {
				<-ctx.Done()
			}
			return send(ctx, commands)
		})
		unlucky := w.StartAcquire(t.Context(), l, "orders", time.Minute, redlock.Wait(time.Millisecond))
		time.Sleep(time.Millisecond)
		for !unlucky.IsOver() {
			require.NoError(t, w.Hold(l, "other", time.Minute).Release(t.Context()))
		}
		unlucky.Granted(t)
	})
}

func TestHooksSeeTheValuesOfTheCallButNotItsEnd(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var mu sync.Mutex
		var seen []any
		l := openHooked(w, func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
			if hasCommand(commands, "orders") {
				mu.Lock()
				seen = append(seen, ctx.Value(requestKey{}))
				mu.Unlock()
			}
			return send(ctx, commands)
		})
		named := func(name string) context.Context { return context.WithValue(t.Context(), requestKey{}, name) }
		k, err := l.TryAcquire(named("acquire"), "orders", time.Minute)
		require.NoError(t, err)
		require.NoError(t, k.Renew(named("renew"), time.Minute))
		ended, cancel := context.WithCancel(named("release"))
		cancel()
		require.NoError(t, k.Release(ended))
		mu.Lock()
		defer mu.Unlock()
		require.Equal(t, []any{"acquire", "renew", "release"}, seen)
	})
}

func TestTheErrorOfAHookEndsTheCallAtOnce(t *testing.T) {
	errOpen := errors.New("the breaker is open")
	for _, marksCommands := range []bool{false, true} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			var refusals atomic.Int32
			l := openHooked(w, func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
				if !hasCommand(commands, "set orders") {
					return send(ctx, commands)
				}
				if refusals.Add(1); marksCommands {
					commands[0].SetErr(errOpen)
				}
				return errOpen
			})
			_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
			quorum, ok := errors.AsType[*redlock.QuorumError](err)
			require.True(t, ok, err)
			require.ErrorIs(t, quorum.Nodes[0].Err, errOpen)
			require.EqualValues(t, 1, refusals.Load())
			w.Hold(l, "other", time.Minute)
		})
	}
}

// The commands of a round are the same for all nodes, so each hook must get a copy.
func TestAHookMayRenameKeysInPlace(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := openHooked(w, func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
			for _, c := range commands {
				for i, arg := range c.Args() {
					if text, ok := arg.(string); ok && strings.HasSuffix(text, "orders") {
						c.Args()[i] = "shop:" + text
					}
				}
			}
			return send(ctx, commands)
		})
		k := w.Hold(l, "orders", time.Minute)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		require.Equal(t, 3, w.Count("shop:orders", k.Token()))
	})
}

func TestTheClientLibraryRecognizesTheErrorOfAServer(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		lockers := []*redlock.Locker{w.Open(), w.OpenHidden()}
		w.Nodes[0].Fail(refusing("OOM command not allowed when used memory > 'maxmemory'.", "SET"))
		for _, l := range lockers {
			_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
			quorum, ok := errors.AsType[*redlock.QuorumError](err)
			require.True(t, ok, err)
			wrapped := fmt.Errorf("node 0: %w", quorum.Nodes[0].Err)
			require.True(t, redis.IsOOMError(wrapped))
			require.False(t, redis.IsLoadingError(wrapped))
			require.NotErrorIs(t, wrapped, redis.Nil)
		}
	})
}
