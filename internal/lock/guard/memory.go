package guard

import (
	"sync"

	"github.com/redlock-go/redlock/internal/clock"
)

// maxRemembered bounds a [Memory], which forgets all runs when it is full.
const maxRemembered = 1024

// Memory lets restart guards share since when each run of a server has accepted commands, which servers do not report.
// Without it, each new guard would again withhold a restarted server's votes for [Grace]. It is safe for concurrent use.
type Memory struct {
	mu    sync.Mutex
	ready map[string]clock.Instant // for each run_id, since when that run has taken commands; guarded by mu
}

// earliest records that a run accepts commands by the instant ready, and returns the earliest instant recorded for the run.
func (m *Memory) earliest(runID string, ready clock.Instant) clock.Instant {
	m.mu.Lock()
	defer m.mu.Unlock()
	if known, ok := m.ready[runID]; ok {
		ready = clock.Earlier(ready, known)
	} else if m.ready == nil || len(m.ready) >= maxRemembered {
		m.ready = make(map[string]clock.Instant)
	}
	m.ready[runID] = ready
	return ready
}
