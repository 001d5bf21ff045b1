package guard

import (
	"math"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	// Grace is how long [Settings.Brief] withholds a vote, and so the time that holders have to restore their keys.
	Grace = 2 * time.Second

	// spread is how close the starts of nodes may be that restart together. Uptimes are in whole seconds, so only starts
	// more than 3 s apart are always told apart, or 5 s before Redis 7.
	spread = 900 * time.Millisecond
)

// Settings control how a guard judges.
type Settings struct {
	Off       bool
	Strict    bool                                  // the window also covers a Request's MinHold
	Brief     bool                                  // the window is the Grace at most
	MaxTTL    time.Duration                         // the longest TTL of any client; 0: that of each Request
	Allowance func(ttl time.Duration) time.Duration // for drift
	Prefix    string                                // of all keys
}

// Request is what a caller asks for, and so what other clients may hold.
type Request struct {
	TTL, MinHold time.Duration
	Key          string // any key of the lock, without the Prefix; "" stands for all keys
}

// Identity is what is known of a node and of its present run. A server tells its uptime in whole seconds, so its start
// is only known to lie between two instants. By default, its votes count a whole window after the later one, Started.
// But a client with Brief counts them after the Grace, so holders must hurry. These are the instants in their usual order:
//
//	earliest   Started   ready   met      Exposed   RestoreBy   we count its votes, with Brief
//	───┬──────────┬────────┬──────┬──────────┬──────────┬─────────┬────► time
//	   └───────────────── Grace ─────────────┘          │         │
//	              └───────────────── Grace ─────────────┘         │
//	                       └───────────────── Grace ──────────────┘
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
	RestoreBy clock.Instant // a later restore may be too late; it is Exposed if we met the node late
	Exposed   clock.Instant // no client finds that the Grace is over before then, however it dates the start
	Replaced  bool          // it ran beside the former server, so its uptime does not date the loss of keys
	Contested bool          // it has loaded data for longer than some TTLs, so another token may be a new holder's

	Change     string // how a Cluster's primaries have changed, for people; "" for any other node
	Unrecorded error  // why the date of its promotion is provisional, or nil

	twin     int // 1 + the node that votes for its server, if that is another one; else 0
	runID    string
	code     string // see intact.go
	declared bool
	former   string        // the codes of the latest runs before this one
	drawn    clock.Instant // when the server got its code: by a recorded promotion, or else by its start
	hasGrown bool          // it is a Cluster that has all the primaries of its former run
	base     int32         // the latest run that has not come about by shards that joined or left
	loading  bool
	early    time.Duration // see wire.Identity
	earliest clock.Instant // the earliest instant at which it can have started
	met      clock.Instant // when it first told this run_id
	ready    clock.Instant // since when it takes commands, at the latest
	promoted clock.Instant // see wire.Identity
	overlap  time.Duration // see wire.Identity
}

// RunID returns the latest run_id, or "" if the node has never told one.
func (n *Identity) RunID() string { return n.runID }

// HasChanged reports whether the node has restarted or may have failed over, as opposed to being new.
func (n *Identity) HasChanged() bool { return n.Runs > 1 || n.promoted != (clock.Instant{}) }

// HasOnlyMovedSlotsSince reports whether, since that run of a Cluster, shards have at most joined or left.
func (n *Identity) HasOnlyMovedSlotsSince(run int32) bool { return run >= n.base }

// WasMetAfter reports whether the node is a successor that had been the primary for so long when we met it. After a TTL, new Lockers
// count its votes. A holder comes that late if its Sentinel or its proxy has not known of the failover.
func (n *Identity) WasMetAfter(d time.Duration) bool {
	hasRecord := n.drawn != n.Booted
	return n.Replaced && hasRecord && n.met.Since(n.drawn) >= d
}

// told returns the identity after a reply to INFO that was asked for at sent. The former run is
// known to have lived at heard.
func (n Identity) told(s wire.Identity, heard, sent, now clock.Instant) Identity {
	if n.Runs > 0 { // a record is rounded up, for the sake of new Lockers that wait together
		s.Promoted = clock.Earlier(s.Promoted, now)
	}
	if s.RunID != "" && s.RunID != n.runID {
		hasGrown, base := wire.KeepsPrimaries(n.runID, s.RunID), n.base
		if !s.Change.OnlyMovesSlots || s.Mode != wire.ClusterMode { // if a client spreads keys over plain servers, none moves to the new server
			base = n.Runs + 1
		}
		n = Identity{Runs: n.Runs + 1, twin: n.twin, former: n.allCodes(), runID: s.RunID, loading: s.Loading, early: s.Early, met: now}
		n.earliest, n.Started = sent.Add(-s.AtMost), now.Add(-s.AtLeast)
		n.Booted, n.hasGrown, n.base = n.Started, hasGrown, base
		if n.Replaced = n.Runs > 1 && (s.Change.IsReplaced || !heard.Over(n.Started)); n.Replaced {
			n.Started = now
		}
		if n.Runs > 1 {
			n.earliest = clock.Later(n.earliest, heard)
		}
		if n.Runs > 1 && s.Change.Text != "" { // a Cluster's other primaries have gone on answering
			n.earliest, n.Change = s.Change.After, s.Change.Text
		}
		n.ready, n.RestoreBy = n.Started, n.Started.Add(Grace)
		n.Exposed = n.earliest.Add(Grace)
		// Holders count from the end of loading, and INFO does not tell when that was. Nor does it tell for how long a
		// readiness probe has hidden the server from them, as it has from a Locker that knew the former run.
		// In a Cluster, other primaries than the youngest may have loaded data.
		if s.Service != wire.Untried || s.Loaded || n.Runs > 1 {
			n.ready = now
		}
		n.ready, n.promoted = n.ready.Add(rejoinTime(&s)), s.Promoted
		if s.AtMost > Grace { // we did not see it come back
			n.RestoreBy = n.earliest.Add(Grace)
		}
	}
	if code := s.Code(); code != "" && code != n.code {
		n.code, n.declared = code, false
		n.promoted = clock.Later(n.promoted, s.Promoted) // a primary keeps its run if it is demoted and promoted again
	}
	if n.Unrecorded != nil && s.Recorded != (clock.Instant{}) {
		n.promoted = clock.Earlier(n.promoted, s.Promoted)
	}
	n.drawn, n.Unrecorded = clock.Later(n.Booted, s.Recorded), s.Unrecorded
	if n.loading {
		n.loading, n.ready = s.Loading, now.Add(rejoinTime(&s))
	}
	if n.loading { // no client can have found it ready before this question was sent
		n.RestoreBy, n.Exposed = sent.Add(Grace), sent.Add(Grace)
	}
	n.Silent, n.overlap = s.RunID == "", s.Overlap
	return n
}

// votesIn is the rule of age: no node votes before it has run for the window, because no client can tell a new server from
// one that has lost its keys. It returns how long a node has no vote yet; 0 or less if it has one.
//
// A client that meets a server in its first second dates the start earlier than all later clients do, and so waits for the rest
// of that second too. Otherwise instances that wait with the same tick would get the key one after the other, and each run it.
func (s *Settings) votesIn(n *Identity, r Request, now clock.Instant) time.Duration {
	left := s.window(s.longest(r)) + n.early - now.Ago(n.Started)
	if s.isBrief(n, r) && !n.loading {
		return min(left, Grace-now.Ago(n.ready))
	}
	return left
}

// settlesIn is votesIn for the time since a failover. A Locker that has not met the former primary would otherwise
// count the new one's vote at once, because of its long uptime.
func (s *Settings) settlesIn(n *Identity, r Request, now clock.Instant) time.Duration {
	if n.promoted == (clock.Instant{}) {
		return math.MinInt64
	}
	window := s.window(s.longest(r))
	if s.isBrief(n, r) {
		window = min(window, Grace)
	} else {
		window += n.overlap
	}
	return window - now.Ago(n.promoted)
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

// isBefore reports whether n was started clearly before m.
func (n *Identity) isBefore(m *Identity) bool { return m.earliest.Since(n.Started) > spread }
