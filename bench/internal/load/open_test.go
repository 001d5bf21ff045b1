package load

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/settings"
	"github.com/redlock-go/redlock/internal/test/world"
)

// This test bypasses Open, whose metronome would stop virtual time.
func TestOpenLoopStartsWhatTheScheduleSays(t *testing.T) {
	s, err := settings.Parse([]string{"-embed", "-rate", "100", "-d", "500ms", "-c", "20"})
	require.NoError(t, err)
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := newLoad(t.Context(), []*redlock.Locker{w.Open()}, newVotes(nil, ""), s)
		l.Run(t.Context())
		r := l.Result(s, "embedded", make([]result.Node, len(w.Nodes)), false)
		require.Equal(t, "open", r.Inputs.Loop)
		require.Equal(t, 750.0, r.Inputs.WaitMs)
		require.EqualValues(t, 50, r.Schedule.Scheduled)
		require.Empty(t, r.Failures)
		require.Len(t, r.Timeline, 5)
		for _, m := range r.Timeline {
			require.EqualValues(t, 10, m.Acquired)
		}
		require.Contains(t, r.Notes[0], "scheduled start")
	})
}
