package guard

import (
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	// rejoinDelay is how long a primary of a Redis Cluster refuses commands with keys after it has loaded its data. A
	// holder cannot restore its keys meanwhile.
	rejoinDelay = 2 * time.Second

	// longestLoad is the longest time that a server is assumed to spend loading its data. Without this limit, a server of
	// any age might have just finished loading, and a failover to an old server would cost a rejoinDelay too.
	longestLoad = 5 * time.Minute
)

// rejoinTime returns for how long the server may refuse keys once it has loaded its data.
func rejoinTime(s *wire.Identity) time.Duration {
	isUnproved := s.Service == wire.ServesReads || s.Service == wire.HidesService && s.Loaded ||
		s.Service == wire.Untried && s.Mode == wire.ClusterMode
	if s.Service == wire.RefusesKeys || isUnproved && s.AtLeast < longestLoad+rejoinDelay {
		return rejoinDelay
	}
	return 0
}

// allowForRejoin adjusts n.Exposed and n.RestoreBy, the deadlines for holders to restore their keys, after a Cluster's
// primaries have restarted or changed. sent is when INFO was sent. load is nil unless a primary has just loaded its data.
//
// While the youngest primary refuses keys, holders get rejoinDelay plus [Grace] from the earliest instant at which it can have
// finished loading, less the drift of our clock and of a rival's clock. No rival counts the Cluster's vote before then:
//
//   - By default, a rival waits until the primary has run for a TTL. The other cases are those of GuardBrief.
//   - A rival that finds the primary refusing keys waits for rejoinDelay plus Grace. If the primary serves keys,
//     rejoinDelay is over, and the rival waits for Grace. A primary that is still loading has no vote.
//   - A rival that cannot tell, because it has a non-Cluster URL or may not access the key that the greeting tries, waits for
//     rejoinDelay plus Grace ([rejoinTime]). So does a rival that finds the primary serving only reads.
//
// A rival whose TTL is shorter than the load votes as soon as the primary serves keys, because the primary has run for that
// TTL. So a holder that gets the extra time must stop if it finds another token (n.Contested).
//
// A rival tests only the primary that looks youngest to it. If a different primary has loaded data, the rival's Grace can end
// as soon as that primary serves keys. So unless load.IsEvident rules this out, holders must have stopped by then.
func (s *Settings) allowForRejoin(n *Identity, info wire.Identity, sent clock.Instant, load *slotdate.Load) {
	loaded := sent.Add(-info.AtMost)
	if load != nil {
		n.Exposed = clock.Earlier(n.Exposed, load.EndedAfter.Add(Grace))
		if load.IsEvident && info.AtMost <= longestLoad {
			loaded = clock.Later(loaded, load.EndedAfter)
			n.Contested = true
		}
	}
	if info.Service == wire.RefusesKeys {
		votes := loaded.Add(rejoinDelay + Grace - 2*s.Allowance(rejoinDelay))
		n.Exposed, n.RestoreBy = clock.Later(n.Exposed, votes), clock.Later(n.RestoreBy, votes)
	}
}

// isCluster reports whether the node's run is that of a whole Cluster. The node's name is then only the address of one of
// its servers, which may have had no part in a restart.
func (n *Identity) isCluster() bool { return strings.Contains(n.runID, wire.PrimaryRun("", "")) }

// endsFirstContact reports whether s differs from a Cluster's first INFO only by primaries that were running then, but answered
// too late. That changes the Cluster's combined run_id without a failover, so the uptime still gives the node's age.
func (n *Identity) endsFirstContact(s wire.Identity, now clock.Instant) bool {
	return n.Runs == 1 && wire.Completes(n.runID, s.RunID) && now.Add(-s.AtLeast).Since(n.met) <= 0
}

const (
	// maxLead is the most by which a new primary's clock may be ahead, expiring keys early, in a failover that counts as
	// lossless. The tolerance grows with the caller's TTL, and needs this cap because the holder's TTL may be shorter.
	maxLead = 100 * time.Millisecond

	// proofTime is how long the callers of a shard wait for proof that its failover has lost no keys, instead of being
	// refused. Otherwise the call by which a Locker finds the failover would always fail.
	proofTime = 250 * time.Millisecond
)

// Slots returns the record of when each slot of a node may last have lost keys. A node that is a Cluster must update it.
func (g *Guard) Slots(node int) *slotdate.Book { return &g.slots[node] }

// pause returns how much longer the node with identity n has no vote on r, or 0 or less if it can vote. A Cluster can vote
// if it is old enough, or if the key's slot has lost no keys for long enough ([Guard.dateOf]).
func (g *Guard) pause(node int, n *Identity, r Request, now clock.Instant) time.Duration {
	left := max(g.votesIn(n, r, now), g.settlesIn(n, r, now))
	if left <= 0 {
		return left
	}
	if date, ok := g.dateOf(node, r); ok {
		return min(left, g.window(g.longest(r))-now.Ago(date))
	}
	return left
}

// HasKept reports whether a node is a Cluster that is known to still have a lock stored storedAgo before now, whatever has
// happened to its primaries since. The holder of such a lock may go on without a restore: other clients may count the
// Cluster's vote at once, but that vote is a refusal. The answer may not cover a restart that is noticed during the call.
func (g *Guard) HasKept(node int, r Request, storedAgo time.Duration, now clock.Instant) bool {
	date, ok := g.dateOf(node, r)
	return ok && storedAgo < now.Ago(date)
}

// dateOf returns the instant since which the slot of r has lost no keys. ok is false unless the node is a Cluster that knows it.
func (g *Guard) dateOf(node int, r Request) (date clock.Instant, ok bool) {
	if !g.hasDates(node, r) {
		return date, false
	}
	return g.slots[node].Date(g.slotOf(r), g.toleratedLead(r))
}

// toleratedLead is how far a new primary's clock may be ahead. Keys then expire early, which may use a quarter of the drift allowance.
func (g *Guard) toleratedLead(r Request) time.Duration { return min(g.Allowance(r.TTL)/4, maxLead) }

// proofDue returns until when r should wait for proof that a failover has lost no keys, or zero if no proof is pending.
func (g *Guard) proofDue(node int, r Request) (due clock.Instant) {
	if g.hasDates(node, r) {
		if seen, ok := g.slots[node].UnprovedSince(g.slotOf(r), g.toleratedLead(r)); ok {
			return seen.Add(proofTime)
		}
	}
	return due
}

func (g *Guard) hasDates(node int, r Request) bool { return r.Key != "" && g.slots[node].HasDates() }

// slotOf returns the Cluster slot that has all keys of a lock, including its permits and its waiting list.
func (g *Guard) slotOf(r Request) int { return wire.Slot(g.Prefix + r.Key) }
