package world

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
)

// HandoverTime is a few round trips: the nodes answer after 0.2 ms.
const HandoverTime = 2 * time.Millisecond

// Patient Lockers make no attempt after a back-off, which may be lucky and overtake the list. A back-off is a random
// part of its limit, so the limit must be vastly longer than a test.
var Patient = redlock.WithBackoff(year, year)

const year = 365 * 24 * time.Hour

// Acquiring is a call of Acquire on its way. The other fields may be read once Done is closed.
type Acquiring struct {
	Done chan struct{}
	Lock *redlock.Lock
	Err  error
	At   time.Time // when it came back
}

func startAcquiring(call func() (*redlock.Lock, error)) *Acquiring {
	a := &Acquiring{Done: make(chan struct{})}
	go func() {
		defer close(a.Done)
		a.Lock, a.Err = call()
		a.At = time.Now()
	}()
	return a
}

// StartAcquire calls Acquire in a goroutine.
func (w *World) StartAcquire(
	ctx context.Context, l *redlock.Locker, key string, ttl time.Duration, opts ...redlock.AcquireOption,
) *Acquiring {
	return startAcquiring(func() (*redlock.Lock, error) { return l.Acquire(ctx, key, ttl, opts...) })
}

// StartAcquireAll calls AcquireAll in a goroutine. It asks for a minute, and only ctx limits its waiting.
func (w *World) StartAcquireAll(ctx context.Context, l *redlock.Locker, keys ...string) *Acquiring {
	return startAcquiring(func() (*redlock.Lock, error) {
		return l.AcquireAll(ctx, keys, time.Minute, redlock.Wait(0))
	})
}

// StartWaiting is StartAcquire for a key that is held. The caller asks for ten seconds, waits without limit, and is
// in the list when StartWaiting returns.
func (w *World) StartWaiting(l *redlock.Locker, key string, opts ...redlock.AcquireOption) *Acquiring {
	w.T.Helper()
	opts = append([]redlock.AcquireOption{redlock.Wait(0)}, opts...)
	a := w.StartAcquire(w.T.Context(), l, key, 10*time.Second, opts...)
	time.Sleep(10 * time.Millisecond)
	require.False(w.T, a.IsOver(), "did not have to wait")
	return a
}

// IsOver reports whether the call has come back.
func (a *Acquiring) IsOver() bool {
	select {
	case <-a.Done:
		return true
	default:
		return false
	}
}

// Granted waits for the call, which must succeed, and returns its lock.
func (a *Acquiring) Granted(t *testing.T) *redlock.Lock {
	t.Helper()
	<-a.Done
	require.NoError(t, a.Err)
	return a.Lock
}

// RequireNoWaiters asserts that no node has a waiting list of key.
func (w *World) RequireNoWaiters(key string) {
	w.T.Helper()
	for _, f := range w.Nodes {
		require.Zero(w.T, f.Waiters(key), "%s still has a waiting list of %q", f.Addr, key)
	}
}

// GateOf returns the node at which l would queue for key.
func (w *World) GateOf(l *redlock.Locker, key string) *Node { return w.Nodes[GateIndex(l, key)] }

// GateIndex returns the position of the node at which l would queue for a key, which is given as stored.
func GateIndex(l *redlock.Locker, key string) int {
	nodes := seam.LayersOf(l).Nodes
	return nodes.Gate(key, nodes.Now())
}
