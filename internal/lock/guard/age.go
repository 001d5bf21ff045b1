package guard

import (
	"math"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

const (
	// Grace is the time that holders have to restore their keys after all nodes have restarted.
	Grace = 2 * time.Second

	// Nodes count as started together if their starts may be this close. Uptimes are in whole
	// seconds, so only starts more than 3 s apart are always told apart, or 5 s before Redis 7.
	spread = 900 * time.Millisecond

	// absentAfter is how long after its start a new deployment waits for a minority that has never
	// answered.
	absentAfter = 45 * time.Second
)

// Settings control how a guard judges.
type Settings struct {
	Off, Strict bool
	Brief       bool                                  // the window is the Grace at most
	OpaqueToo   bool                                  // a common restart is an exception even behind clients that hide their connections
	Memory      *Memory                               // shared with other guards; may be nil
	MaxTTL      time.Duration                         // the longest TTL of any client; 0: that of each Request
	Allowance   func(ttl time.Duration) time.Duration // for drift
	Prefix      string                                // of all keys
}

// Request is what a caller asks for, and so what other clients may hold.
type Request struct {
	TTL, MinHold time.Duration
	Key          string // any key of the lock, without the Prefix; "" stands for all keys
}

// Identity is what is known of a node and of its present run. A server tells its uptime in whole seconds, so its start
// is only known to lie between two instants. These are the instants of a restart of all nodes, in their usual order:
//
//	earliest   Started   ready   met      Exposed   RestoreBy   we count its votes
//	───┬──────────┬────────┬──────┬──────────┬──────────┬─────────┬────► time
//	   └───────────────── Grace ─────────────┘          │         │
//	              └───────────────── Grace ─────────────┘         │
//	                       └───────────────── Grace ──────────────┘ (or at opens, if that is later)
//
// The quickest client may begin to count its votes anywhere between Exposed and RestoreBy. A lock whose restore has failed
// is given up at the first, because the key can become theirs at any moment. So a holder that was cut off or refused
// can lose its lock, although it could have restored it within the Grace. A restore that finds the key free counts
// until the second: no rival holds it then, and judging by Exposed would end locks that were restored well within the
// Grace. While a node loads its data, ready, Exposed and RestoreBy move with each answer. A Cluster
// whose primary refuses keys after its start has them later (allowForRejoin).
type Identity struct {
	Runs   int32 // run_ids seen so far
	Silent bool  // the latest reply to INFO had no run_id

	Started   clock.Instant // the latest instant at which it can have started
	Booted    clock.Instant // the same by its uptime alone, even if it is Replaced
	RestoreBy clock.Instant // after a common start, a later restore is too late; it is Exposed if we met the node late
	Exposed   clock.Instant // no client finds that the Grace is over before then, however it dates the start
	Replaced  bool          // it ran beside the former server, so its uptime does not date the loss of keys
	Together  bool          // it was started together with all other nodes
	Contested bool          // it has loaded data for longer than some TTLs, so another token may be a new holder's

	twin     int // 1 + the node that votes for its server, if that is another one; else 0
	runID    string
	opaque   bool // its client hides the end of connections
	loading  bool
	earliest clock.Instant // the earliest instant at which it can have started
	met      clock.Instant // when it first told this run_id
	ready    clock.Instant // since when it takes commands, at the latest
	promoted clock.Instant // see Info
	opens    clock.Instant // if Together: the Grace after the last node's start, or later while one is missing
}

// RunID returns the latest run_id, or "" if the node has never told one.
func (n *Identity) RunID() string { return n.runID }

// told returns the identity after a reply to INFO that was asked for at sent. The former run is
// known to have lived at heard.
func (n Identity) told(s Info, heard, sent, now clock.Instant) Identity {
	if s.RunID != "" && s.RunID != n.runID {
		n = Identity{Runs: n.Runs + 1, twin: n.twin, opaque: n.opaque, runID: s.RunID, loading: s.Loading, met: now}
		n.earliest, n.Started = sent.Add(-s.AtMost), now.Add(-s.AtLeast)
		n.Booted = n.Started
		if n.Replaced = n.Runs > 1 && !heard.Over(n.Started); n.Replaced {
			n.Started = now
		}
		if n.Runs > 1 {
			n.earliest = clock.Later(n.earliest, heard)
		}
		n.ready, n.RestoreBy = n.Started, n.Started.Add(Grace)
		n.Exposed = n.earliest.Add(Grace)
		// Holders count from the end of loading, and INFO does not tell when that was. Nor does it tell for how long a
		// readiness probe has hidden the server from them, as it has from a Locker that knew the former run.
		if s.Loaded || n.Runs > 1 {
			n.ready = now
		}
		n.ready, n.promoted = n.ready.Add(s.rejoinTime()), s.Promoted
		if s.AtMost > Grace { // we did not see it come back
			n.RestoreBy = n.earliest.Add(Grace)
		}
	}
	if n.loading {
		n.loading, n.ready = s.Loading, now.Add(s.rejoinTime())
	}
	if n.loading { // no client can have found it ready before this question was sent
		n.RestoreBy, n.Exposed = sent.Add(Grace), sent.Add(Grace)
	}
	n.Silent = s.RunID == ""
	return n
}

// votesIn is the rule of age. It returns how long a node has no vote yet; 0 or less if it has one.
func (s *Settings) votesIn(n *Identity, r Request, now clock.Instant) time.Duration {
	age := now.Ago(n.Started)
	left := s.window(s.longest(r)) - age
	if s.Brief && !n.loading {
		return min(left, Grace-now.Ago(n.ready))
	}
	if !n.Together || !s.mayExcept(n) {
		return left
	}
	// Holders have restored their keys by then. A new Locker waits its own Grace if it cannot tell when a node began to take
	// commands: the node is missing, has loaded data, uses an append-only file, predates Redis 7 or is a Cluster.
	return min(left, max(n.opens.Ago(now), Grace-now.Ago(n.ready)))
}

// settlesIn returns how much longer holders may need to restore their keys after a Sentinel failover. A Locker that has
// not met the former primary would otherwise not wait at all, because the new one has a long uptime.
func (s *Settings) settlesIn(n *Identity, r Request, now clock.Instant) time.Duration {
	if n.promoted == (clock.Instant{}) {
		return math.MinInt64
	}
	return min(Grace, s.window(s.longest(r))) - now.Ago(n.promoted)
}

// longest returns for how long other clients may have stored the key of r.
func (s *Settings) longest(r Request) time.Duration {
	longest := max(r.TTL, s.MaxTTL)
	if s.Strict { // only then, because it refuses a job for hours after a restart
		longest = max(longest, r.MinHold)
	}
	return longest
}

// window returns how long a client may still count on a key that a node has lost. Its clock and
// ours may each differ from the nodes' clocks by the allowance.
func (s *Settings) window(ttl time.Duration) time.Duration { return ttl + 2*s.Allowance(ttl) }

// mayExcept reports whether a common start lets the node vote before the end of the window.
func (s *Settings) mayExcept(n *Identity) bool {
	return !s.Strict && !n.Replaced && !n.loading && (!n.opaque || n.Runs == 1 || s.OpaqueToo)
}

// isBefore reports whether n was started clearly before m.
func (n *Identity) isBefore(m *Identity) bool { return m.earliest.Since(n.Started) > spread }

// commonStart reports whether the nodes were started together, and when they vote if so. A node
// that hides its age may be old. So may a minority that has not answered, which is waited for.
func commonStart(nodes []Identity, now clock.Instant) (opens clock.Instant, together bool) {
	met, restarted := 0, false
	for _, n := range nodes {
		if n.Silent || n.Replaced {
			return opens, false
		}
		if n.Runs == 0 {
			continue
		}
		for _, m := range nodes {
			if m.Runs > 0 && n.isBefore(&m) {
				return opens, false
			}
		}
		met, restarted = met+1, restarted || n.Runs > 1
		opens = clock.Later(opens, n.Started.Add(Grace))
	}
	if met < len(nodes) {
		// However old the deployment is, the others get the Grace to answer this locker.
		opens = clock.Later(opens.Add(absentAfter-Grace), now.Add(Grace))
		return opens, met > len(nodes)/2 && !restarted
	}
	return opens, true
}

// regroup notes which nodes were started together, after news of one of them. Nodes that vote go
// on voting when another one starts later, but not when it turns out to be older.
func regroup(nodes []Identity, news *Identity, now clock.Instant) {
	opens, together := commonStart(nodes, now)
	for i := range nodes {
		switch n := &nodes[i]; {
		case together && n.Together:
			n.opens = clock.Earlier(n.opens, opens)
		case together:
			n.Together, n.opens = n.Runs > 0, opens
		case news.Runs == 0 || news.isBefore(n) || n.opens.Ago(now) > Grace:
			n.Together = false
		}
	}
}
