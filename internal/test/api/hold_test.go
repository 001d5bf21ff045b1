package api

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
)

// Each machine's process exits after its call, so the nodes alone remember the job.
func TestThirtyNightsHaveThirtyRuns(t *testing.T) {
	const day = 24 * time.Hour
	holds := []time.Duration{day - 5*time.Minute, 5 * time.Minute, time.Hour, 12 * time.Hour}
	for _, hold := range holds[:long.Size(1, len(holds))] {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			random := rand.New(rand.NewPCG(1, uint64(hold)))
			upTo := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }
			w.Each((*world.Node).RestartEmpty)
			var runs atomic.Int32
			machine := func(late time.Duration) {
				time.Sleep(late)
				l := w.OpenNow(unlogged)
				err := l.TryDo(t.Context(), "report", 20*time.Second, func(context.Context, *redlock.Lock) error {
					runs.Add(1)
					time.Sleep(time.Second)
					return nil
				}, redlock.MinHold(hold))
				assert.True(t, err == nil || errors.Is(err, redlock.ErrHeld), "%v", err)
				assert.NoError(t, l.Close())
			}
			for night := range 30 {
				restart, spread := upTo(day-time.Minute), time.Minute
				if night%2 == 1 { // among the starts
					restart = upTo(time.Minute)
				}
				if night%5 == 0 { // the machines split the votes
					spread = time.Microsecond
				}
				time.AfterFunc(restart, w.Nodes[random.IntN(3)].RestartEmpty)
				var machines sync.WaitGroup
				for range 5 {
					late := upTo(spread)
					machines.Go(func() { machine(late) })
				}
				time.Sleep(day)
				machines.Wait()
				require.EqualValues(t, night+1, runs.Load(), "with a hold of %v", hold)
			}
		})
	}
}

func TestTheHoldReachesEveryNodeAndEndsOnTime(t *testing.T) {
	const hold = time.Minute
	type fault struct{ begin, end func(*world.Node) }
	for name, fault := range map[string]fault{
		"silent":      {(*world.Node).Hang, (*world.Node).Resume},
		"unreachable": {func(f *world.Node) { f.Refuse(errors.New("no route")) }, func(f *world.Node) { f.Refuse(nil) }},
		"busy": {func(f *world.Node) {
			f.Fail(func(string) string { return "BUSY" })
		}, func(f *world.Node) { f.Fail(nil) }},
	} {
		for _, ttl := range []time.Duration{3 * time.Second, time.Hour} {
			for _, faulty := range []int{1, 3} {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					w.Nodes[2].Store("job", "a rival's attempt", 7*time.Second)
					l := w.Open()
					begin := time.Now()
					k := w.Hold(l, "job", ttl, redlock.MinHold(hold))
					for _, f := range w.Nodes[:faulty] {
						fault.begin(f)
					}
					time.Sleep(time.Second)
					require.ErrorIs(t, k.Release(t.Context()), redlock.ErrNoQuorum, name)
					time.Sleep(4 * time.Second)
					w.Each(fault.end)
					time.Sleep(3 * time.Second)
					require.Equal(t, 3, w.Count("job", released(k)), name)
					for i, f := range w.Nodes {
						require.InDelta(t, hold, time.Since(begin)+f.TTL("job"), float64(2*time.Millisecond), name)
						require.Zero(t, l.Stats().Nodes[i].Debts, name)
					}
				})
			}
		}
	}
}

func TestCloseSendsTheHoldToANodeThatDidNotVote(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].Store("job", "a rival's attempt", time.Second)
		l := w.Open()
		k := w.Hold(l, "job", time.Minute, redlock.MinHold(time.Hour))
		require.NoError(t, k.Release(t.Context()))
		time.AfterFunc(50*time.Millisecond, func() { w.Nodes[0].Server().Del("job") })
		require.NoError(t, l.Close())
		require.Equal(t, 3, w.Count("job", released(k)))
	})
}

func TestAHoldThatWasDeletedThroughItsLockerIsNoLongerOwed(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].Store("job", "a rival's attempt", time.Second)
		l := w.Open()
		k := w.Hold(l, "job", time.Minute, redlock.MinHold(time.Hour))
		require.NoError(t, k.Release(t.Context()))
		hold, err := l.Resume(t.Context(), "job", released(k), time.Minute, redlock.KeepToken())
		require.NoError(t, err)
		require.NoError(t, hold.Release(t.Context()))
		time.Sleep(2 * time.Second)
		w.RequireNoKey("job")
	})
}

func TestAHoldThatEndsDuringTheReleaseHidesNoLoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "job", time.Minute, redlock.MinHold(20*time.Millisecond))
		time.Sleep(10 * time.Millisecond)
		w.Each(func(f *world.Node) { f.Server().FlushAll(); f.Delay(30 * time.Millisecond) })
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
	})
}

func TestAHoldThatExpiresBetweenTheRoundsOfItsReleaseIsNoLoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].Store("job", "a rival's attempt", time.Minute)
		k := w.Hold(w.Open(), "job", time.Minute, redlock.MinHold(10*time.Millisecond))
		w.Nodes[2].Delay(10 * time.Millisecond)
		w.Nodes[2].Answer(func(_ *server.Peer, command string) bool {
			if strings.Contains(command, " reset ") {
				time.AfterFunc(time.Millisecond, w.Nodes[2].Cut)
			}
			return false
		})
		require.NotErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
	})
}

func TestARenewalWithoutAnAnswerDoesNotEndMinHold(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "stock", time.Minute, redlock.MinHold(time.Minute))
		time.Sleep(time.Millisecond)
		w.Nodes[2].Hang()
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Second)
		w.Nodes[2].Resume()
		time.Sleep(10 * time.Second)
		require.Equal(t, 3, w.Count("stock", released(k))+w.Count("stock", k.Token()))
	})
}

func TestARenewalThatArrivesAfterTheReleaseDoesNotEndMinHold(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "nightly", 10*time.Second, redlock.MinHold(time.Hour))
		time.Sleep(time.Second)
		for _, f := range w.Nodes[:2] {
			f.Up.Delay(2 * time.Second)
		}
		renewed := world.Go(func() error { return k.Renew(t.Context(), 10*time.Second) })
		time.Sleep(10 * time.Millisecond)
		for _, f := range w.Nodes[:2] {
			f.Up.Delay(0)
		}
		<-renewed //nolint:errcheck // only the end of the call matters
		time.Sleep(100 * time.Millisecond)
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(20 * time.Second)
		require.Equal(t, 3, w.Count("nightly", released(k)))
	})
}

// One node missed the job, and another one forgot it.
func TestMinHoldOutlivesARestart(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		const ttl, hold = 20 * time.Second, 5 * time.Minute
		a, b := openForgetful(w), w.Open()
		w.Nodes[2].Stop()
		begin := time.Now()
		require.NoError(t, a.Do(t.Context(), "nightly", ttl, func(context.Context, *redlock.Lock) error {
			return nil
		}, redlock.MinHold(hold)))
		w.Nodes[2].Start()
		w.Nodes[0].Stop()
		w.Nodes[0].StartEmpty()
		for time.Since(begin) < hold {
			_, err := b.TryAcquire(t.Context(), "nightly", ttl, redlock.MinHold(hold))
			require.Error(t, err, "the job runs again after %v", time.Since(begin))
			time.Sleep(time.Second)
		}
	})
}

func TestAShortJobKeepsItsKeyForMinHold(t *testing.T) {
	const hold, grain = 10 * time.Second, 2 * time.Millisecond // a round trip, and rounding
	for _, ttl := range []time.Duration{time.Second, 20 * time.Second} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			a, b := w.Open(), w.Open()
			begin := time.Now()
			k := w.Hold(a, "nightly", ttl, redlock.MinHold(hold))
			time.Sleep(100 * time.Millisecond)
			require.NoError(t, k.Release(t.Context()))
			require.InDelta(t, hold, time.Since(begin)+w.Nodes[0].TTL("nightly"), float64(grain))
			require.ErrorIs(t, k.Err(), redlock.ErrReleased)
			require.ErrorIs(t, k.Release(t.Context()), redlock.ErrReleased)
			for _, l := range []*redlock.Locker{a, b} {
				_, err := l.TryAcquire(t.Context(), "nightly", ttl)
				require.ErrorIs(t, err, redlock.ErrHeld)
			}
			next, err := b.Acquire(t.Context(), "nightly", ttl, redlock.Wait(time.Minute))
			require.NoError(t, err)
			require.GreaterOrEqual(t, time.Since(begin), hold)
			require.Less(t, time.Since(begin), hold+grain+500*time.Millisecond, "a back-off step later at most")
			require.NoError(t, next.Release(t.Context()))
			requireNoProbeKey(w)
		})
	}
}

func TestAJobThatIsLongerThanMinHoldFreesItsKeyAtOnce(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "nightly", time.Second, redlock.MinHold(3*time.Second), redlock.AutoRenew())
		time.Sleep(3 * time.Second)
		require.NoError(t, k.Release(t.Context()))
		w.Hold(l, "nightly", time.Second)
	})
}

// Nodes that are not reached keep the key for the ttl alone: those that are reached are a quorum.
func TestMinHoldEndsWithTheLoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 10*time.Second, redlock.MinHold(time.Hour))
		<-k.Done() // the nodes keep the key for a moment more
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrReleased)
		time.Sleep(time.Second)
		w.RequireNoKey("orders")
	})
}

func TestANodeThatWasDownAtTheReleaseKeepsTheKeyForMinHoldOnly(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "nightly", time.Hour, redlock.MinHold(10*time.Second))
		time.Sleep(time.Second)
		w.Nodes[2].Stop()
		require.NoError(t, k.Release(t.Context()))
		w.Nodes[2].Start()
		time.Sleep(8 * time.Second)
		require.Equal(t, 3, w.Count("nightly", released(k)))
		time.Sleep(4 * time.Second)
		w.RequireNoKey("nightly")
	})
}

// It refuses the release, and keeps the other key.
func TestANodeThatLostOneOfItsKeysKeepsTheOthersForMinHoldOnly(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.HoldAll(w.Open(), []string{"a", "b"}, time.Hour, redlock.MinHold(10*time.Second))
		time.Sleep(time.Second)
		w.Nodes[2].Server().Del("a")
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(15 * time.Second)
		w.RequireNoKey("b")
	})
}

// The SET is cut off on its way to a node, and arrives when the lock is long over.
func TestALateAcquireOfALockWithMinHoldIsTakenBack(t *testing.T) {
	for _, opts := range [][]redlock.AcquireOption{nil, {redlock.MinHold(2 * time.Second)}} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			w.Nodes[2].Hang()
			k := w.Hold(l, "orders", 10*time.Second, opts...)
			time.Sleep(time.Millisecond)
			w.Nodes[2].Cut()
			time.Sleep(10 * time.Millisecond)
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(20 * time.Second)
			w.Nodes[2].Resume()
			w.Nodes[2].Store("orders", k.Token(), 10*time.Second)
			time.Sleep(5 * time.Second)
			w.RequireNoKey("orders")
		})
	}
}

func TestMinHoldNeedsAQuorumOnly(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := w.Open(), w.Open()
		k := w.Hold(a, "nightly", time.Second, redlock.MinHold(10*time.Second))
		w.Nodes[2].Hang()
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(2 * time.Second)
		w.Nodes[2].Resume()
		for end := time.Now().Add(7 * time.Second); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
			_, err := b.TryAcquire(t.Context(), "nightly", time.Second)
			require.ErrorIs(t, err, redlock.ErrNotAcquired)
		}
		time.Sleep(2 * time.Second)
		w.Hold(b, "nightly", time.Second)
	})
}

func TestMinHoldOfSeveralKeysAndOfDo(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := w.Open(), w.Open()
		k := w.HoldAll(a, []string{"x", "y"}, time.Second, redlock.MinHold(5*time.Second))
		require.NoError(t, k.Release(t.Context()))
		require.NoError(t, a.Do(t.Context(), "z", time.Second, func(context.Context, *redlock.Lock) error {
			return nil
		}, redlock.MinHold(5*time.Second)))
		time.Sleep(4900 * time.Millisecond)
		for _, key := range []string{"x", "y", "z"} {
			_, err := b.TryAcquire(t.Context(), key, time.Second)
			require.ErrorIs(t, err, redlock.ErrHeld)
		}
		time.Sleep(200 * time.Millisecond)
		for _, key := range []string{"x", "y", "z"} {
			w.Hold(b, key, time.Second)
		}
	})
}

// The rest is given to keys that still hold the token, to no others.
func TestMinHoldTakesNoKeyFromOthers(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := w.Open(), w.Open()
		k := w.Hold(a, "nightly", time.Second, redlock.MinHold(10*time.Second))
		time.Sleep(1500 * time.Millisecond)
		other := w.Hold(b, "nightly", 5*time.Second)
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		require.NoError(t, other.Release(t.Context()))
		requireNoProbeKey(w)
	})
}

func TestCallersOfThisLockerWaitForTheEndOfMinHoldToo(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		begin := time.Now()
		k := w.Hold(l, "nightly", time.Second, redlock.MinHold(3*time.Second))
		next := world.Go(func() error {
			_, err := l.Acquire(t.Context(), "nightly", time.Second, redlock.Wait(time.Minute))
			return err
		})
		time.Sleep(100 * time.Millisecond)
		require.NoError(t, k.Release(t.Context()))
		require.NoError(t, <-next)
		require.GreaterOrEqual(t, time.Since(begin), 3*time.Second)
		require.Less(t, time.Since(begin), 3700*time.Millisecond)
	})
}

func TestMinHoldIsBounded(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := openSilent(w, redlock.WithMaxTTL(time.Minute))
		for _, d := range []time.Duration{0, -time.Second, time.Minute + 1} {
			_, err := l.TryAcquire(t.Context(), "nightly", time.Second, redlock.MinHold(d))
			requireNames(t, err, "MinHold", "1ms … 1m0s")
		}
	})
}

func TestANodeThatLoadsItsDataAtTheEndOfMinHoldGetsTheReleaseLater(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "nightly", time.Hour, redlock.MinHold(10*time.Second))
		time.Sleep(time.Second)
		w.Nodes[2].Stop()
		require.NoError(t, k.Release(t.Context()))
		w.Nodes[2].Fail(func(string) string { return "LOADING Redis is loading the dataset in memory" })
		w.Nodes[2].Start()
		time.Sleep(15 * time.Second)
		w.Nodes[2].Fail(nil)
		time.Sleep(time.Minute)
		w.RequireNoKey("nightly")
	})
}

func TestRepeatedReleaseWithinMinHoldNeedsAQuorumThatKeepsTheKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[2].Store("nightly", "other", time.Minute)
		k := w.Hold(w.Open(), "nightly", time.Second, redlock.MinHold(time.Minute))
		time.Sleep(10 * time.Millisecond)
		w.Nodes[0].Deafen()
		time.AfterFunc(5*time.Millisecond, w.Nodes[0].Stop)
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrNoQuorum)
	})
}

func TestAHoldIsStillRestoredAfterASecondRelease(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "job", time.Minute, redlock.MinHold(time.Hour))
		require.NoError(t, k.Release(t.Context()))
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrReleased)
		w.Nodes[0].RestartEmpty()
		time.Sleep(time.Second)
		require.Equal(t, released(k), w.Nodes[0].Value("job"))
	})
}

// Close begins while the restore is on its way, and that restore finds the token of a rival's attempt.
func TestCloseSendsTheHoldToANodeThatHasForgottenIt(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "job", time.Minute, redlock.MinHold(time.Hour))
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Second)
		w.Nodes[0].Delay(20 * time.Millisecond)
		w.Nodes[0].RestartEmpty()
		w.Nodes[0].Store("job", "a rival's attempt", time.Minute)
		w.Nodes[0].Record()
		for begin := time.Now(); len(w.Nodes[0].Commands(released(k))) == 0; {
			require.Less(t, time.Since(begin), time.Second, "the restore is not sent")
			time.Sleep(time.Millisecond)
		}
		time.AfterFunc(50*time.Millisecond, func() { w.Nodes[0].Server().Del("job") })
		require.NoError(t, l.Close())
		require.Equal(t, 3, w.Count("job", released(k)))
	})
}

// A hold counts its time from its arrival. The first copy is given up and its repeat is confirmed, and then the first arrives.
func TestAHoldThatArrivesLateEndsWithMinHold(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		k, n := w.Hold(w.Open(), "job", time.Minute, redlock.MinHold(10*time.Second)), w.Nodes[0]
		n.Up.Delay(5 * time.Second)
		time.AfterFunc(time.Millisecond, func() { n.Up.Delay(0) })
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(11 * time.Second)
		w.RequireNoKey("job")
	})
}

// The node has confirmed the hold and restarts. The restore is sent with 20 ms left, and runs when MinHold is over.
func TestAHoldWhoseRestoreIsUnderWayAtTheEndOfMinHoldIsDeleted(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l, n := w.Open(), w.Nodes[0]
		k := w.Hold(l, "job", time.Minute, redlock.MinHold(time.Second))
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(980 * time.Millisecond)
		beforeEachSET(n, func() { time.Sleep(30 * time.Millisecond) })
		n.RestartEmpty()
		time.Sleep(40 * time.Millisecond)
		w.RequireNoKey("job")
	})
}

// Node 2 stores the hold, and is cut off for longer than the TTL before the other nodes report the next holder's token.
func TestTheHoldOfALostLockIsDeletedOnANodeThatComesBackAfterTheTTL(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "job", time.Second, redlock.MinHold(time.Hour))
		time.Sleep(time.Millisecond)
		for _, n := range w.Nodes[:2] {
			n.Store("job", "next", time.Second)
			n.Delay(20 * time.Millisecond)
		}
		time.AfterFunc(10*time.Millisecond, func() { w.Nodes[2].Refuse(errors.New("no route")) })
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		time.Sleep(5 * time.Second)
		w.Nodes[2].Refuse(nil)
		time.Sleep(5 * time.Second)
		w.RequireNoKey("job")
	})
}
