package redlock

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/pacer"
)

// crowd fills the window of renewals in flight, so that those that fall due have to wait. The
// returned function lets them go on.
func (l *Locker) crowd() (disperse func()) {
	last, filled := &Lock{}, 0
	for ; l.renewals.Enter(last, l.clock().Add(maxTTL)); filled++ {
	}
	l.renewals.Leave(last)
	return func() {
		for range filled {
			l.renewals.Done(pacer.Ending{})
		}
	}
}

func (l *Locker) queued() int {
	waiting, _ := l.renewals.Load()
	return waiting
}

func (l *Locker) renewalsInFlight() int {
	_, inFlight := l.renewals.Load()
	return inFlight
}

func TestARenewalThatWaitsForItsTurnSaysHowLateItIs(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		var renewed []RenewalInfo
		l := w.open(WithTrace(&Trace{Renewed: func(_ context.Context, i RenewalInfo) { renewed = append(renewed, i) }}))
		k := w.hold(l, "orders", 10*time.Second, AutoRenew())
		disperse := l.crowd()
		time.Sleep(8 * time.Second)
		synctest.Wait()
		require.NoError(t, k.Err(), "a renewal that waits has not failed")
		require.Empty(t, renewed)
		require.Empty(t, w.nodes[0].Commands("EVALSHA"))
		begin := time.Now()
		disperse()
		time.Sleep(10 * time.Millisecond)
		synctest.Wait()
		require.Len(t, renewed, 1)
		require.NoError(t, renewed[0].Err)
		require.GreaterOrEqual(t, renewed[0].Late, 3*time.Second)
		require.LessOrEqual(t, renewed[0].Late, 4100*time.Millisecond)
		require.Less(t, renewed[0].Elapsed, 5*time.Millisecond, "its round began when it was launched")
		require.Equal(t, begin.Add(10*time.Second-102*time.Millisecond), k.Until())
		time.Sleep(5 * time.Second)
		synctest.Wait()
		require.Len(t, renewed, 2)
		require.Zero(t, renewed[1].Late)
		require.Zero(t, l.renewalsInFlight())
	})
}

func TestARenewalThatWaitsUntilTheValidityIsOverIsALoss(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		begin := time.Now()
		k := w.hold(l, "orders", 10*time.Second, AutoRenew())
		l.crowd()
		<-k.Done()
		require.Equal(t, 9898*time.Millisecond, time.Since(begin))
		require.ErrorIs(t, k.Err(), ErrLost)
		require.Zero(t, l.queued())
	})
}

func TestARenewalByHandIsNotQueued(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second, AutoRenew())
		disperse := l.crowd()
		time.Sleep(6 * time.Second)
		require.Equal(t, 1, l.queued())
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.Zero(t, l.queued(), "it is not due any more")
		disperse()
		time.Sleep(3 * time.Second)
		require.Len(t, w.nodes[0].Commands("EVALSHA"), 1)
		time.Sleep(3 * time.Second)
		require.Len(t, w.nodes[0].Commands("EVALSHA"), 2)
		require.Zero(t, l.renewalsInFlight())
	})
}

func TestALockThatEndsLeavesTheQueueOfRenewals(t *testing.T) {
	for name, end := range map[string]func(l *Locker, k *Lock){
		"released": func(_ *Locker, k *Lock) { _ = k.Release(context.Background()) },
		"closed":   func(l *Locker, _ *Lock) { _ = l.Close() },
		"lost":     func(*Locker, *Lock) { time.Sleep(5 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				l := w.open()
				k := w.hold(l, "orders", 10*time.Second, AutoRenew())
				l.crowd()
				time.Sleep(6 * time.Second)
				require.Equal(t, 1, l.queued())
				end(l, k)
				require.Zero(t, l.queued())
			})
		})
	}
}

func TestALockThatIsReleasedDuringItsAutomaticRenewalGivesItsPlaceBack(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second, AutoRenew())
		for _, f := range w.nodes {
			f.Delay(50 * time.Millisecond)
		}
		for l.renewalsInFlight() == 0 {
			time.Sleep(time.Millisecond)
		}
		require.NoError(t, k.Release(t.Context()))
		synctest.Wait()
		require.Zero(t, l.renewalsInFlight())
	})
}

// Between the moment when the queue names a lock and its turn, a renewal by hand may have been
// quicker, or the lock may have ended or be in the queue again.
func TestATurnThatIsNotNeededAnyMoreGivesItsPlaceBack(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second, AutoRenew())
		turn := func() { // the place in flight that it has is given back
			l.crowd()
			before := l.renewalsInFlight()
			k.renewItself()
			time.Sleep(10 * time.Millisecond)
			require.Equal(t, before-1, l.renewalsInFlight())
			require.Zero(t, l.queued())
		}
		turn() // not due
		require.Empty(t, w.nodes[0].Commands("EVALSHA"))
		l.crowd()
		time.Sleep(6 * time.Second)
		require.Equal(t, 1, l.queued())
		turn()
		require.Len(t, w.nodes[0].Commands("EVALSHA"), 1)
		require.NoError(t, k.Release(t.Context()))
		turn()
	})
}
