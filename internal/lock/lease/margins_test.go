package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// These tests meet each margin from both sides, with no other safeguard in the way.

// meetRun lets node 0 tell a run_id and an exact age.
func (l *Lease) meetRun(runID string, age time.Duration) {
	now := l.nodes.Now()
	l.nodes.Guard.Met(0, wire.Identity{RunID: runID, AtLeast: age, AtMost: age}, now, now)
}

// leaseOnNewRun returns a lease on a hand-set clock, whose only node has just turned into a server of this age.
func leaseOnNewRun(w *World, age time.Duration) (*Lease, *clock.Instant) {
	l, now := leaseOnHandSetClock(w.Open(), time.Minute)
	l.meetRun("first", time.Hour)
	l.on[0] = presence{token: present, run: 1}
	*now = now.Add(time.Second)
	l.meetRun("second", age)
	return l, now
}

func TestAFailedRestoreEndsALockBeforeTheGraceByTheDriftOfTwoClocks(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		l, now := leaseOnNewRun(w, 0)
		*now = now.Add(2*time.Second - 2*l.table.cfg.Drift.Allowance(2*time.Second) - time.Millisecond)
		l.noteRestore(0, 2, false)
		require.NoError(t, l.Err())
		*now = now.Add(time.Millisecond)
		l.noteRestore(0, 2, false)
		require.ErrorIs(t, l.Err(), ErrLost)
	})
}

func TestARestoreThatFindsTheKeyFreeIsInTimeForTwoSeconds(t *testing.T) {
	for after, want := range map[time.Duration]restoration{2*time.Second - time.Millisecond: inTime, 2 * time.Second: late} {
		InWorld(t, 1, func(t *testing.T, w *World) {
			l, now := leaseOnNewRun(w, 0)
			*now = now.Add(after)
			l.noteGap(0, wire.Healed, l.nodes.Now())
			require.Equal(t, want, l.on[0].found, after)
		})
	}
}

func TestAnUnansweredRestoreFailsBeforeTheDefaultNodeTimeout(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		l, now := leaseOnNewRun(w, 0)
		*now = now.Add(guard.Grace) // so that the failure ends the lock at once
		leases, begun := []*Lease{l}, time.Now()
		l.table.limitFirstTry(newBacklog(l.nodes.Node(0), 2, leases), leases, nil)
		require.ErrorIs(t, l.Err(), ErrLost)
		require.WithinRange(t, time.Now(), begun.Add(200*time.Millisecond), begun.Add(250*time.Millisecond))
	})
}

// Among several nodes, the others may have kept the lock alive while its key expired on this one.
func TestAClusterThatMayHaveTheTokenNeedsARestoreUnlessItIsTheOnlyNode(t *testing.T) {
	for _, c := range []struct {
		nodes    int
		before   presence
		isIntact bool
	}{
		{3, presence{token: present, run: 1}, true},
		{3, presence{token: maybe, run: 1}, false},
		{1, presence{token: maybe, run: 1}, true},
		{1, presence{token: maybe}, false},
		{1, presence{token: absent, run: 1}, false},
	} {
		InWorld(t, c.nodes, func(t *testing.T, w *World) {
			l, now := leaseOnHandSetClock(w.Open(), time.Minute)
			owner := slotdate.Primary{Slots: []slotdate.Range{{Last: wire.Slots - 1}}}
			l.nodes.Guard.Slots(0).Saw(slotdate.Topology{Primaries: []slotdate.Primary{owner}}, now.Add(-time.Hour))
			l.on[0] = c.before
			require.Equal(t, c.isIntact, l.noteIntact(0), "%+v", c)
		})
	}
}

func TestAShownKeyMayLackOneRoundTripWhichTheLockGivesUp(t *testing.T) {
	const roundTrip = 100 * time.Millisecond
	InWorld(t, 1, func(t *testing.T, w *World) {
		l, now := leaseOnNewRun(w, time.Hour)
		h, sent := &healing{lease: l}, *now
		h.Take(nil)
		*now = now.Add(roundTrip)
		least := h.event.ttl - roundTrip
		require.Equal(t, wire.Unknown, h.judgeShown(least-time.Millisecond))
		require.Equal(t, wire.Done, h.judgeShown(least))
		require.Equal(t, l.table.cfg.Drift.Until(sent, least), l.until)
	})
}

func TestAVerifiedKeyThatFallsShortCountsForItsTTLLessTheDrift(t *testing.T) {
	const valid = 30 * time.Second
	InWorld(t, 1, func(t *testing.T, w *World) {
		l, now := leaseOnHandSetClock(w.Open(), time.Minute)
		keptFor := func(left time.Duration) time.Duration {
			return l.keptFor([]wire.Reading{{Token: l.Token(), Left: left}}, l.runsToAsk(), *now, valid, 0)
		}
		drift := l.table.cfg.Drift
		enough := drift.TTLFor(valid) - drift.Constant()
		require.Equal(t, valid, keptFor(enough))
		short := enough - time.Millisecond
		require.Equal(t, short-drift.Margin(short), keptFor(short))
	})
}

func TestTheWallClockMayJumpAheadByATenthOfASecond(t *testing.T) {
	for jump, isDoubted := range map[time.Duration]bool{100 * time.Millisecond: false, 101 * time.Millisecond: true} {
		InWorld(t, 1, func(t *testing.T, w *World) {
			table := w.Hold("orders", time.Minute).table
			table.mu.Lock()
			table.cfg.WallClock = func() time.Time { return time.Now().Add(jump) }
			table.mu.Unlock()
			time.Sleep(time.Second)
			table.mu.Lock()
			defer table.mu.Unlock()
			require.Equal(t, isDoubted, table.doubted != clockDoubt{}, jump)
		})
	}
}

// The restore may have been answered after the question.
func TestAMissingKeyIsALossOnlyIfNoRestoreWasDueAtTheQuestion(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		l, now := leaseOnNewRun(w, 0)
		beforeRestart, beforeRestore := askedRuns{1}, l.runsToAsk()
		l.on[0].run = 2
		missing := []wire.Reading{{Answered: true}}
		for _, asked := range []askedRuns{beforeRestart, beforeRestore} {
			require.Equal(t, time.Minute, l.keptFor(missing, asked, now.Add(time.Hour), time.Minute, 0))
			require.False(t, l.endIfGone(missing, asked))
		}
		require.Zero(t, l.keptFor(missing, l.runsToAsk(), *now, time.Minute, 0))
	})
}

// A later release could free the next lock with the same token.
func TestTheReleaseOfATokenThatMayReturnIsSentOnlyWithinTheNodeTimeout(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		l, now := leaseOnHandSetClock(w.Open(), time.Minute)
		l.repeats = true
		require.NoError(t, l.tooLate(now.Add(-l.nodes.Timeout())))
		require.Error(t, l.tooLate(now.Add(-l.nodes.Timeout()-time.Millisecond)))
	})
}
