package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// startVerifying returns when the question of a verification has reached the nodes. The last node answers 50 ms later.
func startVerifying(w *World, l *Lease) {
	w.Nodes[len(w.Nodes)-1].Down.Delay(50 * time.Millisecond)
	go l.verify("orders", 0)
	time.Sleep(10 * time.Millisecond)
}

// After a longer renewal the lock would end without cause, and after a shorter one it would outlast its keys.
func TestAVerificationDoesNotUndoARenewalThatHasOvertakenIt(t *testing.T) {
	for _, ttl := range []time.Duration{time.Hour, 10 * time.Second} {
		InWorld(t, 3, func(t *testing.T, w *World) {
			l := w.Hold("orders", time.Minute)
			startVerifying(w, l)
			require.NoError(t, l.Renew(t.Context(), ttl, 0))
			until := l.Until()
			time.Sleep(time.Second)
			require.Zero(t, l.Until().Since(until), ttl)
		})
	}
}

// A release excuses a missing key once the validity is over, so the verification must not end the validity under it.
func TestAReleaseReportsALossThatAVerificationFindsMeanwhile(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		l := w.Hold("orders", time.Minute)
		w.Nodes[0].Server().Del("orders")
		startVerifying(w, l)
		require.ErrorIs(t, l.Release(t.Context(), l.nodes.Now()), ErrLost)
	})
}

func TestAVerificationKeepsALockWhoseKeyHasNoExpiry(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		l := w.Hold("orders", time.Minute)
		w.Nodes[0].Server().Del("orders")
		w.Nodes[0].Store("orders", l.Token(), 0)
		_, settled := l.verifyAll([]string{"orders"}, 0)
		require.True(t, settled)
		require.NoError(t, l.Err())
	})
}

// Two nodes restart and refuse the restore for a while. They have no vote for a TTL, so no rival can get the key.
func TestAVerificationKeepsALockThatStillWaitsForItsRestore(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l := w.Hold("orders", time.Minute)
		time.Sleep(time.Second)
		for _, n := range w.Nodes[:2] {
			n.FailPrefix("SET orders", "OOM command not allowed")
			n.RestartEmpty()
		}
		time.Sleep(3 * time.Second)
		_, settled := l.verifyAll([]string{"orders"}, 0)
		require.True(t, settled)
		require.NoError(t, l.Err())
	})
}

func TestAQuorumWithTheTokenSettlesAVerificationWithoutTheLastNode(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l := w.Hold("orders", time.Minute)
		w.Nodes[2].Hang()
		answers, settled := l.verify("orders", 0)
		require.Equal(t, 2, answers)
		require.True(t, settled)
	})
}
