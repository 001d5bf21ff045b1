package api

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// These tests show single safeguards whose absence the other safeguards would usually hide.

func TestRestoredKeyOutlastsItsLockByTheDriftAllowance(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Minute)
		time.Sleep(time.Second)
		w.Each((*world.Node).RestartEmpty)
		time.Sleep(time.Second)
		state, err := l.Inspect(t.Context(), "orders")
		require.NoError(t, err)
		require.Greater(t, state.TTL, k.Validity()*101/100)
	})
}

func TestLateRestoreWithAFenceIsALoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(redlock.WithFencing()), "orders", time.Minute)
		time.Sleep(time.Second)
		w.Each(func(f *world.Node) { f.RestartEmpty(); f.Refuse(io.EOF) })
		time.Sleep(5 * time.Second)
		w.Each(func(f *world.Node) { f.Refuse(nil) })
		time.Sleep(time.Second)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

func TestTimeLostOnABareQuorumEndsALock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		witness, k := w.Hold(l, "witness", time.Minute), w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Second)
		for _, f := range w.Nodes[:2] {
			f.Server().FastForward(20 * time.Second)
		}
		require.NoError(t, witness.Renew(t.Context(), time.Minute))
		time.Sleep(10 * time.Millisecond)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

func TestMeetingEndsOnceAQuorumCanVote(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[2].Hang()
		begin := time.Now()
		w.Hold(w.OpenNow(), "orders", time.Minute)
		require.Less(t, time.Since(begin), 20*time.Millisecond)
	})
}

func TestWaitForANewDeploymentEndsWithTheContext(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) { f.StartedAgo(0) })
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		begin := time.Now()
		_, err := w.OpenNow().TryAcquire(ctx, "orders", time.Minute)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, 100*time.Millisecond, time.Since(begin))
	})
}

func TestFormerHandleLearnsOfItsHeirAfterOneRestart(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		former := w.Hold(w.Open(), "orders", time.Minute)
		_, err := w.Open().Resume(t.Context(), "orders", former.Token(), time.Minute)
		require.NoError(t, err)
		time.Sleep(time.Second)
		w.Nodes[0].RestartEmpty()
		time.Sleep(3 * time.Second)
		require.ErrorIs(t, former.Err(), redlock.ErrLost)
	})
}
