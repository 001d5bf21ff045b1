package redlock

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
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

func (w *world) hangQuorum() {
	for _, n := range w.nodes[:len(w.nodes)/2+1] {
		n.Hang()
	}
}

// errorsOfWork returns errors that work under k can meet. It leaves a quorum hanging, and k held.
func errorsOfWork(w *world, l *Locker, k *Lock) map[string]error {
	ctx, errs := w.t.Context(), map[string]error{"nil": nil, "own": io.EOF}
	other := w.hold(l, "other", time.Minute)
	_, errs["held"] = l.TryAcquire(ctx, "other", time.Minute)
	w.hangQuorum()
	_, errs["no quorum"] = l.TryAcquire(ctx, "third", time.Minute)
	errs["renew"] = fmt.Errorf("step 2: %w", k.Renew(ctx, 10*time.Second))
	errs["release"] = other.Release(ctx)
	errs["released"] = other.Err()
	errs["another loss"] = errors.Join(errs["held"], ErrLost)
	return errs
}

func TestALossIsTheOnlyClassWhateverTheWorkReturns(t *testing.T) {
	for _, name := range []string{"nil", "own", "held", "no quorum", "renew", "release", "released", "ctx", "cause", "both"} {
		for _, try := range []bool{false, true} {
			inWorld(t, 3, func(t *testing.T, w *world) {
				l := w.open()
				do := l.Do
				if try {
					do = l.TryDo
				}
				var errs map[string]error
				err := do(t.Context(), "job", 10*time.Second, func(ctx context.Context, k *Lock) error {
					errs = errorsOfWork(w, l, k)
					<-ctx.Done()
					errs["ctx"], errs["cause"], errs["both"] = ctx.Err(), context.Cause(ctx), errors.Join(k.Err(), errs["held"])
					return errs[name]
				})
				requireClasses(t, err, ErrLost)
				require.ErrorAs(t, err, new(*QuorumError))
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
		"held":         {do: []error{ErrNotAcquired, ErrHeld}},
		"no quorum":    {do: []error{ErrNotAcquired, ErrNoQuorum}},
		"another loss": {do: []error{ErrLost}, try: []error{ErrLost}},
	} {
		for _, try := range []bool{false, true} {
			inWorld(t, 3, func(t *testing.T, w *world) {
				l := w.open()
				do, classes := l.Do, want.do
				if try {
					do, classes = l.TryDo, want.try
				}
				var result error
				err := do(t.Context(), "job", 10*time.Second, func(_ context.Context, k *Lock) error {
					result = errorsOfWork(w, l, k)[name]
					return result
				})
				requireClasses(t, err, classes...)
				require.ErrorIs(t, err, result)
				if name == "own" {
					require.Same(t, result, err)
				} else {
					require.ErrorAs(t, err, new(*QuorumError))
				}
			})
		}
	}
}

func TestALockLostInAnOutageReportsOnlyTheLoss(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "job", 10*time.Second)
		life, stop := k.Context(t.Context())
		defer stop()
		time.Sleep(k.Validity() - 50*time.Millisecond)
		w.hangQuorum()
		hasty, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		requireClasses(t, k.Renew(hasty, 10*time.Second), ErrNoQuorum)
		cutOff := k.Renew(t.Context(), 10*time.Second)
		<-life.Done()
		for _, err := range []error{cutOff, k.Err(), context.Cause(life), k.Renew(t.Context(), time.Second), k.Release(t.Context())} {
			requireClasses(t, err, ErrLost)
			require.ErrorAs(t, err, new(*QuorumError))
			require.NotErrorIs(t, err, context.DeadlineExceeded, "the ctx of an earlier call")
		}
	})
}

func TestTryDoRunsOnceAndSkipsWithoutWaiting(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l, other := w.open(), w.open()
		never := func(context.Context, *Lock) error { panic("runs") }
		runs := 0
		require.NoError(t, l.TryDo(t.Context(), "job", time.Second, func(ctx context.Context, _ *Lock) error {
			runs++
			time.Sleep(5 * time.Second)
			begin := time.Now()
			requireClasses(t, l.TryDo(ctx, "job", time.Second, never), ErrNotAcquired, ErrHeld)
			requireClasses(t, other.TryDo(ctx, "job", time.Second, never), ErrNotAcquired, ErrHeld)
			require.Less(t, time.Since(begin), 10*time.Millisecond)
			return nil
		}))
		require.Equal(t, 1, runs)
		w.keyless("job")
		require.ErrorContains(t, l.TryDo(t.Context(), "job", time.Second, never, WaitForever()), "TryDo")
		require.ErrorContains(t, l.TryDo(t.Context(), "job", time.Second, never, nil), "opts[0]")
		w.hangQuorum()
		requireClasses(t, l.TryDo(t.Context(), "job", time.Second, never), ErrNotAcquired, ErrNoQuorum)
	})
}

func TestWaitForeverOutlastsTheDefaultLimit(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		w.hold(w.open(), "job", time.Minute)
		idle := func(context.Context, *Lock) error { return nil }
		require.NoError(t, w.open().Do(t.Context(), "job", time.Second, idle, WaitForever()))
	})
}

// recipe is Do, TryDo or Lead.
type recipe func(*Locker, context.Context, string, time.Duration, func(context.Context, *Lock) error, ...AcquireOption) error

// forEachRecipe runs test on three nodes, for each call that takes a function, without and with MinHold.
func forEachRecipe(t *testing.T, test func(t *testing.T, w *world, call recipe, opts ...AcquireOption)) {
	for name, call := range map[string]recipe{"Do": (*Locker).Do, "TryDo": (*Locker).TryDo, "Lead": (*Locker).Lead} {
		for with, opts := range map[string][]AcquireOption{"": nil, " with MinHold": {MinHold(time.Hour)}} {
			t.Run(name+with, func(t *testing.T) {
				inWorld(t, 3, func(t *testing.T, w *world) { test(t, w, call, opts...) })
			})
		}
	}
}

func TestALossThatTheReleaseFindsIsTheResult(t *testing.T) {
	forEachRecipe(t, func(t *testing.T, w *world, call recipe, opts ...AcquireOption) {
		for _, releasesItself := range []bool{false, true} {
			l := w.open()
			err := call(l, t.Context(), "job", time.Minute, func(ctx context.Context, k *Lock) error {
				time.Sleep(time.Second)
				w.nodes[1].Server().FlushAll()
				w.nodes[2].Server().FlushAll()
				if releasesItself {
					_ = k.Release(ctx)
				}
				return io.EOF
			}, opts...)
			requireClasses(t, err, ErrLost)
			require.ErrorIs(t, err, io.EOF)
			require.EqualValues(t, 1, l.Stats().Lost)
			time.Sleep(time.Second)
			w.keyless("job")
		}
	})
}

func TestAKeyThatExpiresAfterTheWorkIsNoLoss(t *testing.T) {
	forEachRecipe(t, func(t *testing.T, w *world, call recipe, opts ...AcquireOption) {
		l := w.open()
		require.NoError(t, call(l, t.Context(), "job", time.Second, func(_ context.Context, k *Lock) error {
			w.all(func(f *fakeNode) { f.Fail(func(string) string { return "BUSY" }) })
			time.Sleep(k.Validity() - time.Millisecond)
			w.all(func(f *fakeNode) { f.Up.Hold() })
			time.AfterFunc(40*time.Millisecond, func() { w.all(func(f *fakeNode) { f.Fail(nil); f.Resume() }) })
			return nil
		}, opts...))
		require.Zero(t, l.Stats().Lost)
	})
}

func TestAKeyThatTheFirstCopyOfTheReleaseRemovedIsNoLoss(t *testing.T) {
	forEachRecipe(t, func(t *testing.T, w *world, call recipe, opts ...AcquireOption) {
		l := w.open()
		require.NoError(t, call(l, t.Context(), "job", time.Minute, func(context.Context, *Lock) error {
			w.all((*fakeNode).Mute)
			time.AfterFunc(10*time.Millisecond, func() { w.all(func(f *fakeNode) { f.Cut(); f.Resume() }) })
			return nil
		}, opts...))
		require.Zero(t, l.Stats().Lost)
	})
}

// A renewal that is cut off after Release makes a debt, and debts are sent before queued calls.
func TestAKeyThatAnOwedReleaseRemovedIsNoLoss(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "job", time.Minute)
		renewal := queuedRenewal(k)
		require.True(t, renewal.sends(0))
		k.mu.Lock()
		release, _ := k.endByRelease(k.clock())
		k.mu.Unlock()
		renewal.Answer(&renewal.calls[0].Call, cutOffAnswer)
		time.Sleep(time.Millisecond)
		w.keyless("job")
		require.NoError(t, k.awaitRelease(release, k.deadline(k.clock(), time.Second)))
	})
}
