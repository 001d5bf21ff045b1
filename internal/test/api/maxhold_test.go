package api

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestTheEndOfMaxHoldIsReachedByOneRenewal(t *testing.T) {
	for _, grain := range []time.Duration{0, 300 * time.Microsecond, 999_999} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			var renewals []time.Duration
			l := w.Open(redlock.WithTrace(&redlock.Trace{Renewed: func(_ context.Context, i redlock.RenewalInfo) {
				renewals = append(renewals, time.Until(i.Until))
			}}))
			begin := time.Now()
			k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew(), redlock.MaxHold(12*time.Second+grain))
			<-k.Done()
			synctest.Wait()
			require.Len(t, renewals, 1, "%v", renewals)
			require.Greater(t, time.Since(begin), 11240*time.Millisecond) // the renewal asks for 8.4 s at most, and loses 9 % of that
			require.ErrorContains(t, k.Err(), "MaxHold")
		})
	}
}

// The last of these renewals asks for the least TTL, which is longer than what is left.
func TestNoRenewalLeadsBeyondMaxHold(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		end := time.Now().Add(12 * time.Second)
		k := w.Hold(l, "orders", 10*time.Second, redlock.MaxHold(12*time.Second))
		for _, left := range []time.Duration{7 * time.Second, 700 * time.Millisecond, 70 * time.Millisecond, 10 * time.Millisecond, 4 * time.Millisecond} {
			time.Sleep(time.Until(end) - left)
			require.NoError(t, k.Renew(t.Context(), 10*time.Second))
			require.False(t, k.Until().After(end), "%v before the end", left)
		}
	})
}

func TestMaxHoldIsNotBlamedForASuspension(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		machine := &world.Machine{}
		k := w.Hold(w.OpenWithClock(machine.Now), "orders", 10*time.Second, redlock.AutoRenew(), redlock.MaxHold(time.Hour))
		time.Sleep(time.Minute)
		machine.SetSlept(2 * time.Hour)
		require.ErrorContains(t, k.Err(), "its validity ran out")
	})
}

func TestMaxHoldEndsALockThatRenewsItself(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		begin := time.Now()
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew(), redlock.MaxHold(33*time.Second))
		<-k.Done()
		held := time.Since(begin)
		require.LessOrEqual(t, held, 33*time.Second)
		require.Greater(t, held, 32*time.Second)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		require.ErrorContains(t, k.Err(), "MaxHold of 33s")
		time.Sleep(33*time.Second - held + 10*time.Millisecond)
		w.RequireNoKey("orders") // nor do the nodes keep it longer
		require.Less(t, len(w.Nodes[0].Commands("EVALSHA")), 10)
	})
}

func TestMaxHoldBoundsManualRenewalsToo(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		begin := time.Now()
		k := w.Hold(l, "orders", 10*time.Second, redlock.MaxHold(15*time.Second))
		require.NoError(t, k.Renew(t.Context(), 10*time.Minute))
		require.LessOrEqual(t, k.Until().Sub(begin), 15*time.Second)
		<-k.Done()
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrLost)
	})
}

// A renewal by hand reaches the end of MaxHold, so none is left to do. Then a shorter one needs others after it.
func TestAutoRenewGoesOnAfterAShorterRenewalNearTheEndOfMaxHold(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 10*time.Second, redlock.AutoRenew(), redlock.MaxHold(time.Minute))
		time.Sleep(time.Second)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		time.Sleep(time.Second)
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		time.Sleep(30 * time.Second)
		require.NoError(t, k.Err())
		time.Sleep(30 * time.Second)
		require.ErrorContains(t, k.Err(), "MaxHold")
	})
}
