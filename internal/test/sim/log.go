package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// event is one line of the log. It is formatted only if somebody reads it.
type event struct {
	at     time.Duration // virtual, since the run began
	who    string
	format string
	args   []any // no pointers to variables
}

func (e event) String() string {
	return fmt.Sprintf("%13.6fms  %-7s %s", float64(e.at)/1e6, e.who, fmt.Sprintf(e.format, e.args...))
}

// mostEvents keeps an endless run from using all memory. Normal runs have a hundredth of it.
const mostEvents = 1_000_000

// eventLog is the log of one run, in true time.
type eventLog struct {
	begin time.Time

	mu     sync.Mutex
	events []event
}

func (l *eventLog) add(who, format string, args ...any) {
	at := time.Since(l.begin)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.events) == mostEvents {
		panic(fmt.Sprintf("too many events; the last is at %v: %s %s", at, who, fmt.Sprintf(format, args...)))
	}
	l.events = append(l.events, event{at, who, format, args})
}

// sorted orders the events by time and source. Goroutines write their events of one instant in
// random order.
func (l *eventLog) sorted() []event {
	l.mu.Lock()
	defer l.mu.Unlock()
	events := slices.Clone(l.events)
	slices.SortStableFunc(events, func(a, b event) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.who, b.who))
	})
	return events
}

func (l *eventLog) String() string {
	var b strings.Builder
	for _, e := range l.sorted() {
		b.WriteString(e.String())
		b.WriteByte('\n')
	}
	return b.String()
}
