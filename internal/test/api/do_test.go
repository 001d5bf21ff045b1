package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
)

// requireClasses checks that err matches these classes and no others.
func requireClasses(t *testing.T, err error, want ...error) {
	t.Helper()
	require.Error(t, err)
	var got []error
	for _, class := range allClasses {
		if errors.Is(err, class) {
			got = append(got, class)
		}
	}
	require.ElementsMatch(t, want, got, "%v", err)
}

func hangQuorum(w *world.World) {
	for _, n := range w.Nodes[:len(w.Nodes)/2+1] {
		n.Hang()
	}
}

// errorsOfWork returns errors that work under k can meet. It leaves a quorum hanging, and k held.
func errorsOfWork(w *world.World, l *redlock.Locker, k *redlock.Lock) map[string]error {
	ctx, errs := w.T.Context(), map[string]error{"nil": nil, "own": io.EOF}
	other := w.Hold(l, "other", time.Minute)
	_, errs["held"] = l.TryAcquire(ctx, "other", time.Minute)
	hangQuorum(w)
	_, errs["no quorum"] = l.TryAcquire(ctx, "third", time.Minute)
	errs["renew"] = fmt.Errorf("step 2: %w", k.Renew(ctx, 10*time.Second))
	errs["release"] = other.Release(ctx)
	errs["released"] = other.Err()
	errs["another loss"] = errors.Join(errs["held"], redlock.ErrLost)
	return errs
}

func TestALossIsTheOnlyClassWhateverTheWorkReturns(t *testing.T) {
	long.Test(t)
	for _, name := range []string{"nil", "own", "held", "no quorum", "renew", "release", "released", "ctx", "cause", "both"} {
		for _, try := range []bool{false, true} {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				do := l.Do
				if try {
					do = l.TryDo
				}
				var errs map[string]error
				err := do(t.Context(), "job", 10*time.Second, func(ctx context.Context, k *redlock.Lock) error {
					errs = errorsOfWork(w, l, k)
					<-ctx.Done()
					errs["ctx"], errs["cause"], errs["both"] = ctx.Err(), context.Cause(ctx), errors.Join(k.Err(), errs["held"])
					return errs[name]
				})
				requireClasses(t, err, redlock.ErrLost)
				require.ErrorAs(t, err, new(*redlock.QuorumError))
				if name != "nil" {
					require.ErrorIs(t, err, errs[name])
					require.ErrorContains(t, err, errs[name].Error())
				}
			})
		}
	}
}

func TestTheClassesOfWorkThatFailsUnderAHeldLock(t *testing.T) {
	for name, want := range map[string]struct{ do, try []error }{
		"own": {}, "renew": {}, "release": {},
		"held":         {do: []error{redlock.ErrNotAcquired, redlock.ErrHeld}},
		"no quorum":    {do: []error{redlock.ErrNotAcquired, redlock.ErrNoQuorum}},
		"another loss": {do: []error{redlock.ErrLost}, try: []error{redlock.ErrLost}},
	} {
		for _, try := range []bool{false, true} {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				do, classes := l.Do, want.do
				if try {
					do, classes = l.TryDo, want.try
				}
				var result error
				err := do(t.Context(), "job", 10*time.Second, func(_ context.Context, k *redlock.Lock) error {
					result = errorsOfWork(w, l, k)[name]
					return result
				})
				requireClasses(t, err, classes...)
				require.ErrorIs(t, err, result)
				if name == "own" {
					require.Same(t, result, err)
				} else {
					require.ErrorAs(t, err, new(*redlock.QuorumError))
				}
			})
		}
	}
}

func TestALockLostInAnOutageReportsOnlyTheLoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "job", 10*time.Second)
		life, stop := k.Context(t.Context())
		defer stop()
		time.Sleep(k.Validity() - 50*time.Millisecond)
		hangQuorum(w)
		hasty, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		requireClasses(t, k.Renew(hasty, 10*time.Second), redlock.ErrNoQuorum)
		cutOff := k.Renew(t.Context(), 10*time.Second)
		<-life.Done()
		for _, err := range []error{cutOff, k.Err(), context.Cause(life), k.Renew(t.Context(), time.Second), k.Release(t.Context())} {
			requireClasses(t, err, redlock.ErrLost)
			require.ErrorAs(t, err, new(*redlock.QuorumError))
			require.NotErrorIs(t, err, context.DeadlineExceeded, "the ctx of an earlier call")
		}
	})
}

func TestTryDoRunsOnceAndSkipsWithoutWaiting(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, other := w.Open(), w.Open()
		never := func(context.Context, *redlock.Lock) error { panic("runs") }
		runs := 0
		require.NoError(t, l.TryDo(t.Context(), "job", time.Second, func(ctx context.Context, _ *redlock.Lock) error {
			runs++
			time.Sleep(5 * time.Second)
			begin := time.Now()
			requireClasses(t, l.TryDo(ctx, "job", time.Second, never), redlock.ErrNotAcquired, redlock.ErrHeld)
			requireClasses(t, other.TryDo(ctx, "job", time.Second, never), redlock.ErrNotAcquired, redlock.ErrHeld)
			require.Less(t, time.Since(begin), 10*time.Millisecond)
			return nil
		}))
		require.Equal(t, 1, runs)
		w.RequireNoKey("job")
		require.ErrorContains(t, l.TryDo(t.Context(), "job", time.Second, never, redlock.WaitForever()), "TryDo")
		require.ErrorContains(t, l.TryDo(t.Context(), "job", time.Second, never, nil), "opts[0]")
		hangQuorum(w)
		requireClasses(t, l.TryDo(t.Context(), "job", time.Second, never), redlock.ErrNotAcquired, redlock.ErrNoQuorum)
	})
}

// recipe is Do, TryDo or Lead.
type recipe func(
	*redlock.Locker, context.Context, string, time.Duration, func(context.Context, *redlock.Lock) error,
	...redlock.AcquireOption,
) error

// forEachRecipe runs test on three nodes, for each call that takes a function, without and with MinHold.
func forEachRecipe(t *testing.T, test func(t *testing.T, w *world.World, call recipe, opts ...redlock.AcquireOption)) {
	for name, call := range map[string]recipe{
		"Do": (*redlock.Locker).Do, "TryDo": (*redlock.Locker).TryDo, "Lead": (*redlock.Locker).Lead,
	} {
		for with, opts := range map[string][]redlock.AcquireOption{"": nil, " with MinHold": {redlock.MinHold(time.Hour)}} {
			t.Run(name+with, func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) { test(t, w, call, opts...) })
			})
		}
	}
}

func TestALossThatTheReleaseFindsIsTheResult(t *testing.T) {
	forEachRecipe(t, func(t *testing.T, w *world.World, call recipe, opts ...redlock.AcquireOption) {
		for _, releasesItself := range []bool{false, true} {
			l := w.Open()
			err := call(l, t.Context(), "job", time.Minute, func(ctx context.Context, k *redlock.Lock) error {
				time.Sleep(time.Second)
				w.Nodes[1].Server().FlushAll()
				w.Nodes[2].Server().FlushAll()
				if releasesItself {
					_ = k.Release(ctx)
				}
				return io.EOF
			}, opts...)
			requireClasses(t, err, redlock.ErrLost)
			require.ErrorIs(t, err, io.EOF)
			require.EqualValues(t, 1, l.Stats().Lost)
			time.Sleep(time.Second)
			w.RequireNoKey("job")
		}
	})
}

func TestAKeyThatExpiresAfterTheWorkIsNoLoss(t *testing.T) {
	forEachRecipe(t, func(t *testing.T, w *world.World, call recipe, opts ...redlock.AcquireOption) {
		l := w.Open()
		require.NoError(t, call(l, t.Context(), "job", time.Second, func(_ context.Context, k *redlock.Lock) error {
			w.Each(func(f *world.Node) { f.Fail(func(string) string { return "BUSY" }) })
			time.Sleep(k.Validity() - time.Millisecond)
			w.Each(func(f *world.Node) { f.Up.Hold() })
			time.AfterFunc(40*time.Millisecond, func() { w.Each(func(f *world.Node) { f.Fail(nil); f.Resume() }) })
			return nil
		}, opts...))
		require.Zero(t, l.Stats().Lost)
	})
}

func TestAKeyThatTheFirstCopyOfTheReleaseRemovedIsNoLoss(t *testing.T) {
	forEachRecipe(t, func(t *testing.T, w *world.World, call recipe, opts ...redlock.AcquireOption) {
		l := w.Open()
		require.NoError(t, call(l, t.Context(), "job", time.Minute, func(context.Context, *redlock.Lock) error {
			w.Each((*world.Node).Mute)
			time.AfterFunc(10*time.Millisecond, func() { w.Each(func(f *world.Node) { f.Cut(); f.Resume() }) })
			return nil
		}, opts...))
		require.Zero(t, l.Stats().Lost)
	})
}

func TestWorkOfALockThatEndedBeforeItBeganHasAnEndedContext(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var l *redlock.Locker
		l = w.Open(redlock.WithTrace(&redlock.Trace{AttemptDone: func(context.Context, redlock.AttemptInfo) {
			go func() { _ = l.Close() }()
			time.Sleep(time.Millisecond)
		}}))
		err := l.Do(t.Context(), "orders", time.Minute, func(ctx context.Context, _ *redlock.Lock) error {
			require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
			return nil
		})
		require.ErrorIs(t, err, redlock.ErrLost)
	})
}

func TestDoRunsUnderTheLockAndReleases(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		err := l.Do(t.Context(), "orders", time.Second, func(ctx context.Context, k *redlock.Lock) error {
			time.Sleep(5 * time.Second) // renewed meanwhile
			require.NoError(t, ctx.Err())
			require.Equal(t, 3, w.Count("orders", k.Token()))
			return nil
		})
		require.NoError(t, err)
		time.Sleep(time.Millisecond)
		w.RequireNoKey("orders")
	})
}

func TestDoReturnsTheErrorOfItsFunctionEvenAfterALoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		business := errors.New("out of stock")
		err := l.Do(t.Context(), "orders", time.Second, func(context.Context, *redlock.Lock) error { return business })
		require.Equal(t, business, err)

		err = l.Do(t.Context(), "orders", time.Second, func(ctx context.Context, k *redlock.Lock) error {
			w.Each((*world.Node).Hang)
			<-ctx.Done()
			require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
			return business
		})
		require.ErrorIs(t, err, business)
		require.ErrorIs(t, err, redlock.ErrLost)
		require.Regexp(t, "^redlock: .*lock lost.*; the function returned: out of stock$", err.Error())
	})
}

func TestDoTellsOfALossThatItsFunctionDidNotNotice(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		err := w.Open().Do(t.Context(), "orders", time.Second, func(ctx context.Context, k *redlock.Lock) error {
			w.Each((*world.Node).Hang)
			time.Sleep(2 * time.Second)
			return nil
		})
		require.ErrorIs(t, err, redlock.ErrLost)
	})
}

func TestDoTellsOfALossAlsoIfItsFunctionReleases(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		err := w.Open().Do(t.Context(), "orders", time.Second, func(ctx context.Context, k *redlock.Lock) error {
			defer func() { _ = k.Release(ctx) }()
			w.Each((*world.Node).Hang)
			time.Sleep(2 * time.Second)
			w.Each((*world.Node).Resume)
			return nil
		})
		require.ErrorIs(t, err, redlock.ErrLost)
	})
}

func TestDoWithoutTheLockDoesNotRunItsFunction(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "orders", 10*time.Second)
		err := l.Do(t.Context(), "orders", time.Second, func(context.Context, *redlock.Lock) error { panic("ran") })
		require.ErrorIs(t, err, redlock.ErrHeld)
	})
}

func TestDoReleasesWhenItsFunctionPanicsOrReleasesItself(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		require.PanicsWithValue(t, "boom", func() {
			_ = l.Do(t.Context(), "orders", time.Second, func(context.Context, *redlock.Lock) error { panic("boom") })
		})
		time.Sleep(time.Millisecond)
		w.RequireNoKey("orders")
		err := l.Do(t.Context(), "orders", time.Second, func(ctx context.Context, k *redlock.Lock) error {
			return k.Release(ctx)
		})
		require.NoError(t, err)
	})
}

func TestDoTellsOfTheWorkWhateverTheReleaseMeets(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var release error
		l := w.Open(redlock.WithTrace(&redlock.Trace{Released: func(_ context.Context, info redlock.ReleaseInfo) {
			release = info.Err
		}}))
		for i, call := range []func(context.Context, string, time.Duration, func(context.Context, *redlock.Lock) error,
			...redlock.AcquireOption) error{
			l.Do, l.Lead,
		} {
			require.NoError(t, call(t.Context(), "orders", time.Minute, func(context.Context, *redlock.Lock) error {
				w.Each(func(f *world.Node) { f.Refuse(errors.New("unreachable")) })
				return nil
			}))
			require.ErrorIs(t, release, redlock.ErrNoQuorum)
			require.NotErrorIs(t, release, redlock.ErrNotAcquired)
			require.EqualValues(t, i+1, l.Stats().ReleaseFailed)
			w.Each(func(f *world.Node) { f.Refuse(nil) })
			time.Sleep(2 * time.Second)
			w.RequireNoKey("orders")

			requireClasses(t, call(t.Context(), "orders", time.Minute, func(context.Context, *redlock.Lock) error {
				w.Each(func(f *world.Node) { f.Server().Del("orders") })
				return nil
			}), redlock.ErrLost)
			require.ErrorIs(t, release, redlock.ErrLost)
		}
	})
}
