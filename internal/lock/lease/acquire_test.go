package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/lock/waiting"
)

// waits is the route of a caller that is in a waiting list, so that its undo wakes no waiter.
var waits = Route{List: new(waiting.Place)}

func TestUndoFollowsASetThatHasNoAnswer(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		l, a := sentAcquire(t, w.Open())
		w.Nodes[0].Store("stock", l.Token(), time.Minute)
		l.Rollback(waits)
		time.Sleep(time.Second)
		w.RequireNoKey("stock")

		w.Nodes[0].Store("stock", l.Token(), time.Minute) // as if the undo had overtaken it
		a.Answer(callTo(0), cutOffAnswer)
		time.Sleep(5 * time.Second)
		w.RequireNoKey("stock")
	})
}

func TestSetThatArrivesAfterItsUndoIsTakenBackFromABusyServer(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		l, a := sentAcquire(t, w.Open())
		a.Answer(callTo(0), cutOffAnswer)
		l.Rollback(waits)
		time.Sleep(10 * time.Millisecond)
		w.Nodes[0].Store("stock", l.Token(), time.Minute)
		w.Nodes[0].Fail(func(string) string { return "BUSY Redis is busy running a script" })
		time.Sleep(5 * time.Second)
		w.Nodes[0].Fail(nil)
		time.Sleep(10 * time.Second)
		w.RequireNoKey("stock")
	})
}

func TestGateThatOnlyKeepsTheListGrantsNothing(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		l, a := sentAcquire(t, w.Open())
		a.gate = &gateRequest{node: 0, withheld: errUnidentified}
		a.Answer(callTo(0), answerWith([]any{int64(1), int64(0), ""})) // the key is free
		require.False(t, a.round.Won())
		require.Zero(t, l.Holders())
	})
}
