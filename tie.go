package redlock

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

// settleTie retries after an attempt that has split the votes, until it gets the lock, finds a holder, fails for
// another reason, or runs out of time. begin is when the call started.
func (l *Locker) settleTie(
	ctx context.Context, q *request, failure *lease.Failure, begin clock.Instant,
) (k *Lock, _ *lease.Failure) {
	timeout, trip := l.lingerFor(q.ttl), failure.RoundTime
	end := l.nodes.Now().Add(timeout)
	patience := max(trip+trip/2, time.Millisecond) // a hung node must not use up the time for the tie
	for try := 0; mayBeUnsettled(failure); try++ {
		if l.findsHolder(ctx, q, failure.Key, min(patience, end.Left(l.nodes.Now()))) {
			failure = failure.AsDenied()
			break
		}
		if try > 0 {
			jitter := l.nodes.Chance.Float64("")
			_ = l.nodes.Sleep(ctx, waiting.Backoff(max(trip, time.Millisecond)/2, timeout/8, try-1, jitter))
		}
		if err := l.nodes.Err(ctx); err != nil {
			failure = failure.WithCause(err)
			break
		}
		if try > 0 && end.Over(l.nodes.Now()) {
			break
		}
		via := lease.Route{Way: tieWay(q, try), Gate: l.nodes.TieGate(failure.Key, q.forGuard(), l.nodes.Now())}
		k, failure = l.attempt(ctx, q, route{Route: via, doubtsGate: always, checkBy: end})
		if failure == nil {
			return k, nil
		}
	}
	return nil, failure.After(l.nodes.Now().Since(begin))
}

// mayBeUnsettled reports whether the refusals in an attempt may come from the attempts of rivals.
func mayBeUnsettled(f *lease.Failure) bool {
	if f.Cause != nil || f.IsWritersTurn() {
		return false
	}
	return f.Denied || f.IsTie()
}

// findsHolder surveys the nodes, and reports whether every permit of key has a holder on a quorum. key is the name as
// stored on the nodes. For a reader, other readers do not count as holders.
func (l *Locker) findsHolder(ctx context.Context, q *request, key string, timeout time.Duration) bool {
	except := wire.Free
	if q.shared {
		except = wire.HolderOf(wire.Readers)
	}
	return l.nodes.AreHeld(ctx, wire.PermitNames(wire.KeyOf(key), q.permits), except, timeout)
}

// tieWay returns the way in which a retry asks the nodes; try counts from 0. Every fourth retry bypasses the gate,
// because the gate may keep a dead token (gate.go).
func tieWay(q *request, try int) lease.Way {
	passes := try%4 == 3
	switch {
	case q.permits > 1: // no need to bypass the gate: the search for a permit checks it (search.go)
		return lease.GateFirst
	case q.shared && passes:
		return lease.WithVeto
	case q.shared:
		return lease.GateFirst
	case passes:
		return lease.PastGate
	default:
		return lease.Tiebreak
	}
}
