package redistest

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

// historyLimit is the number of events kept.
const historyLimit = 40

// history records what was done to a server or a proxy, and when. A failing test logs it. The zero
// value is ready to use. It is safe for concurrent use.
type history struct {
	mu      sync.Mutex
	begin   time.Time // of the first event
	events  []string
	earlier int // events no longer kept
}

func (h *history) note(event string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.begin.IsZero() {
		h.begin = time.Now()
	}
	if len(h.events) == historyLimit {
		h.events = append(h.events[:0], h.events[1:]...)
		h.earlier++
	}
	h.events = append(h.events, fmt.Sprintf("+%v %s", time.Since(h.begin).Round(time.Millisecond), event))
}

func (h *history) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	events := strings.Join(h.events, ", ")
	if h.earlier > 0 {
		return fmt.Sprintf("(%d earlier) %s", h.earlier, events)
	}
	return events
}
