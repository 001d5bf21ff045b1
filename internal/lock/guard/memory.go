package guard

import (
	"sync"

	"github.com/redlock-go/redlock/internal/clock"
)

// maxRemembered bounds a [Memory], which forgets all runs when it is full.
const maxRemembered = 1024

// Memory tells guards since when a run of a server has taken commands, if an earlier guard has met it. A server does
// not tell that, so each new guard would otherwise wait for the Grace again. It is safe for concurrent use.
type Memory struct {
	mu    sync.Mutex
	ready map[string]clock.Instant // for each run_id, since when that run has taken commands; guarded by mu
}

// earliest notes that a run takes commands from ready on at the latest, and returns the earliest such instant so far.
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
