package contend

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// Callers that ask for a free key at the same moment may split the votes, so that all of them fail. For one node
// timeout, they then try again through a gate: they all ask the same node first, and ask the other nodes only if the
// gate grants, so one caller gets ahead. The refusals may also come from a holder whose token is missing on some nodes,
// so the callers look for a holder before each attempt. The gate of a tie is the voter with the largest run_id, so
// callers agree on it whatever names they have for the nodes.

// Tie plans the attempts that follow a split vote. Only the goroutine of the call uses it.
type Tie struct {
	advisers *Advisers
	request  Request
	trip     time.Duration // the duration of the round that split the votes
	end      clock.Instant // the deadline for starting a retry; the first retry is made even after it
	tries    int           // how often Next has been called
}

// NewTie returns a Tie for the request q, whose attempt has failed with f.
func (a *Advisers) NewTie(q Request, f *lease.Failure) Tie {
	return Tie{advisers: a, request: q, trip: f.RoundTime, end: a.Nodes.Now().Add(a.lingerFor(q.TTL))}
}

// Next takes the failure of an attempt, and returns how the next attempt asks the nodes. It returns the failure that ends the
// call instead if it finds a holder, if the attempt has failed for a reason other than a tie, or if time has run out.
func (t *Tie) Next(ctx context.Context, f *lease.Failure) (_ Route, final *lease.Failure) {
	nodes, q, try := t.advisers.Nodes, &t.request, t.tries
	t.tries++
	if !mayBeUnsettled(f) {
		return Route{}, f
	}
	// Give the survey little more than a round trip, or a hung node would use up the time that is left for retries.
	patience := max(t.trip+t.trip/2, time.Millisecond)
	if t.findsHolder(ctx, f.Key, min(patience, t.end.Left(nodes.Now()))) {
		return Route{}, f.AsDenied()
	}
	if try > 0 {
		longest, jitter := t.advisers.lingerFor(q.TTL)/8, nodes.Chance.Float64("")
		_ = nodes.Sleep(ctx, waiting.Backoff(max(t.trip, time.Millisecond)/2, longest, try-1, jitter))
	}
	if err := nodes.Err(ctx); err != nil {
		return Route{}, f.WithCause(err)
	}
	if try > 0 && t.end.Over(nodes.Now()) {
		return Route{}, f
	}
	via := lease.Route{Way: tieWay(q, try), Gate: nodes.TieGate(f.Key, q.Request, nodes.Now())}
	return Route{Route: via, doubtsGate: always, checkBy: t.end}, nil
}

// mayBeUnsettled reports whether the refusals in f may be due to rivals that are still trying, rather than to a holder.
func mayBeUnsettled(f *lease.Failure) bool {
	if f.Cause != nil || f.IsWritersTurn() {
		return false
	}
	return f.Denied || f.IsTie()
}

// findsHolder surveys the nodes, and reports whether every permit of key has a holder on a quorum. key is the name as
// stored on the nodes. For a reader, other readers do not count as holders.
func (t *Tie) findsHolder(ctx context.Context, key string, timeout time.Duration) bool {
	except := wire.Free
	if t.request.Shared {
		except = wire.HolderOf(wire.Readers)
	}
	return t.advisers.Nodes.AreHeld(ctx, wire.PermitNames(wire.KeyOf(key), t.request.Permits), except, timeout)
}

// tieWay returns the way in which a retry asks the nodes; try counts from 0. Every fourth retry bypasses the gate,
// because the gate may keep a dead token (gate.go).
func tieWay(q *Request, try int) lease.Way {
	passes := try%4 == 3
	switch {
	case q.Permits > 1: // an attempt for a permit detects dead tokens at the gate by itself (search.go)
		return lease.GateFirst
	case q.Shared && passes:
		return lease.WithVeto
	case q.Shared:
		return lease.GateFirst
	case passes:
		return lease.PastGate
	default:
		return lease.Tiebreak
	}
}
