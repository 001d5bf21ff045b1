package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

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
