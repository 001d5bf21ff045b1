package redlock

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/nodeset"
	"github.com/redlock-go/redlock/internal/wire"
)

// Stats is a snapshot of a Locker. In JSON, for example for expvar, errors are texts and durations
// are nanoseconds.
type Stats struct {
	Holding     int           // locks held now
	Waiting     int           // callers of Acquire that have to wait now
	Attempts    uint64        // attempts to acquire; Attempts/Acquired is the mean per grant
	Acquired    uint64        // locks granted
	Held        uint64        // attempts lost to another holder
	NoQuorum    uint64        // attempts lost for another reason
	Renewed     uint64        // renewals that succeeded
	RenewFailed uint64        // renewals that failed; a lock may survive some
	Lost        uint64        // locks that were lost
	Released    uint64        // first calls of Release
	Waited      uint64        // grants that had to wait
	WaitTime    time.Duration // their total waiting time
	Nodes       []NodeStats   // in the order of the nodes

	ReleaseFailed uint64 // releases that too few nodes confirmed; they get them later
}

// NodeStats is a snapshot of one node.
type NodeStats struct {
	Node      string
	Up        bool          // reachable and useful; also true during the first contact
	Err       error         // why it is not up
	RoundTrip time.Duration // smoothed over the latest batches; 0 before the first
	Queued    int           // calls that wait for the worker
	Debts     int           // releases owed to it
	Restarts  int           // seen since the Locker was made
	Polling   string        // why the latest callers that waited at this node could not be woken; "" if they could
	LostTime  time.Duration // by how much a key was last found to expire too early on this node alone
}

// Cause names the reason for Err in one word, as a label for metrics: auth, permission, replica, full,
// loading, duplicate, tls, timeout, unreachable or other. It is "" if the node is up.
func (s NodeStats) Cause() string { return wire.Cause(s.Err) }

// MarshalJSON writes Err as its text, or "" for none.
func (s NodeStats) MarshalJSON() ([]byte, error) {
	type plain NodeStats
	text := ""
	if s.Err != nil {
		text = s.Err.Error()
	}
	return json.Marshal(struct {
		plain
		Err string
	}{plain(s), text})
}

// Stats returns counters and the state of every node. It does no I/O.
func (l *Locker) Stats() Stats {
	if l.isZero() {
		return Stats{}
	}
	o := l.observer
	s := Stats{
		Holding: l.leases.Len(), Waiting: int(o.waiting.Load()),
		Acquired: o.acquired.Load(), Held: o.held.Load(), NoQuorum: o.noQuorum.Load(),
		Renewed: o.renewed.Load(), RenewFailed: o.failed.Load(), Lost: o.lost.Load(), Released: o.released.Load(),
		Waited: o.waited.Load(), WaitTime: time.Duration(o.waitTime.Load()), ReleaseFailed: o.unconfirmed.Load(),
	}
	s.Attempts = s.Acquired + s.Held + s.NoQuorum
	for _, n := range l.nodes.All() {
		s.Nodes = append(s.Nodes, statsOf(n))
	}
	return s
}

// HeldKeys returns the Key of each lock that this Locker holds now, sorted. A key appears once for each
// of its permits that is held. It does no I/O, but its time grows with the number of locks.
func (l *Locker) HeldKeys() []string {
	if l.isZero() {
		return nil
	}
	var keys []string
	for _, held := range l.leases.All() {
		if held.Validity() > 0 {
			keys = append(keys, held.Key())
		}
	}
	slices.Sort(keys)
	return keys
}

func statsOf(n *nodeset.Node) NodeStats {
	s, err := n.Stats(), n.Err()
	stats := NodeStats{
		Node: n.Name, Up: err == nil, Err: err, RoundTrip: s.RoundTrip, Queued: s.Queued, Debts: s.Debts,
		Restarts: max(0, int(n.Identity().Runs)-1), LostTime: n.LostTime(),
	}
	if cause := n.Listener.Polling(); cause != nil {
		stats.Polling = cause.Error()
	}
	return stats
}
