package redlock

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/wire"
)

// A Locker reports its events to a Trace, and its state as Stats. observer.go feeds both.

// Trace is a set of functions. The Locker calls them when things happen. Any of them may be nil.
// Several may run at the same time, and no lock is held during a call.
//
// Most functions run on the goroutine of the event, so a slow function delays a caller or a node. A node that is
// blocked cannot restore its keys after a restart, so their locks are lost.
// Lost runs on its own goroutine. The other functions must not wait for nodes: call Release, Renew
// and the like on a new goroutine. Any function may call Locker.Close. Close then waits for at most
// four node timeouts. If a function panics, the call goes on. The first panic of each function is
// logged, by slog.Default if there is no WithLogger.
//
// Functions about a lock get a ctx with the caller's values, for spans and logs. For Renew and
// Release it is the ctx of that call. For an automatic renewal and a loss it has the values of the
// acquire's ctx, and never ends.
//
// NodeDown and NodeUp follow [NodeStats.Up] at once. For each node they alternate, beginning with NodeDown, so a
// reason that changes during an outage shows only in Stats and the log.
type Trace struct {
	AttemptDone  func(ctx context.Context, info AttemptInfo)      // one attempt to acquire; a call may make several
	Waiting      func(ctx context.Context, info WaitInfo)         // Acquire begins to wait, or goes on waiting
	Waited       func(ctx context.Context, info WaitedInfo)       // an Acquire that had to wait is over
	Renewed      func(ctx context.Context, info RenewalInfo)      // a manual or automatic renewal
	Lost         func(ctx context.Context, key string, err error) // err is what Lock.Err or Release returns
	Released     func(ctx context.Context, info ReleaseInfo)      // the first call of Release is over
	NodeDone     func(NodeInfo)                                   // one round trip to a node
	NodeDown     func(node string, err error)                     // the node is no longer up; err is the first reason
	NodeUp       func(node string, down time.Duration)            // it is up again, so long after NodeDown
	VoteWithheld func(node, key string, err error)                // see WithRestartGuard
	DebtPaid     func(node, key string)                           // an owed release reached its node

	ScheduledDone func(ctx context.Context, info ScheduledInfo) // an acquire with Scheduled is over, with all its retries
}

// AttemptInfo is one attempt to acquire. Err is nil if the attempt was won. An attempt whose votes are split between
// rivals is left out if the call tries again, unless the attempt before it was split too. If the call ends instead, Err has
// the class of the call's error. So rivals do not look like an outage while a node is down, but a split that lasts does.
type AttemptInfo struct {
	Key     string
	Elapsed time.Duration
	Err     error // a *QuorumError
}

// ScheduledInfo is one acquire with [Scheduled]. Err is nil if the job runs here, and ErrHeld if it runs or has run
// elsewhere. After any other error it may have run nowhere.
type ScheduledInfo struct {
	Key string
	Err error
}

// WaitInfo is one stretch of waiting. The next attempt comes after Delay at the latest. It comes
// sooner if a release wakes the caller from the waiting list at Gate. If Gate is empty, the caller
// is in no such list. If Delay is 0, it waits for other callers of this Locker, or leaves polling to one.
type WaitInfo struct {
	Key      string
	Attempts int // made so far
	Delay    time.Duration
	Gate     string
}

// WaitedInfo is one Acquire that had to wait. Err is its result.
type WaitedInfo struct {
	Key      string
	Attempts int
	Elapsed  time.Duration
	Err      error

	// Woken is true if the last attempt followed a wake-up, from a node or from a caller of this Locker. If it is false
	// and Err is nil, the caller has found the key free by polling: the key had expired, its holder uses another
	// library, or the wake-up was lost.
	Woken bool
}

// RenewalInfo is one renewal. Late is the delay of an automatic renewal after its due time. It
// grows if the process is too busy, or if there are more locks than the nodes can renew. Elapsed
// does not include that delay.
type RenewalInfo struct {
	Key     string
	Elapsed time.Duration
	Late    time.Duration
	Until   time.Time
	Nodes   int
	Err     error // nil when a quorum held
}

// ReleaseInfo is one release. Held is the time from the acquire to the call of Release, Elapsed that
// of the call itself. Err is its result.
type ReleaseInfo struct {
	Key     string
	Held    time.Duration
	Elapsed time.Duration
	Err     error
}

// NodeInfo is one round trip to a node: the number of calls that shared it, its duration, and its
// error.
type NodeInfo struct {
	Node    string
	Calls   int
	Elapsed time.Duration
	Err     error
}

// JoinTraces joins several traces into one, for example for metrics and spans together. Each
// function of the result calls the functions of all traces, in this order. If no trace has a
// function, it stays nil and costs nothing. Nil traces are ignored. If one function panics, the
// others are still called.
func JoinTraces(traces ...*Trace) *Trace {
	var j Trace
	for _, t := range traces {
		if t == nil {
			continue
		}
		j.AttemptDone = both(j.AttemptDone, t.AttemptDone)
		j.Waiting = both(j.Waiting, t.Waiting)
		j.Waited = both(j.Waited, t.Waited)
		j.Renewed = both(j.Renewed, t.Renewed)
		if a, b := j.Lost, t.Lost; a == nil {
			j.Lost = b
		} else if b != nil {
			j.Lost = func(ctx context.Context, key string, err error) { defer b(ctx, key, err); a(ctx, key, err) }
		}
		j.Released = both(j.Released, t.Released)
		if a, b := j.NodeDone, t.NodeDone; a == nil {
			j.NodeDone = b
		} else if b != nil {
			j.NodeDone = func(info NodeInfo) { defer b(info); a(info) }
		}
		j.NodeDown = both(j.NodeDown, t.NodeDown)
		j.NodeUp = both(j.NodeUp, t.NodeUp)
		if a, b := j.VoteWithheld, t.VoteWithheld; a == nil {
			j.VoteWithheld = b
		} else if b != nil {
			j.VoteWithheld = func(node, key string, err error) { defer b(node, key, err); a(node, key, err) }
		}
		j.DebtPaid = both(j.DebtPaid, t.DebtPaid)
		j.ScheduledDone = both(j.ScheduledDone, t.ScheduledDone)
	}
	return &j
}

// both returns a function that calls a and then b, even if a panics. If one is nil, it returns the
// other.
func both[A, B any](a, b func(A, B)) func(A, B) {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	return func(x A, y B) { defer b(x, y); a(x, y) }
}

// Stats is a snapshot of a Locker. In JSON, for example for expvar, errors are texts and durations
// are nanoseconds. It counts the attempts that a Trace gets as [AttemptInfo].
type Stats struct {
	Holding     int           // locks held now; the metric redlock_held
	Waiting     int           // calls that have to wait now, for a holder or for nodes that have just started
	Attempts    uint64        // attempts to acquire; Attempts/Acquired is the mean per grant
	Acquired    uint64        // locks granted
	Held        uint64        // attempts refused because of another holder; not the metric redlock_held
	NoQuorum    uint64        // other failed attempts, also those that ctx or Close cut short
	Renewed     uint64        // renewals that succeeded
	RenewFailed uint64        // renewals that failed; a lock may survive some
	Lost        uint64        // locks that were lost
	Released    uint64        // first calls of Release
	Waited      uint64        // grants that had to wait
	WaitTime    time.Duration // their total waiting time; it wraps at 292 years, so use differences
	Nodes       []NodeStats   // in the order of the nodes

	ReleaseFailed uint64 // releases that too few nodes confirmed; they get them later

	// OldestHeld is the [HeldLock.Age] of the held lock that was granted first, and 0 if no lock is held. That lock may be a
	// leader's; [Locker.HeldLocks] tells leaders from other holders.
	OldestHeld time.Duration
}

// NodeStats is a snapshot of one node.
//
// A node is up unless it is unreachable, refuses every lock, lacks or denies INFO, does not tell its
// run_id, is loading its data, is about to evict locks, is the same server as another node, or has taken the node timeout
// for its latest answer. With GuardOff, eviction does not count, and INFO and loading count only if a lock is refused. A
// node is up during the first contact, and while it is too young to vote.
//
// Only a refused lock shows that a server is full, so an idle Locker calls it up. An idle Locker notices within
// 5 s that a slow node has recovered, within 10 s that a node is no longer a duplicate, and within 15 s that it is not full.
type NodeStats struct {
	Node      string
	Up        bool          // Err is nil
	Err       error         // why it is not up
	RoundTrip time.Duration // smoothed over the latest batches; 0 before the first
	Queued    int           // calls that wait for the worker
	Debts     int           // releases owed to it, including repeats for up to a minute after an outage
	Restarts  int           // seen since the Locker was made
	Polling   string        // why the latest callers that waited at this node could not be woken; "" if they could
	LostTime  time.Duration // by how much a key was last found to expire too early on this node alone
	Unguarded string        // why its restarts go unnoticed, although it votes, as with GuardOff; otherwise ""

	// NoSentinel says why no Sentinel of a redis+sentinel:// URL names the primary, and is "" otherwise. The node is then
	// not Up, or will not be after its next command.
	NoSentinel string

	// PrimariesDown is how many primaries of a Cluster are not up, and Primaries names each with its error. The node itself
	// stays Up while another primary works.
	PrimariesDown int
	Primaries     string
}

// Cause names the reason for Err in one word, as a label for metrics: auth, permission, replica, full,
// loading, duplicate, tls, timeout, unreachable or other. It is "" if the node is up.
func (s NodeStats) Cause() string { return wire.Cause(s.Err) }

// MarshalJSON writes Err as its text, or "" for none.
func (s NodeStats) MarshalJSON() ([]byte, error) {
	type plain NodeStats
	return json.Marshal(struct {
		plain
		Err string
	}{plain(s), textOf(s.Err)})
}

func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// Stats returns counters and the state of every node. It does no I/O, and does not go through the held locks.
func (l *Locker) Stats() Stats {
	if l.isZero() {
		return Stats{}
	}
	o := l.observer
	leader, other := l.leases.OldestAges()
	s := Stats{
		Holding: l.leases.Len(), Waiting: l.advisers.Waiting(),
		Acquired: o.acquired.Load(), Held: o.held.Load(), NoQuorum: o.noQuorum.Load(),
		Renewed: o.renewed.Load(), RenewFailed: o.failed.Load(), Lost: o.lost.Load(), Released: o.released.Load(),
		Waited: o.waited.Load(), WaitTime: time.Duration(o.waitTime.Load()), ReleaseFailed: o.unconfirmed.Load(),
		OldestHeld: max(leader, other),
	}
	s.Attempts = s.Acquired + s.Held + s.NoQuorum
	for _, n := range l.nodes.All() {
		s.Nodes = append(s.Nodes, statsOf(n))
	}
	return s
}

// HeldLock is a snapshot of a lock that is held.
type HeldLock struct {
	Key    string        // as from Lock.Key
	Age    time.Duration // since the start of the attempt that won it, or of Resume; renewals do not reset it
	Leader bool          // Lead holds it, so it is meant to grow old
}

// HeldLocks returns the locks that this Locker holds now, in no particular order. Each permit and each reader is a lock,
// but a Reentrant call under an outer lock is not. It does no I/O, but its time grows with the number of locks.
func (l *Locker) HeldLocks() []HeldLock {
	if l.isZero() {
		return nil
	}
	locks := make([]HeldLock, 0, l.leases.Len())
	l.leases.EachHeld(func(key string, age time.Duration, leads bool) {
		locks = append(locks, HeldLock{Key: key, Age: age, Leader: leads})
	})
	return locks
}

// HeldKeys returns the Key of each lock of [Locker.HeldLocks], sorted. A key appears once for each of its permits or readers.
func (l *Locker) HeldKeys() []string {
	var keys []string
	for _, held := range l.HeldLocks() {
		keys = append(keys, held.Key)
	}
	slices.Sort(keys)
	return keys
}

func statsOf(n *nodeset.Node) NodeStats {
	s, err := n.Stats(), n.Health()
	stats := NodeStats{
		Node: n.Name, Up: err == nil, Err: err, RoundTrip: s.RoundTrip, Queued: s.Queued, Debts: s.Debts,
		Restarts: max(0, int(n.Identity().Runs)-1), LostTime: n.LostTime(),
		Polling: textOf(n.Listener.Polling()), Unguarded: textOf(n.Unguarded()),
	}
	stats.PrimariesDown, stats.Primaries = len(s.Primaries), strings.ReplaceAll(textOf(errors.Join(s.Primaries...)), "\n", "; ")
	if n.Sentinels != nil {
		stats.NoSentinel = textOf(n.Sentinels.Err())
	}
	return stats
}
