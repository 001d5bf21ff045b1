package redlock

import (
	"errors"

	"github.com/redlock-go/redlock/internal/lease"
)

// majority returns the quorum for this many configured nodes, whether or not they answer. Any two majorities
// share a node, and a node holds one token for a key, so two clients cannot both have a quorum.
//
// A round (internal/round) counts each node as granted, refused or failed, and silence is a failure. It is won
// at the quorum-th grant, without waiting for the other nodes. With five nodes, an acquire ends like this:
//
//	granted  refused  failed
//	3        1        1       won
//	0        3        2       ErrHeld: refusals alone rule out a quorum
//	1        1        3       ErrNoQuorum: failures decide
//	2        3        0       a tie
//
// The exception is a tie: a lost round with both grants and refusals, which together would make a quorum, as in the
// last row. Rivals may have split the votes for a free key, so the callers try again (tie.go).
func majority(nodes int) int { return nodes/2 + 1 }

// classOf returns the class of the error for an operation that has found no quorum. f.Denied says that this
// was for the sake of another client, and not because nodes have failed.
func classOf(f *lease.Failure) error {
	noNodeAsked := f.Reasons == nil
	switch {
	case errors.Is(f.Cause, ErrLost) || errors.Is(f.Cause, ErrReleased):
		return nil // the lock ended before the nodes had answered, and the cause says how
	case f.Op == lease.OpAcquire && noNodeAsked && f.Denied:
		return errAwaited // other callers of this Locker came first
	case f.Op == lease.OpAcquire && noNodeAsked:
		return ErrNotAcquired
	case !f.Denied:
		return ErrNoQuorum
	case f.IsWritersTurn():
		return errWritersTurn // the caller is a reader (see Shared), and a writer came first
	case f.Op == lease.OpAcquire:
		return ErrHeld
	}
	return ErrLost
}
