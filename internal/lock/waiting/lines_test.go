package waiting

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

func newLines() *Lines { return linesWithBackoff(0) }

func linesWithBackoff(backoff time.Duration) *Lines {
	return New(Config{
		Now: clock.Now, Backoff: backoff, Channel: "me", Leave: func(string, string, int) {}, Verify: func(string, []string) {},
	})
}

// crew is callers of one process that come, sleep at a gate, get locks and go, in any order.
type crew struct {
	lines   *Lines
	callers []*Caller
}

func (c *crew) check(t require.TestingT) {
	owner := make(map[*Place]*Caller)
	for _, w := range c.callers {
		if w.queued != nil {
			require.Empty(t, w.Places, "in a queue with a place in another line")
			require.Equal(t, w.permits, w.queued.used(), "in the queue of a free line")
			require.Contains(t, w.queued.queue, w)
			require.Contains(t, w.Keys, w.queued.Key)
			continue
		}
		select {
		case <-w.Seated:
			require.Len(t, w.Places, len(w.Keys), "seated halfway")
		default:
		}
		require.Contains(t, []int{0, 1, len(w.Keys)}, len(w.Places))
		for _, ln := range w.Places {
			require.NotEqual(t, vacant, ln.state)
			require.Nil(t, owner[ln], "two callers at the head of %s", ln.Key)
			owner[ln] = w
		}
	}
	for key, ln := range c.lines.byKey {
		require.LessOrEqual(t, len(ln.places), ln.permits)
		require.True(t, slices.ContainsFunc(ln.places, func(p *Place) bool { return owner[p] != nil }), "the line of %v is forgotten with its last user", key)
		require.True(t, slices.IsSortedFunc(ln.queue, func(a, b *Caller) int { return int(a.arrival) - int(b.arrival) }))
	}
}

func (c *crew) goes(w *Caller) {
	c.lines.Quit(w)
	c.callers = slices.DeleteFunc(c.callers, func(v *Caller) bool { return v == w })
}

func TestCallersHaveAllTheirPlacesOrWaitWithOneAtMost(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := &crew{lines: newLines()}
		pick := func(is func(*Caller) bool) *Caller {
			some := slices.DeleteFunc(slices.Clone(c.callers), func(w *Caller) bool { return !is(w) })
			if len(some) == 0 {
				t.Skip("nobody")
			}
			return rapid.SampledFrom(some).Draw(t, "caller")
		}
		t.Repeat(map[string]func(*rapid.T){
			"comes": func(t *rapid.T) {
				keys := rapid.SliceOfNDistinct(rapid.SampledFrom(strings.Split("abcde", "")), 1, 4, rapid.ID).Draw(t, "keys")
				slices.Sort(keys)
				w := NewCaller(keys, rapid.IntRange(1, 2).Draw(t, "permits"))
				c.callers = append(c.callers, &w)
				require.Equal(t, c.lines.Seat(&w), w.queued == nil)
			},
			"sleeps": func(t *rapid.T) {
				w := pick(func(w *Caller) bool { return w.queued == nil && len(w.Places) == len(w.Keys) })
				w.List = rapid.SampledFrom(w.Places).Draw(t, "blocked")
				c.lines.Keep(w)
			},
			"wakes": func(t *rapid.T) { c.lines.Seat(pick(func(w *Caller) bool { return w.queued == nil })) },
			"goes":  func(t *rapid.T) { c.goes(pick(func(*Caller) bool { return true })) },
			"":      func(t *rapid.T) { c.check(t) },
		})
		for served := 0; len(c.callers) > 0; served++ { // each attempt or sleep ends, and all get their turn
			i := slices.IndexFunc(c.callers, func(w *Caller) bool { return w.queued == nil })
			require.GreaterOrEqual(t, i, 0, "everybody waits for somebody")
			if w := c.callers[i]; c.lines.Seat(w) {
				c.goes(w)
			}
			c.check(t)
			require.Less(t, served, 10_000, "the callers chase each other")
		}
		require.Zero(t, c.lines.Len())
		require.Empty(t, c.lines.byEntry)
	})
}

// A line is forgotten while a timer still looks after it. The next line of the key must stay known, or its
// callers and later ones would have a place each.
func TestALineThatWasForgottenDoesNotTakeTheNextOneWithIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := linesWithBackoff(time.Second)
		id := lineID{Key: "orders", permits: 1}
		first := &line{lines: s, lineID: id, crowded: s.cfg.Now()}
		next := &line{lines: s, lineID: id}
		s.mu.Lock()
		s.byKey[id] = first
		s.drop(first) // crowded: a timer will look again
		first.crowded = clock.Instant{}
		s.drop(first)
		s.byKey[id] = next
		s.mu.Unlock()
		time.Sleep(2 * s.cfg.Backoff)
		s.mu.Lock()
		defer s.mu.Unlock()
		require.Same(t, next, s.byKey[id])
	})
}

func TestAKeyIsCrowdedForAWhileAfterOthersWereSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := linesWithBackoff(time.Second)
		w := NewCaller([]string{"orders"}, 1)
		require.True(t, s.Seat(&w))
		require.False(t, w.List.IsQueue(s.cfg.Now()))
		w.List.Crowd()
		s.Quit(&w)
		time.Sleep(time.Second - 1)
		again := NewCaller([]string{"orders"}, 1)
		require.True(t, s.Seat(&again))
		require.True(t, again.List.IsQueue(s.cfg.Now()), "the line is remembered")
		time.Sleep(time.Nanosecond)
		require.False(t, again.List.IsQueue(s.cfg.Now()))
		s.Quit(&again)
		time.Sleep(2 * time.Second)
		require.Zero(t, s.Len())
	})
}

// The process is in one list for a key at a time, and leaves it with its last caller.
func TestAListIsLeftWhenAnotherIsEnteredAndAtTheEnd(t *testing.T) {
	type left struct {
		key  string
		gate int
	}
	var all []left
	s := newLines()
	s.cfg.Leave = func(key, _ string, gate int) { all = append(all, left{key, gate}) }
	w := NewCaller([]string{"orders"}, 1)
	require.True(t, s.Seat(&w))
	enter := func(gate int) int64 {
		caller, _ := w.List.Enter(gate)
		return caller.Since
	}
	require.Zero(t, enter(1))
	w.List.Entered(wire.Place{Since: 17, Listed: true}, NoPermit)
	require.EqualValues(t, 17, enter(1), "it keeps its place")
	require.Empty(t, all)
	require.True(t, w.List.IsQueue(clock.Now()), "whoever comes next asks the gate, too")
	require.Zero(t, enter(2), "another list")
	require.Equal(t, []left{{"orders", 1}}, all)
	require.True(t, w.List.Release(2), "the release takes it off")
	require.False(t, w.List.Release(2))
	require.Len(t, all, 1)
	w.List.Enter(0)
	require.False(t, w.List.Release(2), "the release goes to another gate")
	w.List.Enter(0)
	s.Quit(&w)
	require.Equal(t, []left{{"orders", 1}, {"orders", 0}, {"orders", 0}}, all)
}

func TestTheTimeOfAHolderIsCountedAnewForEachToken(t *testing.T) {
	ln := &Place{line: &line{lines: newLines()}}
	for _, c := range []struct {
		at    time.Duration
		token string
		long  time.Duration
		look  bool
	}{
		{0, "theirs", 0, false},
		{1, "theirs", 1, false},
		{2, "theirs", 2, true},
		{3, "theirs", 3, false},
		{12, "", 0, false},
		{13, "theirs", 0, false},
	} {
		now := after(c.at * time.Second)
		require.Equal(t, c.long*time.Second, ln.Sighted(c.token, now), "at %d", c.at)
		require.Equal(t, c.look, ln.ShouldLook(now), "at %d", c.at)
	}
	ln.lines.Pass([]*Place{ln})
	require.Zero(t, ln.Sighted("theirs", after(15*time.Second)), "a lock was there in between")
	require.True(t, ln.ShouldLook(after(15*time.Second)))
}
