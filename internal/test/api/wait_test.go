package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestAcquireWaitsForTheHolder(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		time.AfterFunc(300*time.Millisecond, func() { _ = k.Release(context.Background()) })
		begin := time.Now()
		next, err := l.Acquire(t.Context(), "orders", 10*time.Second, redlock.Wait(5*time.Second))
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(begin), 300*time.Millisecond)
		require.Less(t, time.Since(begin), 900*time.Millisecond)
		require.NotEqual(t, k.Token(), next.Token())
	})
}

func TestAcquireWithoutDeadlineWaitsForTheWaitLimit(t *testing.T) {
	for limit, l := range map[time.Duration]func(w *world.World) *redlock.Locker{
		750 * time.Millisecond: func(w *world.World) *redlock.Locker { return w.Open() },
		2 * time.Second:        func(w *world.World) *redlock.Locker { return w.Open(redlock.WithWait(2 * time.Second)) },
	} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := l(w)
			w.Hold(l, "orders", time.Minute)
			begin := time.Now()
			_, err := l.Acquire(t.Context(), "orders", 10*time.Second)
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.NotErrorIs(t, err, context.DeadlineExceeded)
			waited := time.Since(begin)
			require.GreaterOrEqual(t, waited, limit)
			require.Less(t, waited, limit+world.HandoverTime, "the last attempt may be under way when the limit passes")
			var q *redlock.QuorumError
			require.ErrorAs(t, err, &q)
			require.Equal(t, waited, q.Elapsed)

			begin = time.Now()
			_, err = l.Acquire(t.Context(), "orders", 10*time.Second, redlock.Wait(3*time.Second))
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.InDelta(t, 3*time.Second, time.Since(begin), float64(world.HandoverTime), "Wait overrides the limit")
		})
	}
}

func TestAcquireWaitsUntilTheDeadlineOfItsContext(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "orders", time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		begin := time.Now()
		_, err := l.Acquire(ctx, "orders", 10*time.Second)
		require.Equal(t, 5*time.Second, time.Since(begin), "longer than the wait limit")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrHeld)

		ctx, cancel = context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		begin = time.Now()
		_, err = l.Acquire(ctx, "orders", 10*time.Second, redlock.Wait(time.Second))
		require.InDelta(t, time.Second, time.Since(begin), float64(world.HandoverTime),
			"an explicit Wait bounds the call beside a deadline")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestAcquireWithoutLimitWaitsAsLongAsItTakes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Minute)
		_, err := l.Acquire(t.Context(), "orders", time.Second, redlock.Wait(0))
		require.NoError(t, err)
		require.True(t, time.Now().After(k.Until()), "a crashed holder frees the key after its ttl")
		require.Less(t, time.Since(k.Until()), 55*time.Second) // the key outlasts the lock by 9 %
	})
}

func TestCancelEndsTheWaitingAtOnce(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "orders", time.Minute)
		for i := range 10 {
			ctx, cancel := context.WithCancel(t.Context())
			after := time.Duration(37*i) * time.Millisecond
			time.AfterFunc(after, cancel)
			begin := time.Now()
			_, err := l.Acquire(ctx, "orders", time.Second)
			require.Equal(t, after, time.Since(begin))
			require.ErrorIs(t, err, context.Canceled)
			require.ErrorIs(t, err, redlock.ErrNotAcquired)
			if after > time.Millisecond {
				require.ErrorIs(t, err, redlock.ErrHeld, "the last reason is told beside the ctx error")
			}
		}
	})
}

func TestAcquireOutwaitsAnOutage(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].Stop()
		w.Nodes[1].Stop()
		time.AfterFunc(2*time.Second, w.Nodes[0].StartEmpty)
		k, err := l.Acquire(t.Context(), "orders", 2*time.Second, redlock.Wait(10*time.Second))
		require.NoError(t, err)
		require.Equal(t, 2, k.Nodes())
	})
}

func TestContendersMakeProgressOneAtATime(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		var holders, grants atomic.Int32
		var wg sync.WaitGroup
		for i := range 10 {
			l := w.Open(redlock.WithOwner(fmt.Sprint("host:", i)))
			wg.Go(func() {
				for range 3 {
					k, err := l.Acquire(t.Context(), "orders", 10*time.Second, redlock.Wait(0))
					require.NoError(t, err)
					require.EqualValues(t, 1, holders.Add(1), "two holders")
					grants.Add(1)
					time.Sleep(3 * time.Millisecond)
					holders.Add(-1)
					require.NoError(t, k.Release(t.Context()))
				}
			})
		}
		wg.Wait()
		require.EqualValues(t, 30, grants.Load())
		time.Sleep(time.Second)
		w.RequireNoKey("orders")
	})
}

// Contenders that each win a few nodes could split the votes forever.
func TestFiftyContendersMakeProgress(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var lockers []*redlock.Locker
		for i := range 50 {
			lockers = append(lockers, w.Open(redlock.WithOwner(fmt.Sprint("host:", i))))
		}
		var holders, attempts atomic.Int32
		begin := time.Now()
		var wg sync.WaitGroup
		for _, l := range lockers {
			wg.Go(func() {
				k, err := l.Acquire(t.Context(), "orders", 10*time.Second, redlock.Wait(time.Minute))
				require.NoError(t, err)
				require.EqualValues(t, 1, holders.Add(1), "two holders")
				time.Sleep(time.Millisecond)
				holders.Add(-1)
				require.NoError(t, k.Release(t.Context()))
				s := l.Stats()
				attempts.Add(int32(s.Acquired + s.Held + s.NoQuorum))
			})
		}
		wg.Wait()
		took := time.Since(begin)
		t.Logf("50 grants in %v: %.0f a second, %.1f attempts for each", took, 50/took.Seconds(), float64(attempts.Load())/50)
		require.Less(t, took, 15*time.Second)
		require.Less(t, attempts.Load(), int32(2500))
		time.Sleep(time.Second)
		w.RequireNoKey("orders")
	})
}

func TestTwoLocksTakenInOppositeOrdersEndByTheWaitLimit(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		both := func(first, second string) func() error {
			l := w.Open()
			return func() error {
				k := w.Hold(l, first, time.Minute)
				defer func() { require.NoError(t, k.Release(t.Context())) }()
				time.Sleep(10 * time.Millisecond)
				_, err := l.Acquire(t.Context(), second, time.Minute)
				return err
			}
		}
		ab, ba := both("a", "b"), both("b", "a")
		begin := time.Now()
		one, other := world.Go(ab), world.Go(ba)
		err1, err2 := <-one, <-other
		require.ErrorIs(t, errors.Join(err1, err2), redlock.ErrHeld)
		require.Less(t, time.Since(begin), 1700*time.Millisecond)
	})
}

func TestAHundredWaitersNeitherSpinNorHang(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "orders", time.Minute)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for range 100 {
			wg.Go(func() {
				_, err := l.Acquire(ctx, "orders", time.Minute, redlock.Wait(0))
				require.ErrorIs(t, err, context.Canceled)
				require.ErrorIs(t, err, redlock.ErrHeld)
			})
		}
		time.Sleep(10 * time.Second)
		require.Equal(t, 100, l.Stats().Waiting)
		attempts := l.Stats().Attempts
		t.Logf("%d attempts in 10 s", attempts)
		require.Less(t, attempts, uint64(25), "one of them asks, the others queue behind it")
		require.Greater(t, attempts, uint64(8), "a wake-up may get lost")
		cancel()
		begin := time.Now()
		wg.Wait()
		require.Zero(t, time.Since(begin))
	})
}

func TestWaitForeverOutlastsTheDefaultLimit(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Hold(w.Open(), "job", time.Minute)
		idle := func(context.Context, *redlock.Lock) error { return nil }
		require.NoError(t, w.Open().Do(t.Context(), "job", time.Second, idle, redlock.WaitForever()))
	})
}

func TestOnWaitTellsAnOutageFromStandingBy(t *testing.T) {
	inCourt(t, func(ctx context.Context, w *world.World, c *court) {
		w.Hold(w.Open(), "leader", time.Hour)
		reasons := make(chan error, 1000)
		c.lead(ctx, w.Open(), 10*time.Second, redlock.OnWait(func(reason error) { reasons <- reason }))
		time.Sleep(25 * time.Second)
		require.Len(w.T, reasons, 1)
		requireClasses(w.T, <-reasons, redlock.ErrNotAcquired, redlock.ErrHeld)

		w.Each(func(f *world.Node) { f.Fail(func(string) string { return "NOAUTH Authentication required." }) })
		time.Sleep(25 * time.Second)
		require.Len(w.T, reasons, 3)
		for range 3 {
			reason := <-reasons
			requireClasses(w.T, reason, redlock.ErrNotAcquired, redlock.ErrNoQuorum)
			require.ErrorContains(w.T, reason, "NOAUTH")
		}

		w.Each(func(f *world.Node) { f.Fail(nil) })
		time.Sleep(3 * time.Second)
		require.Len(w.T, reasons, 1)
		require.ErrorIs(w.T, <-reasons, redlock.ErrHeld)

		hangQuorum(w) // the last node still says that the key is held
		time.Sleep(9 * time.Second)
		require.Len(w.T, reasons, 1)
		require.ErrorIs(w.T, <-reasons, redlock.ErrNoQuorum)
	})
}

func TestOnWaitHearsOfTheLocalQueueAndMayPanic(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithLogger(slog.New(slog.DiscardHandler)))
		var heard error
		option := redlock.OnWait(func(reason error) { heard = reason; panic("broken") })
		_, err := l.Acquire(t.Context(), "job", time.Second, option)
		require.NoError(t, err)
		require.NoError(t, heard, "a free key needs no waiting")
		k, err := l.Acquire(t.Context(), "job", time.Second, option, redlock.WaitForever())
		require.NoError(t, err)
		require.ErrorIs(t, heard, redlock.ErrHeld)

		_, err = l.Acquire(t.Context(), "other", time.Second, redlock.OnWait(nil))
		require.ErrorContains(t, err, "OnWait: nil")
		_, err = l.TryAcquire(t.Context(), "other", time.Second, option)
		require.ErrorContains(t, err, "OnWait")
		_, err = l.Resume(t.Context(), "job", k.Token(), time.Second, option)
		require.ErrorContains(t, err, "OnWait")
	})
}

func TestACallerBehindItsOwnLockerGetsAKeyThatWasDeleted(t *testing.T) {
	for name, c := range map[string]struct {
		keys    []string
		permits int
	}{"plain": {[]string{"b"}, 1}, "the second of two keys": {[]string{"a", "b"}, 1}, "permits": {[]string{"b"}, 3}} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				var locks []*redlock.Lock
				for range c.permits {
					k, err := l.AcquireAll(t.Context(), c.keys, time.Hour, redlock.Permits(c.permits))
					require.NoError(t, err)
					locks = append(locks, k)
				}
				time.Sleep(world.HandoverTime)
				w.Each(func(f *world.Node) { f.Server().Del(wire.PermitName("b", locks[0].Permit())) })
				next, err := l.Acquire(t.Context(), "b", time.Hour, redlock.Permits(c.permits))
				require.NoError(t, err)
				require.Equal(t, locks[0].Permit(), next.Permit())
				require.ErrorIs(t, locks[0].Err(), redlock.ErrLost, "the two do not overlap")
				for _, k := range locks[1:] {
					require.NoError(t, k.Err())
				}
			})
		})
	}
}

func TestACallerBehindItsOwnLockerLearnsOfAnOutage(t *testing.T) {
	for name, fail := range map[string]func(*world.Node){"stopped": (*world.Node).Stop, "hung": (*world.Node).Hang} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open(redlock.WithRestartGuard(redlock.GuardOff)) // which does not watch the nodes
				k, err := l.Acquire(t.Context(), "orders", time.Hour)
				require.NoError(t, err)
				reasons := make(chan error, 10)
				w.StartWaiting(l, "orders", redlock.OnWait(func(reason error) { reasons <- reason }))
				require.ErrorIs(t, <-reasons, redlock.ErrHeld)

				fail(w.Nodes[0])
				fail(w.Nodes[1])
				_, err = l.Acquire(t.Context(), "orders", time.Hour)
				requireClasses(t, err, redlock.ErrNotAcquired, redlock.ErrNoQuorum)
				time.Sleep(time.Second)
				require.Len(t, reasons, 1)
				require.ErrorIs(t, <-reasons, redlock.ErrNoQuorum)
				require.NoError(t, k.Err(), "an outage is not a loss")
			})
		})
	}
}
