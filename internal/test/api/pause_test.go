package api

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/world"
)

// These tests are about the wait of a new Locker for nodes that have just started.

const (
	pauseTTL    = 20 * time.Second
	pauseLength = 20400 * time.Millisecond // the guard window of pauseTTL
	mostPausing = 1000
)

// runYoung is world.Run with nodes that have started just now.
func runYoung(t *testing.T, nodes int, test func(t *testing.T, w *world.World)) {
	t.Helper()
	world.Run(t, nodes, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) { f.StartedAgo(0) })
		test(t, w)
	})
}

// requireTook allows for some round trips.
func requireTook(t *testing.T, want time.Duration, begin time.Time) {
	t.Helper()
	require.InDelta(t, want.Seconds(), time.Since(begin).Seconds(), 0.05)
}

// acquiringCall is TryAcquire or Acquire.
type acquiringCall func(*redlock.Locker, context.Context, string, time.Duration, ...redlock.AcquireOption) (*redlock.Lock, error)

// shortCalls each have a time limit of their own that is far shorter than a pause.
var shortCalls = map[string]struct {
	acquire acquiringCall
	limit   time.Duration
}{
	"TryAcquire": {(*redlock.Locker).TryAcquire, 0},
	"Acquire":    {(*redlock.Locker).Acquire, 750 * time.Millisecond},
}

// startCall makes a call for pauseTTL in a goroutine.
func startCall(ctx context.Context, acquire acquiringCall, l *redlock.Locker, key string, opts ...redlock.AcquireOption) chan error {
	return world.Go(func() error {
		_, err := acquire(l, ctx, key, pauseTTL, opts...)
		return err
	})
}

func TestACallWaitsForYoungNodesOnlyWithinTheLimits(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for name, c := range map[string]struct {
		guard                        redlock.GuardMode
		ttl, idle, deadline, minHold time.Duration
		prepare                      func(w *world.World) // after the Locker has met the nodes
		waits                        time.Duration        // 0: the call fails
	}{
		"no limit is near":                 {ttl: pauseTTL, waits: pauseLength},
		"the pause ends 64.3 s after Open": {ttl: 63 * s, waits: 64260 * ms},
		"the pause ends 65.3 s after Open": {ttl: 64 * s},
		"a late call, within the 65 s":     {ttl: 63 * s, idle: 60 * s, waits: 4260 * ms},
		"a late call, beyond the 65 s":     {ttl: 64 * s, idle: 60 * s},
		"the deadline leaves a round":      {ttl: pauseTTL, deadline: pauseLength + 150*ms, waits: pauseLength},
		"the deadline leaves no round":     {ttl: pauseTTL, deadline: pauseLength + 50*ms},
		"within a quarter of MinHold":      {ttl: pauseTTL, minHold: 82 * s, waits: pauseLength},
		"beyond a quarter of MinHold":      {ttl: pauseTTL, minHold: 81 * s},
		"GuardStrict":                      {ttl: pauseTTL, guard: redlock.GuardStrict},
		"GuardBrief":                       {ttl: pauseTTL, guard: redlock.GuardBrief, waits: 2 * s},
		"a minority is down":               {ttl: pauseTTL, idle: s, prepare: onFirst(1, (*world.Node).Stop), waits: pauseLength - s},
		"a majority is down":               {ttl: pauseTTL, idle: s, prepare: onFirst(2, (*world.Node).Stop)},
		"a minority has restarted":         {ttl: pauseTTL, idle: s, prepare: onFirst(1, (*world.Node).Restart), waits: pauseLength - s},
		"a majority has restarted":         {ttl: pauseTTL, idle: s, prepare: onFirst(2, (*world.Node).Restart)},
	} {
		for verb, call := range shortCalls {
			t.Run(name+", "+verb, func(t *testing.T) {
				runYoung(t, 3, func(t *testing.T, w *world.World) {
					l := w.Open(redlock.WithRestartGuard(c.guard), unlogged)
					if c.prepare != nil {
						c.prepare(w)
					}
					time.Sleep(c.idle)
					ctx, opts := t.Context(), []redlock.AcquireOption{}
					if c.minHold > 0 {
						opts = append(opts, redlock.MinHold(c.minHold))
					}
					if call.limit > 0 {
						opts = append(opts, redlock.Wait(call.limit))
					}
					if c.deadline > 0 {
						var cancel context.CancelFunc
						ctx, cancel = context.WithTimeout(ctx, c.deadline)
						defer cancel()
					}
					begin := time.Now()
					k, err := call.acquire(l, ctx, "orders", c.ttl, opts...)
					require.Zero(t, l.Stats().Waiting)
					if c.waits == 0 {
						require.ErrorIs(t, err, redlock.ErrNoQuorum)
						requireTook(t, call.limit, begin)
						return
					}
					require.NoError(t, err)
					requireTook(t, c.waits, begin)
					require.Greater(t, k.Validity(), c.ttl*90/100, "the wait must not count against the TTL")
				})
			})
		}
	}
}

// onFirst returns a change to the first n nodes.
func onFirst(n int, change func(*world.Node)) func(*world.World) {
	return func(w *world.World) {
		for _, f := range w.Nodes[:n] {
			change(f)
		}
	}
}

func TestAnOldLockerDoesNotWaitForANodeThatItMeetsForTheFirstTime(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].Stop()
		l := w.Open(unlogged)
		time.Sleep(time.Minute)
		w.Nodes[0].StartEmpty()
		w.Nodes[1].Stop()
		time.Sleep(5 * time.Second)
		begin := time.Now()
		_, err := l.TryAcquire(t.Context(), "orders", pauseTTL)
		require.ErrorContains(t, err, "may have forgotten keys")
		requireTook(t, 0, begin)
	})
}

// The first node is young, and the second down, so all depends on the third.
func TestNoCallWaitsForAPauseThatEndsWithoutAQuorum(t *testing.T) {
	hideRun := func(_, third *world.Node) {
		answering(third, "INFO", func(c *server.Peer) { c.WriteBulk("redis_version:7.0.15\r\n") })
		third.Cut()
	}
	for cause, c := range map[string]struct {
		before, after func(first, third *world.Node)
	}{
		"add +info":          {before: func(_, third *world.Node) { refuse(third, "INFO", infoDenied) }},
		"the same server as": {before: func(first, third *world.Node) { third.SetRunID(first.RunID()) }},
		"does not any more":  {after: hideRun},
	} {
		t.Run(cause, func(t *testing.T) {
			runYoung(t, 3, func(t *testing.T, w *world.World) {
				w.Nodes[1].Stop()
				if c.before != nil {
					c.before(w.Nodes[0], w.Nodes[2])
				}
				l := openGuarded(w)
				if c.after != nil {
					c.after(w.Nodes[0], w.Nodes[2])
				}
				time.Sleep(5 * time.Second)
				begin := time.Now()
				_, err := l.TryAcquire(t.Context(), "orders", pauseTTL)
				requireTook(t, 0, begin)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.NotContains(t, err.Error(), "ends by itself")
				require.ErrorContains(t, l.Ping(t.Context()), cause)
			})
		})
	}
}

func TestEveryKindOfLockWaitsForYoungNodes(t *testing.T) {
	for name, c := range map[string]struct {
		keys    []string
		holders int
		opts    []redlock.AcquireOption
	}{
		"readers":      {[]string{"a"}, 4, []redlock.AcquireOption{redlock.Shared()}},
		"permits":      {[]string{"a"}, 4, []redlock.AcquireOption{redlock.Permits(4)}},
		"several keys": {[]string{"a", "b"}, 1, nil},
	} {
		for engine, open := range bothEngines {
			for _, nodes := range []int{1, 3} {
				t.Run(fmt.Sprintf("%s, %s, %d nodes", name, engine, nodes), func(t *testing.T) {
					runYoung(t, nodes, func(t *testing.T, w *world.World) {
						begin, l := time.Now(), open(w, unlogged)
						var calls []chan error
						for i := range c.holders + 1 {
							acquire, keys := l.AcquireAll, c.keys
							if i == 0 {
								acquire, keys = l.TryAcquireAll, []string{"c", "d"}[:len(keys)]
							}
							calls = append(calls, world.Go(func() error {
								_, err := acquire(t.Context(), keys, pauseTTL, c.opts...)
								return err
							}))
						}
						for _, call := range calls {
							require.NoError(t, <-call)
							requireTook(t, pauseLength, begin)
						}
						require.Zero(t, l.Stats().Waiting)
					})
				})
			}
		}
	}
}

// Twelve turns of 50 ms fit into the default 750 ms, but a holder that keeps the key for longer leaves the others no turn.
func TestTheWaitLimitCountsFromTheEndOfThePause(t *testing.T) {
	for work, want := range map[time.Duration]int{50 * time.Millisecond: 12, time.Second: 1} {
		for _, nodes := range []int{1, 3} {
			runYoung(t, nodes, func(t *testing.T, w *world.World) {
				lockers := []*redlock.Locker{w.OpenNow(unlogged), w.OpenNow(unlogged)}
				var calls []chan error
				for i := range 12 {
					calls = append(calls, world.Go(func() error {
						return lockers[i%2].Do(t.Context(), "orders", pauseTTL, func(context.Context, *redlock.Lock) error {
							time.Sleep(work)
							return nil
						})
					}))
				}
				granted := 0
				for _, call := range calls {
					if err := <-call; err != nil {
						require.ErrorIs(t, err, redlock.ErrHeld)
					} else {
						granted++
					}
				}
				require.Equal(t, want, granted)
				require.Zero(t, lockers[0].Stats().Waiting+lockers[1].Stats().Waiting)
			})
		}
	}
}

func TestOneOfManyTriesGetsTheKeyAfterThePause(t *testing.T) {
	runYoung(t, 3, func(t *testing.T, w *world.World) {
		lockers := []*redlock.Locker{w.OpenNow(unlogged), w.OpenNow(unlogged), w.OpenNow(unlogged)}
		var calls []chan error
		for i := range 9 {
			calls = append(calls, startCall(t.Context(), (*redlock.Locker).TryAcquire, lockers[i%3], "orders"))
		}
		refused := 0
		for _, call := range calls {
			if err := <-call; err != nil {
				require.ErrorIs(t, err, redlock.ErrHeld)
				refused++
			}
		}
		require.Equal(t, 8, refused)
	})
}

func TestCancelAndCloseEndTheWaitForYoungNodesAtOnce(t *testing.T) {
	for verb, call := range shortCalls {
		for _, want := range []error{context.Canceled, redlock.ErrClosed} {
			t.Run(verb+", "+want.Error(), func(t *testing.T) {
				runYoung(t, 3, func(t *testing.T, w *world.World) {
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					l := w.Open(unlogged)
					calls := []chan error{startCall(ctx, call.acquire, l, "orders"), startCall(ctx, call.acquire, l, "orders")}
					time.Sleep(5100 * time.Millisecond)
					require.Equal(t, 2, l.Stats().Waiting)
					begin := time.Now()
					if want == context.Canceled {
						cancel()
					} else {
						require.NoError(t, l.Close())
					}
					for _, call := range calls {
						require.ErrorIs(t, <-call, want)
					}
					requireTook(t, 0, begin)
					require.Zero(t, l.Stats().Waiting)
					w.RequireNoKey("orders")
				})
			})
		}
	}
}

// The first node is old, the second young, and the third down. The news comes 5 s into the wait.
func TestAWaitingCallFollowsTheNewsOfItsNodes(t *testing.T) {
	const s = time.Second
	comeUp := func(age time.Duration) func(*world.World) {
		return func(w *world.World) {
			w.Nodes[2].Start()
			w.Nodes[2].StartedAgo(age)
		}
	}
	for name, c := range map[string]struct {
		news     func(w *world.World)
		from, to time.Duration // when the call returns
		err      string
	}{
		"an old node comes up":    {comeUp(time.Hour), 5 * s, 7 * s, ""},
		"a younger node comes up": {comeUp(0), pauseLength, pauseLength + s/10, ""},
		"the young node restarts": {func(w *world.World) { w.Nodes[1].RestartEmpty() }, 5 * s, 6 * s, "no quorum for another 20"},
		"the old node restarts":   {func(w *world.World) { w.Nodes[0].RestartEmpty() }, 5 * s, 6 * s, "restarted"},
		"the young node stops":    {func(w *world.World) { w.Nodes[1].Stop() }, pauseLength, pauseLength + s, "refused"},
		"the young node is out of reach for a while": {func(w *world.World) {
			w.Nodes[1].Refuse(fakenode.ErrRefused)
			time.AfterFunc(5*s, func() { w.Nodes[1].Refuse(nil) })
		}, pauseLength, pauseLength + s/10, ""},
	} {
		for verb, call := range shortCalls {
			t.Run(name+", "+verb, func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					w.Nodes[1].StartedAgo(0)
					w.Nodes[2].Stop()
					begin, l := time.Now(), w.Open(unlogged)
					time.AfterFunc(5*s, func() { c.news(w) })
					_, err := call.acquire(l, t.Context(), "orders", pauseTTL)
					if c.err == "" {
						require.NoError(t, err)
					} else {
						require.ErrorIs(t, err, redlock.ErrNoQuorum)
						require.ErrorContains(t, err, c.err)
					}
					require.WithinRange(t, time.Now(), begin.Add(c.from), begin.Add(c.to))
					require.Zero(t, l.Stats().Waiting)
				})
			})
		}
	}
}

func TestOnlyAThousandCallsWaitForYoungNodes(t *testing.T) {
	try, acquire := (*redlock.Locker).TryAcquire, (*redlock.Locker).Acquire
	runYoung(t, 1, func(t *testing.T, w *world.World) {
		w.Nodes[0].StartedAgo(18 * time.Second) // leaves about 3 s
		l := w.Open(unlogged)
		first, leave := context.WithCancel(t.Context())
		defer leave()
		left := startCall(first, try, l, "first")
		var calls []chan error
		for i := range mostPausing - 1 {
			calls = append(calls, startCall(t.Context(), []acquiringCall{try, acquire}[i%2], l, strconv.Itoa(i)))
		}
		time.Sleep(100 * time.Millisecond)
		require.Equal(t, mostPausing, l.Stats().Waiting)

		for verb, call := range shortCalls {
			for _, key := range []string{"free", "1"} { // an Acquire is waiting for "1"
				begin := time.Now()
				_, err := call.acquire(l, t.Context(), key, pauseTTL)
				require.ErrorIs(t, err, redlock.ErrNoQuorum, verb)
				requireTook(t, 0, begin)
			}
		}
		require.Equal(t, mostPausing, l.Stats().Waiting)

		leave()
		require.ErrorIs(t, <-left, context.Canceled)
		calls = append(calls, startCall(t.Context(), try, l, "successor"))
		time.Sleep(100 * time.Millisecond)
		calls = append(calls, startCall(t.Context(), acquire, l, "patient", redlock.Wait(time.Minute)))
		for _, call := range calls {
			require.NoError(t, <-call)
		}
		require.Zero(t, l.Stats().Waiting)
	})
}

func TestBeyondTwoThousandWaitingCallsOnlyThoseWithoutALimitWait(t *testing.T) {
	runYoung(t, 1, func(t *testing.T, w *world.World) {
		w.Nodes[0].StartedAgo(pauseTTL) // leaves about a second
		l, acquire := w.Open(unlogged), (*redlock.Locker).Acquire
		var calls []chan error
		for i := range 2 * mostPausing {
			calls = append(calls, startCall(t.Context(), acquire, l, strconv.Itoa(i), redlock.Wait(time.Minute)))
		}
		time.Sleep(100 * time.Millisecond)
		require.ErrorIs(t, <-startCall(t.Context(), acquire, l, "patient", redlock.Wait(time.Minute)), redlock.ErrNoQuorum)
		for _, call := range append(calls, startCall(t.Context(), acquire, l, "standby", redlock.WaitForever())) {
			require.NoError(t, <-call)
		}
	})
}

func TestAScheduledJobRetriesThroughAPauseWithinAQuarterOfItsHold(t *testing.T) {
	for minHold, runs := range map[time.Duration]bool{90 * time.Second: true, 80 * time.Second: false} {
		runYoung(t, 1, func(t *testing.T, w *world.World) {
			begin, l := time.Now(), w.Open(unlogged)
			job := startCall(t.Context(), (*redlock.Locker).TryAcquire, l, "job", redlock.Scheduled(minHold, 0))
			time.Sleep(5 * time.Second)
			require.Zero(t, l.Stats().Waiting)
			require.Greater(t, l.Stats().Attempts, uint64(10))
			if !runs {
				require.ErrorContains(t, <-job, "only within a quarter of its hold")
				require.LessOrEqual(t, time.Since(begin), minHold/4+time.Second/10)
				return
			}
			require.NoError(t, <-job)
			require.WithinRange(t, time.Now(), begin.Add(pauseLength), begin.Add(pauseLength+time.Second/2))
		})
	}
}

func TestAScheduledJobFindsTheHoldOnAnOldNodeWithoutWaitingForTheYoung(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		job := redlock.Scheduled(time.Hour, 0)
		require.NoError(t, w.Hold(openForgetful(w), "job", pauseTTL, job).Release(t.Context()))
		time.Sleep(time.Second)
		onFirst(2, (*world.Node).RestartEmpty)(w)
		l, begin := w.Open(unlogged), time.Now()
		_, err := l.TryAcquire(t.Context(), "job", pauseTTL, job)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Less(t, time.Since(begin), time.Second)
	})
}
