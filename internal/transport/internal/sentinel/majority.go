package sentinel

import (
	"context"
	"slices"
	"strings"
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
// set instead, by telling when most of its peers have last answered its pings. A short URL may be only a part of the set, so its
// Sentinels must also reach some peers ([Set.peersToReach]).
const maxSilence = 2 * time.Second

// Overlap is for how long after a failover a reply of the former primary can still count: a client may lose the Sentinels on the
// other side just as they promote the replica.
const Overlap = maxSilence

// The callers of the Set's methods in this file hold s.mu, except those of confirm.

// noteTouch updates s.inTouch. Answers count only once there is a primary, because a Sentinel may name its successor.
func (s *Set) noteTouch() {
	if s.primary == nil {
		return
	}
	half := (len(s.given) + 1) / 2
	for _, m := range s.members {
		if m.named == "" || s.mayNameSuccessor(m) {
			continue
		}
		peers := m.view.peers
		s.hasSeenFive = s.hasSeenFive || m.view.reaches(4)
		answeredAt := m.asked
		if needed := s.peersToReach(m); needed > 0 {
			answeredAt = clock.Earlier(answeredAt, peers.reached(needed))
		}
		m.answeredAt = clock.Later(m.answeredAt, answeredAt)
		// A Sentinel without peers may only have restarted on the small side. After a reset there, it lists only that side.
		s.inTouch = clock.Later(s.inTouch, peers.reached(max(1, peers.forMajority(), half-1)))
	}
	answered := make([]clock.Instant, len(s.given))
	for i, m := range s.given {
		answered[i] = m.answeredAt
	}
	sortLatestFirst(answered)
	s.inTouch = clock.Later(s.inTouch, answered[half-1])
}

// mayNameSuccessor reports whether m names another server than the primary, and may know better than the Set.
func (s *Set) mayNameSuccessor(m *member) bool {
	t := s.primary
	switch {
	case s.servers.same(m.named, t.addr):
		return false
	case m.view.epoch != unknown && t.known.epoch != unknown:
		return m.view.isAheadOf(t.known)
	}
	lags := !s.lagsUntil.Over(m.asked)
	return !lags && s.servers.role(m.named) != wire.Replica
}

// peersToReach returns how many peers a Sentinel of the URL must reach for its own answer to count. That cannot be half of its
// list, because Sentinels never forget a peer, and a healthy set whose pods get new IDs lists more dead peers than living ones. So
// a set is taken to have three Sentinels, or five if the Set has seen that many alive.
func (s *Set) peersToReach(m *member) int {
	switch listed := m.view.peers.listed; {
	case !s.isShort():
		return 0
	case s.hasSeenFive && listed >= 4:
		return 2
	case len(s.given) <= 2 && listed >= 2:
		return 1
	}
	return 0
}

// isShort reports whether half of the URL may be less than half of the set. Each question then asks for the peers too.
func (s *Set) isShort() bool { return len(s.given) <= 2 || len(s.given) <= 4 && s.hasSeenFive }

// reaches reports whether the Sentinel was in touch with n peers when it gave this view.
func (v view) reaches(n int) bool {
	return n == 0 || n <= len(v.peers.replied) && v.asked.Add(-maxSilence).Over(v.peers.reached(n))
}

// peerList is what a Sentinel has told of the other Sentinels. It is zero if its user may not ask.
type peerList struct {
	listed  int             // how many it remembers, whether alive or not
	replied []clock.Instant // when each peer that is alive has last answered its ping, the latest first
}

// readPeers reads the reply to a SENTINEL SENTINELS that was sent at asked.
func readPeers(peers []map[string]string, asked clock.Instant) peerList {
	list := peerList{listed: len(peers)}
	for _, peer := range peers {
		silence, pending := ageIn(peer, "last-ok-ping-reply"), ageIn(peer, "last-ping-sent")
		// A Sentinel that has just started dates a peer's reply and its own pending ping from that start, until the peer replies.
		hasReplied := (pending == 0 || silence-pending > 10*time.Millisecond) && !strings.Contains(peer["flags"], "disconnected")
		// When a partition heals, a peer answers pings before its next hello tells of the failover.
		if hasReplied && ageIn(peer, "last-hello-message") < maxLag {
			list.replied = append(list.replied, asked.Add(-silence))
		}
	}
	sortLatestFirst(list.replied)
	return list
}

// reached returns an instant since which the Sentinel has heard from n peers, or zero if there is none. n is positive.
func (p peerList) reached(n int) (since clock.Instant) {
	if n > len(p.replied) {
		return since
	}
	return p.replied[n-1]
}

// forMajority returns with how many peers the Sentinel is most of the set that it remembers.
func (p peerList) forMajority() int { return (p.listed + 1) / 2 }

func sortLatestFirst(instants []clock.Instant) {
	slices.SortFunc(instants, func(a, b clock.Instant) int { return b.Time().Compare(a.Time()) })
}

// ageIn returns a field of a reply to SENTINEL SENTINELS that counts milliseconds. A missing field counts as long ago, and so
// does a negative one, which a Sentinel tells after its clock was set back.
func ageIn(peer map[string]string, field string) time.Duration {
	age, err := time.ParseDuration(peer[field] + "ms")
	if err != nil || age < 0 {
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
		return !slices.ContainsFunc(s.members, owesView) && !s.servers.anyOpen() // a probe may show that two addresses are one server
	})
	return err
}
