package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
)

func TestVoteForAResumptionEndsWithItsConnection(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		l, a := sentAcquire(t, w.Open())
		a.Answer(callTo(0), okAnswer)
		a.cmd = resumeCmd
		w.Nodes[0].Cut()
		time.Sleep(10 * time.Millisecond)
		require.Equal(t, round.ErrStale, l.accept(&a.operation, l.start.Add(time.Minute)))
		require.Equal(t, round.ErrStale, a.round.Cause())
	})
}

// Close would not end such a lock, and nothing would restore it after a restart.
func TestNoLockBeginsIfCloseComesRightAfterItsGrants(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		like := w.Open()
		l, a := sentAcquire(t, deafTable(like, like.nodes.Now))
		a.Answer(callTo(0), okAnswer)
		l.nodes.Shutdown()
		failure := l.Begin(t.Context(), Grants{operation: &a.operation}, l.start.Add(time.Minute))
		require.NotNil(t, failure)
		require.Equal(t, nodeset.ErrClosed, failure.Cause)
	})
}
