package contend

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/waiting"
)

// Advisers makes the advisers of one Locker. Its fields never change.
type Advisers struct {
	Nodes  *nodeset.Set
	Lines  *waiting.Lines
	Prefix string // of all keys

	// MaxLinger caps the node timeout where it is the time that rivals get to roll back their attempts.
	MaxLinger time.Duration
}

// Request is what an adviser knows of a call.
type Request struct {
	guard.Request // with the TTL, and the first key as the caller has given it
	Owner         string
	Permits       int
	Shared        bool
	Outer         Holder // of a reader: another reader of the key, inside which it runs; or nil
}

// Holder is either a lock, or a ctx that stands for a reader in another process. It has its key as long as Err returns nil.
type Holder interface{ Err() error }

// Route says how the first round of an attempt asks the nodes, and what the attempt may do if the gate refuses.
type Route struct {
	// Route is the route of the first round. When the attempt begins, Route.Permits is either nil or holds the one
	// permit to ask for first.
	lease.Route

	// offersAll makes the first round offer the gate all permits, instead of a sample.
	offersAll bool

	// doubtsGate reports whether a refusal by the gate is worth checking with the other nodes. The field is nil only if
	// the attempt is direct and its key has no permits.
	doubtsGate func(refusal *lease.Failure) bool

	// checkBy is the deadline for checking the gate's refusal with the other nodes. If checkBy is zero, only the usual
	// limit of a check applies (gateCheckTimeouts).
	checkBy clock.Instant
}

// FirstTry returns the route of a call that does not wait.
func FirstTry() Route { return Route{doubtsGate: always} }

func always(*lease.Failure) bool { return true }

// lingerFor returns how long an acquire gives its rivals to roll back their attempts.
func (a *Advisers) lingerFor(ttl time.Duration) time.Duration {
	return min(a.Nodes.TimeoutFor(ttl), a.MaxLinger)
}

// Attempt plans the rounds of one attempt by a reader, a caller that wants a permit, or a waiter that has a place in the
// waiting list. Only the goroutine of the call uses it.
type Attempt struct {
	reader   reader // for a request with Shared
	search   search // for any other; a key without permits needs only its check and via
	isShared bool
}

// NewAttempt returns the adviser for an attempt that begins by via. keys are as the nodes have them, and a reader needs none.
func (a *Advisers) NewAttempt(q Request, keys []string, via Route) Attempt {
	if q.Shared {
		return Attempt{reader: reader{advisers: a, request: q, key: a.Prefix + q.Key, via: via}, isShared: true}
	}
	return Attempt{search: search{check: a.newGateCheck(q, keys, via.checkBy), via: via}}
}

// First returns the route of the first round.
func (t *Attempt) First(ctx context.Context) lease.Route {
	switch {
	case t.isShared:
		t.reader.begin(ctx)
		return t.reader.via.Route
	case t.search.check.permits > 1:
		t.search.begin()
	default:
		t.search.via.Permits = nil // a notice names permit 0, which is the key itself
	}
	return t.search.via.Route
}

// Next returns the route of the round after one that has failed, or else the failure that ends the attempt.
func (t *Attempt) Next(ctx context.Context, f *lease.Failure) (_ lease.Route, final *lease.Failure) {
	switch {
	case t.isShared:
		final = t.reader.next(ctx, f)
		return t.reader.via.Route, final
	case t.search.check.permits > 1:
		final = t.search.next(ctx, f)
	default:
		final = t.search.check.nextInTurn(ctx, &t.search.via, f)
	}
	return t.search.via.Route, final
}
