package api

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

const (
	ownLockAdvice = " (a nested call of Do needs Reentrant; otherwise that lock's work is slow, or its Release is missing)"
	goneEarly     = "the key was deleted, evicted or released by force"
)

func TestAWaitForALockOfTheSameLockerNamesReentrantAndRelease(t *testing.T) {
	type acquire func(*redlock.Locker, context.Context, string, time.Duration, ...redlock.AcquireOption) (*redlock.Lock, error)
	// The lock of Acquire is met in the Locker's line, and that of TryAcquire at the gate.
	for _, outer := range []acquire{(*redlock.Locker).Acquire, (*redlock.Locker).TryAcquire} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			_, err := outer(l, t.Context(), "orders", time.Minute)
			require.NoError(t, err)
			time.Sleep(10 * time.Second)
			wait := func() error {
				_, err := l.Acquire(t.Context(), "orders", time.Minute)
				return err
			}
			for _, result := range []chan error{world.Go(wait), world.Go(wait)} {
				err := <-result
				require.ErrorIs(t, err, redlock.ErrHeld)
				require.ErrorContains(t, err, "held by this process, with a lock that is 10.8s old; waited 750ms"+ownLockAdvice)
			}
		})
	}
}

func TestAWaitBehindSeveralLocalHoldersIsToldToAllowMore(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		first, err := l.Acquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
		second := w.StartWaiting(l, "orders")
		time.AfterFunc(100*time.Millisecond, func() { _ = first.Release(t.Context()) })
		_, err = l.Acquire(t.Context(), "orders", time.Minute)
		require.ErrorContains(t, err, "held or awaited by this process"+waitedInVain)
		second.Granted(t)
	})
}

func TestAWriterInsideAReaderIsToldThatItWaitsForItself(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		err := l.Do(t.Context(), "orders", time.Minute, func(ctx context.Context, _ *redlock.Lock) error {
			_, err := l.Acquire(ctx, "orders", time.Minute)
			return err
		}, redlock.Shared())
		require.ErrorContains(t, err, "make the outer call a writer")
	})
}

func TestNoCallIsToldToOutwaitAHold(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		run, rival := w.Hold(w.Open(), "job", time.Minute, redlock.MinHold(time.Minute)), w.Open()
		_, err := rival.Acquire(t.Context(), "job", time.Minute, redlock.MinHold(time.Minute))
		require.Regexp(t, "waited 750ms$", err.Error())
		require.NoError(t, run.Release(t.Context()))
		_, err = rival.Acquire(t.Context(), "job", time.Minute)
		require.Regexp(t, "waited 750ms$", err.Error())
	})
}

func TestAnEndedContextIsTheOnlyCauseWhileTheGateStillOwesARelease(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k, err := l.Acquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
		w.GateOf(l, "orders").Hang()
		require.NoError(t, k.Release(t.Context()))
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = l.Acquire(ctx, "orders", time.Minute)
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, err, redlock.ErrNotAcquired)
		require.NotErrorIs(t, err, redlock.ErrHeld)
	})
}

func TestAnExpiredLockSaysWhetherItWasNotRenewedOrPaused(t *testing.T) {
	const paused = "its validity ran out while this process was paused or overloaded"
	for _, c := range []struct {
		opts          []redlock.AcquireOption
		awake, asleep time.Duration
		want          string
	}{
		{nil, time.Minute, 0, "its validity ran out, because it was not renewed in time"},
		{nil, 0, time.Minute, paused},
		{[]redlock.AcquireOption{redlock.AutoRenew()}, 0, 10 * time.Second, paused},
	} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			machine := &world.Machine{}
			k := w.Hold(w.OpenWithClock(machine.Now), "orders", 10*time.Second, c.opts...)
			time.Sleep(c.awake)
			machine.SetSlept(c.asleep)
			require.EqualError(t, k.Err(), `redlock: "orders": lock lost: `+c.want)
		})
	}
}

func TestTheErrorOfDoBeginsWithTheLossAndItsCause(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		own := &redlock.QuorumError{Op: "inspect"}
		err := w.Open().Do(t.Context(), "orders", 10*time.Second, func(ctx context.Context, _ *redlock.Lock) error {
			time.Sleep(time.Second)
			w.Each(func(f *world.Node) { f.Store("orders", "rival", time.Minute) })
			<-ctx.Done()
			return errors.Join(ctx.Err(), own)
		})
		require.ErrorIs(t, err, redlock.ErrLost)
		require.ErrorIs(t, err, context.Canceled)
		require.Regexp(t, `^redlock: renew "orders": lock lost: .*`+goneEarly+`.*; the function returned: context canceled`, err.Error())
		found, _ := errors.AsType[*redlock.QuorumError](err)
		require.Same(t, own, found, "errors.As looks into the function's error first")
	})
}

func TestASecondReleaseSaysThatItCameTooLate(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		require.NoError(t, k.Release(t.Context()))
		require.EqualError(t, k.Release(t.Context()), `redlock: release "orders": lock already released, or detached`)
	})
}

func TestAJobInAPauseIsNotOfferedAWeakerGuard(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithRestartGuard(redlock.GuardAuto))
		w.Nodes[0].RestartEmpty()
		time.Sleep(time.Second)
		_, err := l.TryAcquire(t.Context(), "job", time.Minute, redlock.MinHold(time.Minute))
		require.True(t, strings.HasSuffix(err.Error(), "ends by itself)"), err)
	})
}
