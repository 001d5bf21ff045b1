package sentinel

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// In a partition, the side with most Sentinels promotes a replica, while the former primary goes on taking writes, and the
// Sentinel beside it goes on naming it. A client on that side can only tell by the silence of the other Sentinels. So the primary's
// reply to a command counts only if half of the set was in touch within maxSilence before the command was written. Those
// on the other side are then too few for a failover.
//
// Half of the URL's Sentinels prove that by their answers. If they are distant, down or retired, one Sentinel may speak for its
// set instead, by telling when most of its peers have last answered its pings.
const maxSilence = 2 * time.Second

// noteTouch updates s.inTouch after an answer of m. The caller holds s.mu.
func (s *Set) noteTouch(m *member) {
	t := s.primary
	knowsOfSuccessor := t != nil && m.view.isAheadOf(t.known) && !s.servers.same(m.named, t.addr)
	if m.err != nil || knowsOfSuccessor {
		return
	}
	m.answeredAt = m.asked
	answered := make([]clock.Instant, len(s.given))
	for i, given := range s.given {
		answered[i] = given.answeredAt
	}
	slices.SortFunc(answered, func(a, b clock.Instant) int { return b.Time().Compare(a.Time()) })
	s.inTouch = clock.Later(s.inTouch, clock.Later(answered[(len(answered)-1)/2], m.view.reachedMost))
}

// reachedMost returns an instant since which a Sentinel has heard from most of its set, by its reply to a SENTINEL SENTINELS
// that was sent at asked. It returns zero if there is none. A Sentinel without peers may only have restarted on the small side.
func reachedMost(peers []map[string]string, asked clock.Instant) (since clock.Instant) {
	var silences []time.Duration
	for _, peer := range peers {
		silence, pending := ageIn(peer, "last-ok-ping-reply"), ageIn(peer, "last-ping-sent")
		// A Sentinel that has just started dates a peer's reply and its own pending ping from that start, until the peer replies.
		hasReplied := pending == 0 || silence-pending > 10*time.Millisecond
		// When a partition heals, a peer answers pings before its next hello tells of the failover.
		if hasReplied && ageIn(peer, "last-hello-message") < maxLag {
			silences = append(silences, silence)
		}
	}
	needed := (len(peers) + 1) / 2
	if needed == 0 || len(silences) < needed {
		return since
	}
	slices.Sort(silences)
	return asked.Add(-silences[needed-1])
}

// ageIn returns a field of a reply to SENTINEL SENTINELS that counts milliseconds. A missing field counts as long ago.
func ageIn(peer map[string]string, field string) time.Duration {
	age, err := time.ParseDuration(peer[field] + "ms")
	if err != nil {
		return time.Hour
	}
	return age
}

// confirm returns nil once half of the set is known to have been in touch since needed. Unless that is known already, it asks
// the Sentinels for their views, and fails when all have answered or failed, or when limit fires. It sets no time limit of its
// own, which a busy process would miss.
func (s *Set) confirm(ctx context.Context, limit <-chan time.Time, needed clock.Instant) error {
	s.mu.Lock()
	// Views that have sufficed may be about to expire, so only those that have not sufficed delay the next question.
	if now := clock.Now(); !needed.Over(s.inTouch) && (s.needed.Over(s.inTouch) || now.Since(s.viewsWanted) >= askPeriod) {
		s.viewsWanted = now
		for _, m := range s.members {
			m.askSoon()
		}
	}
	s.needed = clock.Later(s.needed, needed)
	asked := s.viewsWanted
	s.mu.Unlock()
	// With a coarse clock, a plain question may bear the same time as the wish for views, so only a view or a failure settles it.
	owesView := func(m *member) bool { return m.owes(asked) || m.err == nil && !asked.Over(m.view.asked) }
	var err error
	s.await(ctx, limit, func() bool {
		if needed.Over(s.inTouch) {
			err = nil
			return true
		}
		err = s.silence()
		return !slices.ContainsFunc(s.members, owesView)
	})
	return err
}

// silence names the Sentinels for which the primary's replies are waiting. The caller holds s.mu.
func (s *Set) silence() error {
	if allFailed(s.members) {
		return s.outage()
	}
	var faults wire.Faults
	for _, m := range s.given {
		if !s.needed.Over(m.answeredAt) {
			faults = append(faults, wire.Fault{Node: m.addr, Err: cmp.Or(m.err, errNoAnswer)})
		}
	}
	return newSetError(fmt.Sprintf("%v, and may have promoted another primary: %v "+
		"(locks go on when half of the URL's Sentinels answer, or one that reaches most of its set)",
		wire.ErrSilentSet, faults), append(faults.Errs(), wire.ErrSilentSet)...)
}
