package lease

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/round"
	"github.com/redlock-go/redlock/internal/wire"
)

// The ways in which a lease ends.
var (
	ErrLost     = errors.New("lock lost")
	ErrReleased = errors.New("lock released")
)

// Reasons why a node that has answered did not grant.
var (
	ErrOtherToken = errors.New("holds another token")
	ErrMissing    = errors.New("did not have the key")

	errForgot          = errors.New("had lost the key in a restart")
	errUnidentified    = errors.New("connected anew, and has not told whether it restarted")
	errRestartedInCall = errors.New("restarted during the call, and may have forgotten another holder")
)

// Op names an operation.
type Op string

const (
	OpAcquire Op = "acquire"
	OpResume  Op = "resume"
	OpRenew   Op = "renew"
	OpRelease Op = "release"
)

// Failure says why an operation found no quorum, and what its caller needs for the next try.
//
// It does not change once it is made, and whoever knows better makes a copy. The one exception is
// [Failure.Complete], for the two facts that only the end of an attempt shows.
type Failure struct {
	Op        Op
	TTL       time.Duration
	Elapsed   time.Duration
	Tally     round.Tally
	Reasons   []error // by node, nil for a grant; nil if no node was asked
	Cause     error   // what ended the round before its votes did, or overruled them; may be nil
	Denied    bool    // refusals rule out a quorum, or the gate has refused
	Transient bool    // another round is unlikely to fail in this way

	Key       string        // the one that was not free, as stored
	Gate      *wire.Result  // what the gate said; nil unless an acquire went through it
	RoundTime time.Duration // how long the last round took
	QuorumIn  time.Duration // for how long the restart guard leaves no quorum
}

// Complete turns the failure of a round into that of a whole attempt, before the attempt returns it.
func (f *Failure) Complete(elapsed, quorumIn time.Duration) {
	f.Elapsed = elapsed
	f.QuorumIn = quorumIn
}

// WithCause returns the failure with this cause, or as it is if the cause is nil.
func (f *Failure) WithCause(cause error) *Failure {
	if cause == nil {
		return f
	}
	ended := *f
	ended.Cause = cause
	return &ended
}

// After returns the failure as that of a call that took so long.
func (f *Failure) After(elapsed time.Duration) *Failure {
	whole := *f
	whole.Elapsed = elapsed
	return &whole
}

// AsDenied returns the failure of a key that is known to be taken, although the votes do not show it.
func (f *Failure) AsDenied() *Failure {
	denied := *f
	denied.Denied = true
	return &denied
}

// AsPartOf returns the failure of a step as that of the operation to which the step belongs.
func (f *Failure) AsPartOf(op Op, ttl time.Duration) *Failure {
	whole := *f
	whole.Op, whole.TTL = op, ttl
	return &whole
}

// IsTie reports whether callers may have split the votes of an attempt that nothing else has ended.
func (f *Failure) IsTie() bool { return f.Cause == nil && f.Tally.Tied() }

// RefusedAtGate reports whether the gate has found the key taken.
func (f *Failure) RefusedAtGate() bool { return f.Gate != nil && f.Gate.Outcome == wire.OtherToken }

// IsWritersTurn reports whether the gate has refused a reader because a writer has waited for longer.
func (f *Failure) IsWritersTurn() bool { return f.Gate != nil && f.Gate.Holder == wire.WritersTurn }

// Has reports whether a node gave this reason.
func (f *Failure) Has(reason error) bool { return slices.Contains(f.Reasons, reason) }

// tooLateError is the cause of a failed attempt that a quorum granted when its validity was already over.
type tooLateError struct{ elapsed, ttl time.Duration }

func (e *tooLateError) Error() string {
	return fmt.Sprintf("answered after %v of a %v ttl", clock.Rounded(e.elapsed), e.ttl)
}
