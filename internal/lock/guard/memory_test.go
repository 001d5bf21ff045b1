package guard

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A former guard has got one reply from a server. Ten seconds later, a new guard with the same Memory meets the server.
func TestNewGuardSkipsTheGraceOnlyIfAFormerGuardFoundTheRunReady(t *testing.T) {
	now, ready := after(10*time.Second), Info{RunID: "a", AtLeast: 10 * time.Second, AtMost: 11 * time.Second, Loaded: true}
	for name, c := range map[string]struct {
		former  Info
		replies []Info
		wait    time.Duration
	}{
		"it was ready":              {Info{RunID: "a", Loaded: true}, []Info{ready}, 0},
		"it was loading":            {Info{RunID: "a", Loaded: true, Loading: true}, []Info{ready}, Grace},
		"both have missed a run_id": {Info{}, []Info{ready, {}, ready}, Grace},
	} {
		former, g := newGuard(1, after(0)), newGuard(1, now)
		former.Memory = new(Memory)
		g.Memory = former.Memory
		former.Met(0, c.former, after(0), after(0))
		for _, reply := range c.replies {
			g.Met(0, reply, now, now)
		}
		require.Equal(t, c.wait, g.VotesIn(0, Request{TTL: time.Minute}, now), name)
	}
}

func TestMemoryDoesNotGrowWithEveryRestart(t *testing.T) {
	var m Memory
	for run := range 2 * maxRemembered {
		m.earliest(strconv.Itoa(run), after(0))
	}
	require.LessOrEqual(t, len(m.ready), maxRemembered)
}
