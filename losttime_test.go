package redlock

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
)

func TestSingleNodeThatLosesTimeIsReportedAndKeepsItsVote(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithMaxTTL(24 * time.Hour))
		k := w.hold(l, "orders", 10*time.Second)
		time.Sleep(time.Second)
		w.nodes[2].Server().FastForward(3 * time.Second)
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		time.Sleep(time.Millisecond)
		require.InDelta(t, 3*time.Second, l.Stats().Nodes[2].LostTime, float64(5*time.Millisecond))
		require.Zero(t, l.Stats().Nodes[0].LostTime)
		w.nodes[0].Stop()
		w.hold(l, "free", 10*time.Second)
	})
}

func TestTimeLostOnAQuorumIsTakenOffAllLocks(t *testing.T) {
	for _, silent := range []bool{false, true} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			l := w.open(WithMaxTTL(24 * time.Hour))
			witness, plain := w.hold(l, "witness", time.Minute), w.hold(l, "plain", time.Minute)
			short, auto := w.hold(l, "short", 2*time.Second), w.hold(l, "auto", time.Minute, AutoRenew())
			time.Sleep(time.Second)
			until := plain.Until()
			w.all(func(f *fakeNode) {
				f.Server().FastForward(3 * time.Second)
				f.Fail(func(command string) string {
					if silent && strings.Contains(command, inspectScript.SHA) {
						return "BUSY"
					}
					return ""
				})
			})
			require.NoError(t, witness.Renew(t.Context(), time.Minute))
			time.Sleep(10 * time.Millisecond)
			require.WithinDuration(t, until.Add(-3*time.Second), plain.Until(), 50*time.Millisecond)
			require.ErrorIs(t, short.Err(), ErrLost)
			require.Greater(t, auto.Validity(), 59*time.Second, "renewed at once")
			require.Zero(t, l.Stats().Nodes[0].LostTime)
			w.hold(l, "free", 10*time.Second)
		})
	}
}

func TestExpireByHandCostsNoOtherLockAnything(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		touched, other := w.hold(l, "touched", time.Hour), w.hold(l, "other", time.Minute)
		time.Sleep(time.Second)
		until := other.Until()
		w.all(func(f *fakeNode) { f.Server().SetTTL("touched", 10*time.Second) })
		require.NoError(t, touched.Renew(t.Context(), time.Hour))
		time.Sleep(time.Second)
		require.Equal(t, until, other.Until())
		w.hold(l, "free", time.Hour)
	})
}

func TestJumpOfTheWallClockEndsOnlyLocksThatHaveExpired(t *testing.T) {
	for paused, want := range map[bool]error{false: nil, true: ErrLost} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			var jump atomic.Int64
			today := func() time.Time { return time.Now().Add(time.Duration(jump.Load())) }
			l := w.open(withClocks(virtualNow, today))
			k := w.hold(l, "orders", time.Minute)
			time.Sleep(time.Second)
			if paused {
				w.all(func(f *fakeNode) { f.Server().FastForward(time.Hour) })
			}
			jump.Store(int64(time.Hour))
			time.Sleep(600 * time.Millisecond)
			require.ErrorIs(t, k.Err(), want)
		})
	}
}

func TestLockerWithASlowedClockKeepsItsLockAndGetsFreeKeys(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.openRated(11.0 / 12)
		k := w.hold(l, "leader", 10*time.Second, AutoRenew())
		for range 30 {
			time.Sleep(time.Second)
			require.NoError(t, w.hold(l, "free", time.Hour).Release(t.Context()))
		}
		require.NoError(t, k.Err())
	})
}

func TestSecondLossOfTimeIsVerifiedToo(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		a, b, plain := w.hold(l, "a", time.Minute), w.hold(l, "b", time.Minute), w.hold(l, "plain", 20*time.Second)
		for i, k := range []*Lock{a, b} {
			time.Sleep(time.Second)
			w.all(func(f *fakeNode) { f.Server().FastForward(time.Duration(1+i*30) * time.Second) })
			require.NoError(t, k.Renew(t.Context(), time.Minute))
		}
		time.Sleep(time.Second)
		w.hold(w.open(), "plain", 20*time.Second)
		require.Error(t, plain.Err(), "two holders for %v", plain.Validity())
	})
}

func TestLocksAreVerifiedWhenTheNetworkIsBackAfterAPause(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		var jump atomic.Int64
		today := func() time.Time { return time.Now().Add(time.Duration(jump.Load())) }
		l := w.open(withClocks(virtualNow, today))
		k := w.hold(l, "orders", time.Minute)
		time.Sleep(1100 * time.Millisecond)
		w.all(func(f *fakeNode) { f.Server().FastForward(time.Hour); f.Refuse(io.EOF) })
		jump.Store(int64(time.Hour))
		time.Sleep(time.Second)
		w.all(func(f *fakeNode) { f.Refuse(nil) })
		w.hold(w.open(), "orders", time.Minute)
		time.Sleep(15 * time.Second)
		require.Error(t, k.Err(), "two holders")
	})
}

// Timers of virtual time cannot stand still, so the pause sets the clock back.
func TestHolderLearnsOfItsLossAfterAPauseLongerThanItsLockerHasRun(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		var paused atomic.Int64
		l := w.openBy(func() clock.Instant { return virtualNow().Add(-time.Duration(paused.Load())) })
		k := w.hold(l, "orders", 10*time.Second)
		paused.Store(int64(time.Minute))
		time.Sleep(11 * time.Second)
		require.ErrorIs(t, k.Err(), ErrLost)
	})
}
