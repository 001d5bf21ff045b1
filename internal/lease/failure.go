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

// Failure says why an operation found no quorum, and what its caller needs for the next try. It belongs to that
// caller, who may change it.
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
	QuorumIn  time.Duration // for how long the restart guard leaves no quorum; set by the caller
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
