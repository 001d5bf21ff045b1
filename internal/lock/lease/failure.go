package lease

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/lock/count"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/wire"
)

// The ways in which a lease ends.
var (
	ErrLost     = errors.New("lock lost")
	ErrReleased = errors.New("lock already released")
)

// Reasons why a node that has answered did not grant.
var (
	ErrOtherToken = errors.New("holds another token")
	ErrMissing    = errors.New("did not have the key")

	errForgot          = errors.New("had lost the key in a restart")
	errRestoredLate    = fmt.Errorf("%w for a time after a restart or failover", ErrMissing)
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
// A Failure does not change once it has been returned, so code that has more to add makes a copy. The one exception
// is Elapsed, which the root package sets at the end of an attempt or a query.
type Failure struct {
	Op        Op
	TTL       time.Duration
	Elapsed   time.Duration
	Tally     round.Tally
	Reasons   []error // why each node did not grant, nil for a grant; the slice is nil if no node was asked
	Cause     error   // what ended the round before the votes had decided, or overruled the votes; may be nil
	Denied    bool    // refusals rule out a quorum, or the gate has refused
	Transient bool    // another round is unlikely to fail in this way

	Key       string        // the key that was not free, or else the first key, as stored on the nodes
	Gate      *wire.Result  // the gate's answer; nil unless an acquire went through the gate
	RoundTime time.Duration // how long the last round took
}

// WithCause returns a copy of the failure with this cause, or f itself if cause is nil.
func (f *Failure) WithCause(cause error) *Failure {
	if cause == nil {
		return f
	}
	ended := *f
	ended.Cause = cause
	return &ended
}

// After returns a copy of the failure with Elapsed set to elapsed, the duration of the whole call.
func (f *Failure) After(elapsed time.Duration) *Failure {
	whole := *f
	whole.Elapsed = elapsed
	return &whole
}

// AsDenied returns a copy of the failure with Denied set. It is for a key that is known to be taken, although the
// votes do not show that the key is taken.
func (f *Failure) AsDenied() *Failure {
	denied := *f
	denied.Denied = true
	return &denied
}

// AsPartOf returns a copy of a step's failure, with the Op and TTL of the operation to which the step belongs.
func (f *Failure) AsPartOf(op Op, ttl time.Duration) *Failure {
	whole := *f
	whole.Op, whole.TTL = op, ttl
	return &whole
}

// IsTie reports whether rival callers may have split the votes. It is false if the failure has a Cause.
func (f *Failure) IsTie() bool { return f.Cause == nil && f.Tally.Tied() }

// IsSplit reports whether the failure is a tie that does not show a holder, so that callers see it as no quorum.
func (f *Failure) IsSplit() bool { return f != nil && f.IsTie() && !f.Denied }

// IsFinal reports whether no further attempt can succeed, because the clients of too many nodes may give the lock two keys.
func (f *Failure) IsFinal() bool {
	misnamed := count.Where(f.Reasons, func(reason error) bool { return errors.Is(reason, wire.ErrMisnamed) })
	return misnamed > f.Tally.Nodes-f.Tally.Quorum
}

// RefusedAtGate reports whether the gate has found the key taken.
func (f *Failure) RefusedAtGate() bool { return f.Gate != nil && f.Gate.Outcome == wire.OtherToken }

// IsWritersTurn reports whether the gate has refused a reader because a writer has waited for longer.
func (f *Failure) IsWritersTurn() bool { return f.Gate != nil && f.Gate.Holder == wire.WritersTurn }

func (f *Failure) Has(reason error) bool { return slices.Contains(f.Reasons, reason) }
