package api

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// gateFaults leave a gate unable to tell that orders is free, although it answers.
var gateFaults = map[string]func(gate *world.Node){
	"dead token": func(gate *world.Node) { gate.Store("orders", wire.NewToken("dead"), time.Hour) },
	"no vote":    (*world.Node).RestartEmpty,
}

// startReaders lets n readers of orders wait in each Locker.
func startReaders(w *world.World, n int, lockers ...*redlock.Locker) (calls []*world.Acquiring) {
	for _, l := range slices.Repeat(lockers, n) {
		calls = append(calls, w.StartAcquire(w.T.Context(), l, "orders", time.Minute, shared, redlock.WaitForever()))
	}
	time.Sleep(100 * time.Millisecond)
	return calls
}

func countOver(calls []*world.Acquiring) (n int) {
	for _, call := range calls {
		if call.IsOver() {
			n++
		}
	}
	return n
}

func TestReadersGetTheKeyTogetherAndInTurnAtAFaultyGate(t *testing.T) {
	const trip = 10 * time.Millisecond
	for name, fault := range gateFaults {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				lockers := openAt(w, trip, trip, trip)
				time.Sleep(10 * time.Second)
				fault(w.GateOf(lockers[0], "orders"))
				time.Sleep(2 * time.Second)
				first := w.Hold(lockers[0], "orders", time.Minute)
				early := startReaders(w, 8, lockers[1:]...)
				writer := w.StartWaiting(lockers[0], "orders")
				require.NoError(t, first.Release(t.Context()))
				time.Sleep(4 * trip)
				require.Equal(t, len(early), countOver(early))

				late := startReaders(w, 8, lockers[1:]...)
				time.Sleep(5 * time.Second)
				require.Zero(t, countOver(late))
				for _, call := range early {
					require.NoError(t, call.Granted(t).Release(t.Context()))
				}
				second := writer.Granted(t)
				require.Zero(t, countOver(late))
				require.NoError(t, second.Release(t.Context()))
				time.Sleep(4 * trip)
				require.Equal(t, len(late), countOver(late))
			})
		})
	}
}

func TestReadersAtAFaultyGateDoNotWakeThoseBehindAWriterThatIsOnItsWay(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		gateFaults["dead token"](w.GateOf(l, "orders"))
		first := w.Hold(w.Open(), "orders", time.Minute)
		early := startReaders(w, 1, openAt(w, 100*time.Millisecond)...)
		time.Sleep(time.Second)
		writer := w.StartAcquire(t.Context(), openAt(w, 150*time.Millisecond)[0], "orders", time.Minute, redlock.WaitForever())
		time.Sleep(time.Second)
		late := startReaders(w, 1, l)
		require.NoError(t, first.Release(t.Context()))
		reader := early[0].Granted(t)
		require.NoError(t, reader.Release(t.Context()))
		writer.Granted(t)
		require.Zero(t, countOver(late))
	})
}

func TestAllWaitingReadersGetAKeyWhoseReleaseHasMissedTheGate(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		writer := w.Hold(w.Open(), "orders", time.Hour)
		calls := startReaders(w, 10, l, w.Open())
		w.Each(func(f *world.Node) { f.Server().Del("orders") })
		w.GateOf(l, "orders").Store("orders", writer.Token(), time.Hour)
		time.Sleep(longestPoll)
		require.Equal(t, len(calls), countOver(calls))
	})
}

// After a refusal the Locker asks the gate first, and only one of its readers polls.
func TestReaderWithAShortWaitPassesADeadTokenBehindOneWithALongWait(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		gateFaults["dead token"](w.GateOf(l, "orders"))
		writer := w.Hold(w.Open(), "orders", time.Minute)
		requireRefused(t, l, shared)
		require.NoError(t, writer.Release(t.Context()))
		time.Sleep(10 * time.Millisecond)
		startReaders(w, 1, l)
		_, err := l.Acquire(t.Context(), "orders", time.Minute, shared, redlock.Wait(500*time.Millisecond))
		require.NoError(t, err)
	})
}

func TestQueuedReaderInheritsNoTurnBeforeAWriter(t *testing.T) {
	const places = 1024
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open(world.Patient)
		first := w.Hold(w.Open(), "orders", time.Minute)
		early := startReaders(w, places, l)
		w.StartWaiting(w.Open(), "orders")
		queued := startReaders(w, 10, l)
		require.NoError(t, first.Release(t.Context()))
		time.Sleep(time.Second)
		require.Equal(t, places, countOver(early))
		require.Zero(t, countOver(queued))
	})
}

func TestRefusedReadersLeaveAWriterRoomToHeal(t *testing.T) {
	const trip = 60 * time.Millisecond
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		lockers := openAt(w, trip, trip)
		missed := w.Nodes[(world.GateIndex(lockers[0], "orders")+1)%3]
		missed.Fail(func(string) string { return "BUSY" })
		writer := w.Hold(lockers[0], "orders", 2*time.Second, redlock.AutoRenew())
		time.Sleep(trip)
		missed.Fail(nil)
		var readers sync.WaitGroup
		for range 75 {
			readers.Go(func() {
				_ = lockers[1].TryDo(t.Context(), "orders", time.Minute, func(context.Context, *redlock.Lock) error {
					t.Error("a reader runs beside the writer")
					return nil
				}, shared)
			})
			time.Sleep(trip / 3)
		}
		require.Equal(t, writer.Token(), missed.Value("orders"))
		readers.Wait()
	})
}

func TestReaderThatIsCancelledDuringItsSurveySaysSo(t *testing.T) {
	const trip = 20 * time.Millisecond
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := openAt(w, trip)[0]
		w.Hold(w.Open(), "orders", time.Minute)
		requireRefused(t, l, shared)
		ctx, cancel := context.WithTimeout(t.Context(), trip+trip/2)
		defer cancel()
		_, err := l.TryAcquire(ctx, "orders", time.Minute, shared)
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}
