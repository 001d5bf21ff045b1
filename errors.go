package redlock

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/keyname"
	"github.com/redlock-go/redlock/internal/wire"
)

// Classes of errors, for errors.Is. If the error came from a round over the nodes, errors.As finds
// a *QuorumError with the answer of each node.
//
// ErrHeld, ErrNoQuorum, ErrLost and ErrReleased exclude each other, so a switch may test them in any
// order. ErrClosed, like the error of a ctx, is a cause, and may accompany a class.
var (
	// ErrNotAcquired is the class of every acquire that ended without the lock. That is ErrHeld,
	// ErrNoQuorum, or an end before any node was asked: ctx had ended, or the Locker was closed.
	ErrNotAcquired = errors.New("not acquired")

	// ErrHeld means that somebody else holds the lock. Too many nodes have another token, so no
	// quorum is left. Try again later, or wait with Acquire. It is an ErrNotAcquired.
	ErrHeld error = &kind{"the key is held", ErrNotAcquired}

	// ErrNoQuorum means that too many nodes failed or answered too late. The error names the nodes
	// and their causes. It is an ErrNotAcquired, unless it comes from Renew, Release or Inspect.
	ErrNoQuorum error = &kind{"no quorum", ErrNotAcquired}

	// ErrLost means that the lock is no longer held, or may no longer be held. Its validity ran
	// out, a quorum no longer holds the token, or the Locker was closed. Your work may overlap with
	// the work of another holder. If an outage caused the loss, the error is not an ErrNoQuorum, but
	// the *QuorumError in it is.
	ErrLost = errors.New("lock lost")

	// ErrReleased means that Release was called before. A Lock that was never acquired returns it
	// too.
	ErrReleased = errors.New("lock released")

	// ErrClosed means that the Locker was closed.
	ErrClosed = errors.New("locker closed")
)

// kind is an error class within a wider class.
type kind struct {
	text  string
	wider error
}

func (k *kind) Error() string { return k.text }
func (k *kind) Unwrap() error { return k.wider }

// errUnconfirmed is the ErrNoQuorum of a lock that was acquired. It is no ErrNotAcquired: the work
// may be done, and must not be tried again.
var errUnconfirmed error = unconfirmed{}

type unconfirmed struct{}

func (unconfirmed) Error() string        { return ErrNoQuorum.Error() }
func (unconfirmed) Is(target error) bool { return target == ErrNoQuorum }

// hide returns err with its text and all that it wraps, except that errors.Is does not find these
// classes. If err has none of them, it is returned as it is.
func hide(err error, classes ...error) error {
	if !slices.ContainsFunc(classes, func(class error) bool { return errors.Is(err, class) }) {
		return err
	}
	return &hidingError{err, slices.Clone(classes)} // the copy keeps the arguments on the stack
}

// hidingError has no Unwrap, because errors.Is would follow it to the hidden classes.
type hidingError struct {
	error
	hidden []error
}

func (e *hidingError) As(target any) bool { return errors.As(e.error, target) }
func (e *hidingError) Is(target error) bool {
	return !slices.Contains(e.hidden, target) && errors.Is(e.error, target)
}

// errAwaited is the class of an acquire that asked no node, because other callers came first.
var errAwaited error = &kind{"the key is held or awaited by this process", ErrHeld}

// errNoLocker is the error of a zero Locker.
var errNoLocker = fmt.Errorf("redlock: a Locker that was not made by Open or New: %w", ErrClosed)

// Reasons why a node did not grant, which the text of a QuorumError groups.
var (
	errOtherToken = errors.New("holds another token")
	errMissing    = errors.New("did not have the key")
	errUnheard    = errors.New("not heard before the decision")
	errUnasked    = errors.New("not asked before the decision") // the gate came first
)

// withheldError is the reason why the restart guard gives a node no vote.
type withheldError struct{ error }

// timeoutError is the failure of a node that was silent for so long.
type timeoutError time.Duration

func (e timeoutError) Error() string { return fmt.Sprintf("no answer within %v", time.Duration(e)) }

// The operations, as QuorumError.Op names them.
const (
	opAcquire = "acquire"
	opResume  = "resume"
	opRenew   = "renew"
	opRelease = "release"
	opInspect = "inspect"
)

// QuorumError says why a round over the nodes failed. errors.Is and errors.As find its class and
// its cause. They do not find the errors of single nodes: look for these in Nodes.
type QuorumError struct {
	Op                       string // "acquire", "renew", "release", "resume" or "inspect"
	Keys                     []string
	Quorum                   int           // votes needed
	Granted, Refused, Failed int           // votes counted until the decision; later ones are missing
	Elapsed                  time.Duration // since the call began
	TTL                      time.Duration // asked for; 0 for inspect, and for release without MinHold
	Nodes                    []NodeError   // one per configured node, in their order; nil if no node was asked

	gate    *wire.Result  // what the gate said; nil unless an acquire went through it
	blocked string        // the key that was not free, as stored
	trip    time.Duration // how long the last round took
	lasts   time.Duration // how long the restart guard leaves no quorum
	class   error         // ErrHeld, ErrNoQuorum, ErrLost …
	cause   error         // why the call ended before the votes decided: the ctx error, ErrClosed, …; may be nil
}

// NodeError is the outcome of one node. If Err is nil, the node granted.
type NodeError struct {
	Node string // host:port, or the position of a client without one address
	Err  error
}

func (e NodeError) Error() string { return fmt.Sprintf("%s: %v", e.Node, e.Err) }
func (e NodeError) Unwrap() error { return e.Err }

// after returns a copy of e with the elapsed time of a whole call of several attempts. If cause is
// not nil, it ended the call.
func (e *QuorumError) after(elapsed time.Duration, cause error) *QuorumError {
	last := *e
	last.Elapsed = elapsed
	if cause != nil {
		last.cause = cause
	}
	return &last
}

// has reports whether a node gave this reason.
func (e *QuorumError) has(reason error) bool {
	return slices.ContainsFunc(e.Nodes, func(n NodeError) bool { return n.Err == reason })
}

func (e *QuorumError) refusedAtGate() bool { return e.gate != nil && e.gate.Outcome == wire.OtherToken }

// isTied reports whether callers may have shared the votes of an attempt. That is so if this caller
// got some votes, others got some, and together these are a quorum. An attempt is no tie if it came
// too late, or if something else ended it.
func (e *QuorumError) isTied() bool {
	return e.cause == nil && e.Granted > 0 && e.Refused > 0 && e.Granted+e.Refused >= e.Quorum
}

// as returns a copy with another class.
func (e *QuorumError) as(class error) *QuorumError {
	other := *e
	other.class = class
	return &other
}

// Error names the operation, the keys, the reason and every node that refused or failed.
func (e *QuorumError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "redlock: %s %s: ", e.Op, keyname.List(e.Keys))
	if e.cause != nil {
		fmt.Fprintf(&b, "%v: ", e.cause)
	}
	if e.class == ErrNoQuorum && e.lasts > 0 {
		fmt.Fprintf(&b, "%v for %v: ", e.class, clock.Rounded(e.lasts))
	} else if e.class != nil && e.class != ErrNotAcquired && e.Granted < e.Quorum { // else the cause has said it
		fmt.Fprintf(&b, "%v: ", e.class)
	}
	if e.Nodes == nil {
		b.WriteString("no node was asked")
		return b.String()
	}
	fmt.Fprintf(&b, "%d of %d needed", e.Granted, e.Quorum)
	if reasons := e.reasons(); reasons != "" {
		fmt.Fprintf(&b, " (%s)", reasons)
	}
	return b.String()
}

// reasons groups the nodes by their answers: "refused: a, b; failed: c: i/o timeout". Open answers
// are part of the reason only if something ended the call before the votes decided.
func (e *QuorumError) reasons() string {
	var refused, lost, failed, open []string
	for _, n := range e.Nodes {
		switch n.Err {
		case nil, errUnasked:
		case errUnheard:
			if (e.class == ErrNoQuorum || e.class == nil) && e.cause != nil {
				open = append(open, n.Node)
			}
		case errOtherToken:
			refused = append(refused, n.Node)
		case errMissing:
			lost = append(lost, n.Error())
		default:
			failed = append(failed, n.Error())
		}
	}
	var groups []string
	for _, g := range []struct {
		label string
		nodes []string
	}{{"refused", refused}, {"not holding", lost}, {"failed", failed}, {"no answer yet", open}} {
		if len(g.nodes) > 0 {
			groups = append(groups, g.label+": "+strings.Join(g.nodes, ", "))
		}
	}
	return strings.Join(groups, "; ")
}

// Unwrap returns the class and the cause. It leaves out the nodes' errors, because a node's timeout
// must not look like the caller's.
func (e *QuorumError) Unwrap() []error {
	var errs []error
	if acquires := e.Op == opAcquire || e.Op == opResume; e.class == ErrNoQuorum && !acquires {
		errs = append(errs, errUnconfirmed)
	} else if e.class != nil {
		errs = append(errs, e.class)
	}
	if e.cause != nil {
		errs = append(errs, e.cause)
	}
	return errs
}

// tooLateError is the cause of a failed attempt that a quorum granted too late: its validity was
// already over.
type tooLateError struct{ elapsed, ttl time.Duration }

func (e *tooLateError) Error() string {
	return fmt.Sprintf("answered after %v of a %v ttl", clock.Rounded(e.elapsed), e.ttl)
}
