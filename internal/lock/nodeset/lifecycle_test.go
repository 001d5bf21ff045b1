package nodeset_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/test/world"
)

// withNodes runs a test that calls Shutdown itself. The Locker's Close then does nothing, so Stop is called here.
func withNodes(t *testing.T, test func(t *testing.T, nodes *nodeset.Set)) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		nodes := nodesOf(w.Open())
		defer func() { require.NoError(t, nodes.Stop(time.Second)) }()
		test(t, nodes)
	})
}

func timeOf(f func()) time.Duration {
	begin := time.Now()
	f()
	return time.Since(begin)
}

func TestShutdownRefusesNewCallsAndGoroutines(t *testing.T) {
	withNodes(t, func(t *testing.T, nodes *nodeset.Set) {
		require.NoError(t, nodes.Err(t.Context()))
		require.True(t, nodes.Shutdown())
		require.False(t, nodes.Shutdown(), "only the first call")
		require.Error(t, nodes.Context().Err())
		require.ErrorIs(t, nodes.Err(t.Context()), nodeset.ErrClosed)
		require.False(t, nodes.Enter())
		require.False(t, nodes.Go(func() error { return errors.New("it ran after Shutdown") }))
		require.Zero(t, timeOf(func() { nodes.AwaitCalls(time.Minute) }), "a refused call is not under way")
	})
}

func TestAwaitCallsReturnsWhenTheLastCallLeaves(t *testing.T) {
	withNodes(t, func(t *testing.T, nodes *nodeset.Set) {
		require.True(t, nodes.Enter())
		nodes.Leave() // an idle moment before Shutdown does not count
		for _, d := range []time.Duration{time.Second, 2 * time.Second} {
			require.True(t, nodes.Enter())
			time.AfterFunc(d, nodes.Leave)
		}
		nodes.Shutdown()
		require.Equal(t, 2*time.Second, timeOf(func() { nodes.AwaitCalls(time.Minute) }))
	})
}

func TestAwaitCallsGivesUpAtItsLimit(t *testing.T) {
	withNodes(t, func(t *testing.T, nodes *nodeset.Set) {
		require.True(t, nodes.Enter())
		defer nodes.Leave()
		nodes.Shutdown()
		require.Equal(t, time.Second, timeOf(func() { nodes.AwaitCalls(time.Second) }))
	})
}

func TestStopWaitsForGoroutinesAndReturnsTheirError(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		nodes, failure := nodesOf(w.Open()), errors.New("a late failure")
		require.True(t, nodes.Go(func() error {
			<-nodes.Context().Done()
			time.Sleep(100 * time.Millisecond)
			return failure
		}))
		nodes.Shutdown()
		require.ErrorIs(t, nodes.Stop(time.Second), failure)
	})
}
