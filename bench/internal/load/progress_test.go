package load

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
)

func TestProgressLineTellsThePhase(t *testing.T) {
	start := time.Now()
	l := &Load{start: start, From: start.Add(time.Second), until: start.Add(3 * time.Second)}
	l.recorders = []*result.Recorder{result.NewRecorder(time.Second), result.NewRecorder(time.Second)}
	l.recorders[0].Locks.Add(1000)
	l.recorders[1].Locks.Add(234)
	require.Equal(t, "warming up: 1,234 locks", progressLine(l, start))
	require.Equal(t, "measuring: 0.5 s of 2.0 s, 1,234 locks", progressLine(l, start.Add(1500*time.Millisecond)))
	require.Equal(t, "measuring: 2.0 s of 2.0 s, 1,234 locks", progressLine(l, start.Add(time.Minute)))
	l.fail(errors.New("refused"), start)
	require.Equal(t, "warming up: 1,234 locks, 1 failure", progressLine(l, start))
}
