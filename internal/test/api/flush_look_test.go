package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// The nodes in memory send no notice of a flush. But a Locker also looks for its tokens after each new connection.

// runTracked runs a test on nodes that agree to tell of flushes.
func runTracked(t *testing.T, n int, test func(t *testing.T, w *world.World)) {
	world.Run(t, n, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) { f.AgreesToTrack = true })
		test(t, w)
	})
}

func flushAndCut(f *world.Node) {
	f.Server().FlushAll()
	f.Cut()
}

func isLook(command string) bool {
	return strings.HasPrefix(command, "EVAL") && strings.Contains(command, "redlock-readers")
}

// refuseLooks makes a node answer questions about keys as a Cluster does while it is down.
func refuseLooks(f *world.Node) {
	f.Fail(func(command string) string {
		if isLook(command) {
			return "CLUSTERDOWN The cluster is down"
		}
		return ""
	})
}

func TestAFlushJustAfterARestoreEndsTheLock(t *testing.T) {
	for flushed := range 2 {
		runTracked(t, 2, func(t *testing.T, w *world.World) {
			k := w.Hold(openSharded(w), wire.KeyIn(flushed*(wire.Slots-1)), time.Hour)
			time.Sleep(time.Minute)
			w.Nodes[1].RestartEmpty()
			time.Sleep(time.Second)
			require.NoError(t, k.Err())
			flushAndCut(w.Nodes[flushed])
			time.Sleep(100 * time.Millisecond)
			require.ErrorIs(t, k.Err(), redlock.ErrLost)
		})
	}
}

func TestAWaiterFindsThatAKeyWasDeletedJustAfterARestore(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithRestartGuard(redlock.GuardBrief))
		k, err := l.Acquire(t.Context(), "orders", time.Hour) // unlike TryAcquire, it keeps its place in the line
		require.NoError(t, err)
		time.Sleep(time.Minute)
		waiter := w.StartWaiting(l, "orders")
		w.Nodes[0].RestartEmpty()
		time.Sleep(400 * time.Millisecond)
		require.True(t, w.Nodes[0].Server().Del("orders"))
		time.Sleep(1500 * time.Millisecond)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		time.Sleep(5 * time.Second)
		waiter.Granted(t)
	})
}

// The first restores are refused, so the look finds the key missing on the restarted node. The other nodes answer only after
// the restore, and one of them lacks the key.
func TestAReadingFromBeforeARestoreEndsNoLock(t *testing.T) {
	runTracked(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Hour)
		time.Sleep(time.Minute)
		restarted, lacking := w.Nodes[0], w.Nodes[1]
		restarted.FailPrefix("SET orders", "OOM command not allowed")
		restarted.RestartEmpty()
		time.Sleep(3 * time.Second)
		lacking.Server().Del("orders")
		lacking.Mute()
		w.Nodes[2].Mute()
		restarted.Cut()
		time.Sleep(5 * time.Millisecond)
		restarted.Fail(nil)
		time.Sleep(110 * time.Millisecond)
		require.Equal(t, k.Token(), restarted.Value("orders"))
		lacking.Resume()
		time.Sleep(time.Millisecond)
		w.Nodes[2].Resume()
		time.Sleep(time.Second)
		require.NoError(t, k.Err())
	})
}

func TestALookOutlastsAnOutageAtTwoQuestionsASecondAndNoticesAddNoGoroutines(t *testing.T) {
	runTracked(t, 1, func(t *testing.T, w *world.World) {
		f, l := w.Nodes[0], w.Open()
		locks := []*redlock.Lock{w.Hold(l, "first", time.Hour)}
		refuseLooks(f)
		flushAndCut(f)
		time.Sleep(10 * time.Second)
		goroutines := goroutinesInBubble()
		for i := range 20 {
			locks = append(locks, w.Hold(l, fmt.Sprint("later", i), time.Hour))
			flushAndCut(f)
			time.Sleep(300 * time.Millisecond)
		}
		require.LessOrEqual(t, goroutinesInBubble(), goroutines)

		f.Record()
		time.Sleep(10 * time.Second)
		require.InDelta(t, 19, len(f.Commands(wire.ReadersName("first"))), 1)
		require.NoError(t, locks[0].Err())
		f.Fail(nil)
		time.Sleep(600 * time.Millisecond)
		for _, k := range locks {
			require.ErrorIs(t, k.Err(), redlock.ErrLost, k.Key())
		}
	})
}
