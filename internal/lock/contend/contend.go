package contend

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/waiting"
)

// Advisers creates the [Waiter], [Tie] and [Attempt] values of one Locker. Its exported fields never change.
type Advisers struct {
	Nodes  *nodeset.Set
	Lines  *waiting.Lines
	Prefix string // the prefix that is added to every key

	// MaxLinger limits how long an acquire waits for rivals to roll back their attempts; see [Advisers.lingerFor].
	MaxLinger time.Duration

	Pauses  Pauses
	waiting atomic.Int64
}

// Request describes the lock that a call wants.
type Request struct {
	guard.Request // has the TTL, and the first key as the caller has given it
	Owner         string
	Permits       int
	Shared        bool
	Outer         Holder // if this reader runs inside another reader of the key, that reader; otherwise nil

	// These limit the wait for a pause (pause.go).
	IsJob            bool          // the call starts a scheduled job
	HoldFollowsPause bool          // the call's MinHold begins after that wait
	Spent            time.Duration // what its caller has used of [longestPause] before the call
}

// Holder is the reader in which a call is nested: a lock, or a ctx if it is in another process. Err is nil while it holds the key.
type Holder interface{ Err() error }

// Route says how the first round of an attempt asks the nodes, and what the attempt may do if the gate refuses.
type Route struct {
	// When the attempt begins, Route.Permits is either nil or holds the one permit to ask for first.
	lease.Route

	// offersAll lets the gate pick a free permit among all permits in the first round, instead of among a random sample.
	offersAll     bool
	followsOutage bool // offersAll applies only once the gate has refused a sample, which shows that it works again

	// doubtsGate reports whether a refusal by the gate is worth checking with the other nodes. The field is nil only if
	// Way is [lease.Direct] and the key has no permits.
	doubtsGate func(refusal *lease.Failure) bool

	// checkBy is the deadline for checking the gate's refusal with the other nodes. If checkBy is zero, the check is limited
	// only to [gateCheckTimeouts] node timeouts.
	checkBy clock.Instant
}

// FirstTry returns the Route for a call that does not wait. If the gate refuses, such a call checks with the other nodes.
func FirstTry() Route { return Route{doubtsGate: always} }

func always(*lease.Failure) bool { return true }

func (a *Advisers) lingerFor(ttl time.Duration) time.Duration {
	return min(a.Nodes.TimeoutFor(ttl), a.MaxLinger)
}

// Attempt plans the rounds of one attempt by a reader, a caller that wants a permit, or a waiter that has a place in the
// waiting list. Only the goroutine of the call uses it.
type Attempt struct {
	advisers *Advisers
	request  Request
	via      Route // how the next round asks the nodes

	readKey string // a reader's key as the nodes store it; "" for other callers

	// A caller that is not a reader uses these to check the gate's refusal with the other nodes (gate.go).
	keys []string         // the keys as the nodes store them
	by   nodeset.Deadline // when checking with the other nodes must end

	// These fields are for finding a free permit (search.go).
	surveyed    bool  // this attempt has already asked all nodes which permits are free
	failedGates []int // the nodes that were asked to choose a permit, and have failed

	// candidates holds the permits that may be free, in the order in which they are offered to the gate. A round offers
	// the first sampleSize or widerSample candidates, or all. The field is nil until the list is needed, for
	// example while the first round offers a random sample.
	candidates []int

	// refused has the permits that the other nodes refused after the gate had chosen them. Surveys leave them out.
	refused []int
}

// NewAttempt returns an Attempt, and how its first round should ask the nodes, which it derives from via. keys include
// the prefix, and are ignored for a reader. For a reader, NewAttempt may first survey the nodes for up to a node timeout.
func (a *Advisers) NewAttempt(ctx context.Context, q Request, keys []string, via Route) (Attempt, lease.Route) {
	t := Attempt{advisers: a, request: q, via: via, keys: keys}
	switch {
	case q.Shared:
		t.beginReading(ctx)
	case q.Permits > 1:
		t.limitChecks()
		t.beginSearch()
	default:
		t.limitChecks()
		t.via.Permits = nil // a wake-up names permit 0 even for a plain lock, which has no permits to choose from
	}
	return t, t.via.Route
}

// Next takes the failure of a round. It returns how the next round should ask the nodes, or else the failure that ends the attempt.
func (t *Attempt) Next(ctx context.Context, f *lease.Failure) (_ lease.Route, final *lease.Failure) {
	switch {
	case t.request.Shared:
		final = t.nextForReader(ctx, f)
	case t.request.Permits > 1:
		final = t.nextInSearch(ctx, f)
	default:
		final = t.nextInTurn(ctx, f)
	}
	return t.via.Route, final
}
