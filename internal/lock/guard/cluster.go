package guard

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	// rejoinDelay is how long a primary of a Redis Cluster refuses commands with keys after it has loaded its data. A
	// holder cannot restore its keys meanwhile, and through a wrapper it cannot even see the restart.
	rejoinDelay = 2 * time.Second

	// longestLoad limits the loads that holders and rivals allow for, so that a failover to an old server costs no
	// rejoinDelay.
	longestLoad = 5 * time.Minute
)

// rejoinTime returns for how long the server may refuse keys once it has loaded its data.
func (s Info) rejoinTime() time.Duration {
	if s.ClusterDown || s.MayRejoin {
		return rejoinDelay
	}
	return 0
}

// allowForRejoin sets the holders' deadlines on a new run of a Cluster, which was asked for info at sent. load may be nil.
//
// While the youngest primary refuses keys, holders have rejoinDelay and the Grace from the earliest instant at which it can
// have loaded its data, less an allowance each for our clock and a rival's. No rival counts its vote before then:
//
//   - One that has met the former run waits for a TTL, unless it has GuardBrief, with which it acts like a new one.
//   - A new one that finds the primary refusing keys waits for both times. If it finds it serving, as a wrapper usually
//     does, rejoinDelay is over, and it waits for the Grace. A primary that is still loading has no vote.
//   - One that cannot find out, because it has a plain URL or no right to the greeting's key, waits for both (MayRejoin).
//     So does one that finds the primary serving only reads. Versions from before 0.1.0 wait only for the Grace in these
//     cases, so docs/upgrading.md has a step for them.
//
// A rival tries only the primary that looks youngest to it. If that may be another one than has loaded data, the rival's
// Grace can end as soon as the latter serves keys, so the holders there must have stopped by then.
func (s *Settings) allowForRejoin(n *Identity, info Info, sent clock.Instant, load *slotdate.Load) {
	loaded := sent.Add(-info.AtMost)
	if load != nil {
		n.Exposed = clock.Earlier(n.Exposed, load.EndedAfter.Add(Grace))
		if load.IsEvident && info.AtMost <= longestLoad {
			loaded = clock.Later(loaded, load.EndedAfter)
			n.Contested = true
		}
	}
	if info.ClusterDown {
		votes := loaded.Add(rejoinDelay + Grace - 2*s.Allowance(rejoinDelay))
		n.Exposed, n.RestoreBy = clock.Later(n.Exposed, votes), clock.Later(n.RestoreBy, votes)
	}
}

// endsFirstContact reports whether a reply to INFO only adds primaries of a cluster that were too slow for the first
// one, and have not started since. That is not a failover, so the uptime tells the node's age, as it did then.
func (n *Identity) endsFirstContact(s Info, now clock.Instant) bool {
	return n.Runs == 1 && wire.Completes(n.runID, s.RunID) && now.Add(-s.AtLeast).Since(n.met) <= 0
}

const (
	// maxLead limits how far a new primary's clock may be ahead, however long the caller's TTL is, because the holder's
	// TTL may be shorter.
	maxLead = 100 * time.Millisecond

	// proofTime is how long after a failover the callers of that shard wait for its proof instead of being refused.
	// Otherwise the call by which a Locker finds the failover would always fail.
	proofTime = 100 * time.Millisecond
)

// Slots returns the dates of a node's slots, which the node must keep if it is a Cluster.
func (g *Guard) Slots(node int) *slotdate.Book { return &g.slots[node] }

// pause returns how long a node, whose identity is n, has no vote on r; 0 or less if it has one. A Cluster has a vote
// if either the rule of age or the date of the key's slot allows it.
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

// HasKept reports whether a node is a Cluster that is known to have a lock that it stored so long ago, whatever has
// happened to its primaries since. The holder of such a lock may go on without a restore: other clients may count the
// Cluster's vote at once, but that vote is a refusal. The answer holds for the run that the node had before the call.
func (g *Guard) HasKept(node int, r Request, storedAgo time.Duration, now clock.Instant) bool {
	date, ok := g.dateOf(node, r)
	return ok && storedAgo < now.Ago(date)
}

// dateOf returns the date of the slot of r, if the node is a Cluster and has one.
func (g *Guard) dateOf(node int, r Request) (date clock.Instant, ok bool) {
	if !g.hasDates(node, r) {
		return date, false
	}
	tolerance := min(g.Allowance(r.TTL)/4, maxLead) // the rest of the allowance is for the clocks' rates
	return g.slots[node].Date(g.slotOf(r), tolerance)
}

// proofDue returns until when r should wait for the proof of a failover. The result is long ago if none is awaited.
func (g *Guard) proofDue(node int, r Request) (due clock.Instant) {
	if g.hasDates(node, r) {
		if seen, ok := g.slots[node].UnprovedSince(g.slotOf(r)); ok {
			return seen.Add(proofTime)
		}
	}
	return due
}

func (g *Guard) hasDates(node int, r Request) bool { return r.Key != "" && g.slots[node].HasDates() }

// slotOf returns the slot of a lock. A Cluster keeps all its keys, permits and side keys there.
func (g *Guard) slotOf(r Request) int { return wire.Slot(g.Prefix + r.Key) }
