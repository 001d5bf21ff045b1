package api

import (
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/dropin"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/world"
)

// These tests are about the values that callers of the redsync adapter choose or pass on.

func TestTheReleaseOfAChosenValueIsNotRepeatedAfterABrokenConnection(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		k, n := w.Hold(w.Open(), "job", time.Minute, dropin.Value("order-17").(redlock.AcquireOption)), w.Nodes[0]
		nextHolderLocks := func() { n.Store("job", "order-17", time.Minute) }
		require.ErrorIs(t, releaseWithLostReply(t, k, n, nextHolderLocks), redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		require.Equal(t, "order-17", n.Value("job"))
	})
}

func TestAnAcquireFailsAtOnceIfTheNodeRefusesTheChosenValue(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		failContaining(w.Nodes[0], "order-17", "ERR no")
		time.AfterFunc(10*time.Millisecond, func() { w.Nodes[0].Fail(nil) })
		_, err := l.TryAcquire(t.Context(), "job", time.Minute, dropin.Value("order-17").(redlock.AcquireOption))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		w.RequireNoKey("job")
	})
}

// The connection to the gate breaks, and a hung node delays the repeat. An owed release must not delete the token meanwhile.
func TestAReleaseByValueThatIsRepeatedSucceedsAndWakesTheWaiter(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k, l := w.Hold(w.Open(), "job", time.Minute), w.Open()
		next, n := w.StartWaiting(w.Open(world.Patient), "job"), w.GateOf(l, "job")
		w.Nodes[(world.GateIndex(l, "job")+1)%3].Hang()
		n.Answer(func(c *server.Peer, command string) bool {
			isRelease := strings.Contains(command, k.Token())
			if isRelease {
				n.Answer(nil)
				c.Close()
			}
			return isRelease
		})
		require.NoError(t, dropin.Release(t.Context(), l, "job", k.Token(), time.Minute, false))
		time.Sleep(world.HandoverTime)
		require.True(t, next.IsOver())
		next.Granted(t)
	})
}

// The node misses the release. By the time it is back, a later lock has the same value.
func TestMissedReleaseOfAChosenValueDoesNotFreeALaterLock(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].Refuse(fakenode.ErrRefused)
		require.Error(t, dropin.Release(t.Context(), l, "orders", "chosen", time.Minute, true))
		w.Nodes[0].Store("orders", "chosen", time.Minute)
		w.Nodes[0].Refuse(nil)
		time.Sleep(10 * time.Second)
		require.Equal(t, "chosen", w.Nodes[0].Value("orders"))
	})
}

func TestReleaseOfAValueUnderAnotherKeyEndsNoLock(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Minute)
		require.Error(t, dropin.Release(t.Context(), l, "stock", k.Token(), time.Minute, true))
		require.NoError(t, k.Err())
	})
}
