package promises

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The kinds of holders. A peer has the name of its version instead, followed by peerReader if it reads.
const (
	doReader    = "Do"
	tryDoReader = "TryDo"
	doWriter    = "writer"
	plainWriter = "SET NX"
	peerReader  = " reader"
)

// hold is a time in which a caller was certain to hold the key. All times come from the test's monotonic clock.
type hold struct {
	kind            string
	asked, got, end time.Time
}

func (h hold) reads() bool {
	return h.kind == doReader || h.kind == tryDoReader || strings.HasSuffix(h.kind, peerReader)
}

func (h hold) String() string {
	return fmt.Sprintf("%s from %s for %v", h.kind, h.got.Format("15:04:05.000000"), h.end.Sub(h.got))
}

// history records the holds of one key. It is safe for concurrent use.
type history struct {
	mu    sync.Mutex
	holds []hold
}

// work records a lock that was just granted, and keeps it for d or until it is no longer valid.
func (h *history) work(kind string, asked time.Time, d time.Duration, valid func() bool) {
	got := time.Now()
	var end time.Time
	for now := got; valid(); now = time.Now() { // valid comes after now, so the lock was held at that time
		end = now
		if now.Sub(got) >= d {
			break
		}
		time.Sleep(min(d-now.Sub(got), 10*time.Millisecond))
	}
	if !end.IsZero() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.holds = append(h.holds, hold{kind, asked, got, end})
	}
}

// since returns the finished holds that began at or after a time, in the order of their grants.
func (h *history) since(begin time.Time) []hold {
	h.mu.Lock()
	holds := slices.Clone(h.holds)
	h.mu.Unlock()
	holds = slices.DeleteFunc(holds, func(h hold) bool { return h.got.Before(begin) })
	slices.SortFunc(holds, func(a, b hold) int { return a.got.Compare(b.got) })
	return holds
}

// overlaps compares each hold with the reader and the writer that last longest of those before it. It returns how
// many readers have joined another, and the overlaps that involve a writer.
func overlaps(holds []hold) (joined int, faults []string) {
	var reader, writer hold
	for _, h := range holds {
		if h.got.Before(writer.end) {
			faults = append(faults, fmt.Sprintf("%v, during %v", h, writer))
		}
		if h.got.Before(reader.end) && h.reads() {
			joined++
		} else if h.got.Before(reader.end) {
			faults = append(faults, fmt.Sprintf("%v, during %v", h, reader))
		}
		if h.reads() && h.end.After(reader.end) {
			reader = h
		} else if !h.reads() && h.end.After(writer.end) {
			writer = h
		}
	}
	return joined, faults
}

// awaitTurns waits until every kind has had some turns since a time, and readers have overlapped. It fails as soon
// as a writer has overlapped anything, and returns the figures.
func (h *history) awaitTurns(t *testing.T, begin time.Time, turns int, kinds ...string) string {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		h.requireNoOverlap(t)
		holds := h.since(begin)
		grants, waits := make(map[string]int), make(map[string]time.Duration)
		for _, h := range holds {
			grants[h.kind]++
			waits[h.kind] = max(waits[h.kind], h.got.Sub(h.asked).Round(time.Millisecond))
		}
		joined, _ := overlaps(holds)
		figures := fmt.Sprintf("grants %v, of which %d joined a reader; longest waits %v", grants, joined, waits)
		rarest := slices.MinFunc(kinds, func(a, b string) int { return cmp.Compare(grants[a], grants[b]) })
		if grants[rarest] >= turns && joined >= turns {
			return figures
		}
		require.True(t, time.Now().Before(deadline), "too few turns: %s", figures)
	}
}

func (h *history) requireNoOverlap(t *testing.T) {
	t.Helper()
	_, faults := overlaps(h.since(time.Time{}))
	require.Empty(t, faults[:min(len(faults), 10)], "%d overlaps with a writer", len(faults))
}

func TestCheckerAllowsOnlyReadersToOverlap(t *testing.T) {
	held := func(kind string, got, end int64) hold {
		return hold{kind: kind, got: time.Unix(got, 0), end: time.Unix(end, 0)}
	}
	joined, faults := overlaps([]hold{held(doReader, 1, 4), held(tryDoReader, 2, 3), held(doWriter, 4, 5)})
	require.Equal(t, 1, joined)
	require.Empty(t, faults)
	for _, holds := range [][]hold{
		{held(doReader, 1, 9), held(tryDoReader, 2, 3), held(plainWriter, 4, 5)},
		{held(doWriter, 1, 3), held(doReader, 2, 4)},
		{held(doWriter, 1, 3), held(plainWriter, 2, 4)},
	} {
		_, faults := overlaps(holds)
		require.Len(t, faults, 1, "%v", holds)
	}
}
