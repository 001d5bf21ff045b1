package api

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

const manyPermits = 1000

// takeElsewhere stores another holder's token in the first n of manyPermits.
func takeElsewhere(w *world.World, n int) {
	for _, name := range wire.PermitNames("exports", manyPermits)[:n] {
		w.Each(func(f *world.Node) { f.Store(name, "another holder", time.Hour) })
	}
}

// The first sample fails in one call of fourteen, and the second in one of ten billion.
func TestAGateIsNotOfferedAllPermitsWhileManyAreFree(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		takeElsewhere(w, 850)
		var wereAllOffered atomic.Bool
		w.GateOf(l, "exports").Intercept(func(_ *server.Peer, args []string) bool {
			if len(args) > manyPermits/2 {
				wereAllOffered.Store(true)
			}
			return false
		})
		for range 150 {
			require.NoError(t, w.Hold(l, "exports", time.Minute, redlock.Permits(manyPermits)).Release(t.Context()))
		}
		require.False(t, wereAllOffered.Load())
	})
}

func TestTheLastOfManyPermitsAndARefusalTakeFourRoundTrips(t *testing.T) {
	const trip = 10 * time.Millisecond
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := openAt(w, trip)[0]
		takeElsewhere(w, manyPermits-1)
		for _, want := range []error{nil, redlock.ErrHeld} {
			begin := time.Now()
			require.ErrorIs(t, errorOf(l.TryAcquire(t.Context(), "exports", time.Minute, redlock.Permits(manyPermits))), want)
			require.Less(t, time.Since(begin), 4*trip+trip/2)
		}
	})
}

// Only a survey finds this permit, and an attempt has time for three such round trips before it asks for the permit.
func TestNodesThatHaveBecomeSlowLeaveTimeToFindAPermitBehindADeadToken(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		require.NoError(t, w.Hold(l, "exports", time.Minute, redlock.Permits(manyPermits)).Release(t.Context()))
		time.Sleep(time.Second)
		w.Each(func(f *world.Node) { f.Delay(250 * time.Millisecond) })
		takeElsewhere(w, manyPermits-1)
		w.GateOf(l, "exports").Store(wire.PermitName("exports", manyPermits-1), newToken("dead"), time.Hour)
		require.NoError(t, errorOf(l.TryAcquire(t.Context(), "exports", time.Minute, redlock.Permits(manyPermits))))
	})
}

// After an outage, a poller begins with a sample again. It may need the rest of its time to outwait a hand-over.
func TestAListedWaiterGoesFromItsSampleStraightToAllPermits(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		node := w.Nodes[0]
		takeElsewhere(w, manyPermits)
		steady := redlock.WithBackoff(100*time.Millisecond, 100*time.Millisecond)
		w.StartWaiting(w.Open(steady), "exports", redlock.Permits(manyPermits))
		time.Sleep(500 * time.Millisecond)
		node.Fail(func(string) string { return "BUSY Redis is busy running a script." })
		time.Sleep(300 * time.Millisecond)
		node.Fail(nil)
		offers := make(chan string, 100)
		node.Intercept(func(_ *server.Peer, args []string) bool {
			if args[0] == "EVALSHA" && args[1] == seam.Scripts.Acquire.SHA && len(offers) < cap(offers) {
				offers <- args[2]
			}
			return false
		})
		time.Sleep(2 * time.Second)
		require.GreaterOrEqual(t, len(offers), 2)
		require.Equal(t, []string{"16", "1000"}, []string{<-offers, <-offers})
	})
}
