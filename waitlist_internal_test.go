package redlock

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWhoGivesUpInTheLocalQueueIsToldSo(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k, err := l.Acquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
		begin := time.Now()
		_, err = l.Acquire(t.Context(), "orders", time.Minute)
		require.Equal(t, 750*time.Millisecond, time.Since(begin))
		require.ErrorIs(t, err, ErrHeld)
		require.ErrorIs(t, err, ErrNotAcquired)
		require.EqualError(t, err, `redlock: acquire "orders": the key is held or awaited by this process: no node was asked`)

		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, err = l.Acquire(ctx, "orders", time.Minute)
		require.Equal(t, 2750*time.Millisecond, time.Since(begin))
		require.ErrorIs(t, err, ErrHeld)
		require.ErrorIs(t, err, context.DeadlineExceeded)

		last := w.waits(l, "orders") // whoever gave up in front of it does not hold it up
		require.NoError(t, k.Release(t.Context()))
		require.NoError(t, last.granted(t).Release(t.Context()))
		time.Sleep(time.Second)
		require.Zero(t, l.lines.Len(), "the queue vanishes with its last caller")
	})
}

func TestADeadSubscriptionIsFoundAndMadeAnew(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		holder, l := w.open(), w.open()
		gate := w.gateOf(l, "orders")
		k := w.hold(holder, "orders", time.Hour)
		next := w.waits(l, "orders")
		dials := gate.Dials()
		gate.Cut()
		time.Sleep(time.Second)
		require.Less(t, gate.Dials()-dials, 8)
		require.True(t, l.listeners[l.gate("orders", l.clock())].IsHearing())
		released := time.Now()
		require.NoError(t, k.Release(t.Context()))
		next.granted(t)
		require.Less(t, next.at.Sub(released), handoverTime)
	})
}
