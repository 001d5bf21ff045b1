package redlock

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// Classes of errors, for errors.Is. If the error came from a round over the nodes, errors.As finds
// a *QuorumError with the answer of each node.
//
// ErrHeld, ErrNoQuorum, ErrLost and ErrReleased exclude each other, so a switch may test them in any
// order. ErrClosed, like the error of a ctx, is a cause, and may accompany a class.
var (
	// ErrNotAcquired is the class of a valid acquire that ended without the lock. That is ErrHeld,
	// ErrNoQuorum, or an end before any node was asked: ctx had ended, or the Locker was closed.
	// So it also matches an outage. To skip work because somebody else is doing it, test for ErrHeld.
	// It does not match the error for an invalid argument, so start no work after any error.
	ErrNotAcquired = errors.New("not acquired")

	// ErrHeld means that somebody else holds the lock. Too many nodes have another token, so no
	// quorum is left. Try again later, or wait with Acquire. It is an ErrNotAcquired.
	ErrHeld error = &kind{"the key is held", ErrNotAcquired}

	// ErrNoQuorum means that too many nodes failed or answered too late. The error names the nodes
	// and their causes. It is an ErrNotAcquired, unless it comes from Renew, Inspect, Ping or a release.
	//
	// It does not prove that Redis is down: after a failover or restart, the Locker can refuse free keys for a TTL,
	// although Redis answers. A service that goes on without the lock after an error has no exclusion for that long.
	ErrNoQuorum error = &kind{"no quorum", ErrNotAcquired}

	// ErrLost means that the lock is no longer held, or may no longer be held. Its validity ran
	// out, a quorum no longer holds the token, or the Locker was closed. Your work may overlap with
	// the work of another holder. If an outage caused the loss, the error is not an ErrNoQuorum, but
	// the *QuorumError in it is. A lock that you leave to expire is counted and logged as lost too,
	// unless you call [Lock.Detach].
	ErrLost = lease.ErrLost

	// ErrReleased means that Release or Detach was called before. A Lock that was never acquired
	// returns it too.
	ErrReleased = lease.ErrReleased

	// ErrClosed means that the Locker was closed.
	ErrClosed = nodeset.ErrClosed
)

// kind is an error with a text of its own that matches a wider one, such as a class within a wider class.
type kind struct {
	text  string
	wider error
}

func (k *kind) Error() string { return k.text }
func (k *kind) Unwrap() error { return k.wider }

// errUnconfirmed is the ErrNoQuorum of a lock that was acquired. It is no ErrNotAcquired: the work
// may be done, and must not be tried again.
var errUnconfirmed = hide(ErrNoQuorum, ErrNotAcquired)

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

var errWasWithheld = errors.New("vote withheld after a restart or a flush, until a moment ago")

// errWritersTurn is the error class of a reader's acquire that the gate has refused because it is a writer's turn.
var errWritersTurn error = &kind{"it is a writer's turn", ErrHeld}

// errNoLocker is the error of a zero Locker.
var errNoLocker = fmt.Errorf("redlock: a Locker that was not made by Open or New: %w", ErrClosed)

// QuorumError says why a round over the nodes failed. errors.Is and errors.As find its class and
// its cause. They do not find the errors of single nodes: look for these in Nodes.
type QuorumError struct {
	Op                       string        // "acquire", "renew", "release", "resume", "inspect" or "ping"
	Keys                     []string      // nil for ping
	Quorum                   int           // votes needed
	Granted, Refused, Failed int           // votes counted until the decision; later ones are missing
	Elapsed                  time.Duration // since the call began
	TTL                      time.Duration // asked for; 0 for inspect and ping, and for release without MinHold
	Nodes                    []NodeError   // one per configured node, in their order; nil if no node was asked

	// PauseLeft is how much longer the restart guard left no quorum when an acquire failed, and 0 after any other failure. Use it
	// to requeue work, or for a Retry-After header. An operator can end a pause sooner, and another restart prolongs it.
	PauseLeft time.Duration

	prefix string // what the nodes have before each of Keys
	owner  string // of the lock that was in the way; "" if it is not known
	advice error  // on the pause; nil if PauseLeft is 0
	class  error  // ErrHeld, ErrNoQuorum, ErrLost …
	cause  error  // why the call ended before the votes decided: the ctx error, ErrClosed, …; may be nil

	waited    bool     // the call has waited, and has now given up
	cure      error    // what may help a call that has used up its time to wait; nil if nothing is known to
	isAwaited bool     // it is given to OnWait, and the call waits out the pause whatever its own limit
	metData   bool     // the gate has found another type under the key, or a foreign value without an expiry
	isForeign bool     // the gate has found a value that is not a token of this library
	isFinal   bool     // see [lease.Failure.IsFinal]
	isTunable bool     // see [Locker.isTunable]
	wereDown  []string // the nodes that were down before the call began, so their errors are older than the call
}

// isFinal reports whether err is that of an acquire which no further attempt can help.
func isFinal(err error) bool {
	e, ok := errors.AsType[*QuorumError](err)
	return ok && e.isFinal
}

// NodeError is the outcome of one node. If Err is nil, the node granted.
type NodeError struct {
	Node string // host:port, or the position of a client without one address
	Err  error
}

func (e NodeError) Error() string { return fmt.Sprintf("%s: %v", e.Node, e.Err) }
func (e NodeError) Unwrap() error { return e.Err }

// classOf returns the class of the error for an operation that has found no quorum. f.Denied means that
// another client was in the way, and not that nodes have failed.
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

// quorumError returns a failure as users get it. It keeps keys.
func (l *Locker) quorumError(keys []string, f *lease.Failure) error { return l.describe(keys, f) }

func (l *Locker) describe(keys []string, f *lease.Failure) *QuorumError {
	e := &QuorumError{
		Op: string(f.Op), Keys: keys, Quorum: l.nodes.Quorum,
		Granted: f.Tally.Granted, Refused: f.Tally.Refused, Failed: f.Tally.Failed,
		Elapsed: f.Elapsed, TTL: f.TTL, class: classOf(f), cause: f.Cause, prefix: l.cfg.prefix,
	}
	e.isTunable = l.isTunable(f)
	e.isFinal = f.IsFinal()
	if f.RefusedAtGate() {
		e.owner = ownerAtGate(f.Gate.Holder)
		e.isForeign = e.owner == ""
		e.metData = f.Gate.Holder == "" || !f.Gate.Timed && e.isForeign
	}
	if f.Reasons != nil {
		e.Nodes = make([]NodeError, len(f.Reasons))
	}
	for i, reason := range f.Reasons {
		e.Nodes[i] = NodeError{Node: l.nodes.Node(i).Name, Err: l.nodes.Node(i).Blame(f.Key, reason)}
		if e.class == ErrNoQuorum && l.nodes.Node(i).Stats().DownFor > f.Elapsed {
			e.wereDown = append(e.wereDown, e.Nodes[i].Node)
		}
	}
	return e
}

// ownerAtGate names the holder that a gate has told. It never shows the token, which is the right to release the lock.
// It returns "" for a value that is not a token.
func ownerAtGate(token string) string {
	if token == wire.Reserved {
		return "a caller that has waited longer"
	}
	owner := wire.OwnerOf(token)
	if wire.Printable(owner) != owner { // another client may have stored any bytes
		return keyname.Quote(owner)
	}
	return keyname.Shorten(owner)
}

// requestError is quorumError for the keys of a request, which belong to the caller. The call may have waited since
// its last round, so all times of the restart guard are worked out again.
func (l *Locker) requestError(q *request, f *lease.Failure) *QuorumError {
	e := l.describe(slices.Clone(q.keys), f)
	if f.Op != lease.OpAcquire || e.class != ErrNoQuorum {
		return e
	}
	now := l.nodes.Now()
	if e.PauseLeft = l.nodes.QuorumIn(q.forGuard(), now); e.PauseLeft > 0 && !l.isOnlyFlushed(q.forGuard()) {
		e.advice = l.adviceOnPause(q.forGuard(), e.PauseLeft)
	}
	for i, n := range e.Nodes {
		_, wasYoung := errors.AsType[guard.WithheldError](n.Err)
		standing := l.nodes.Guard.Judge(i, q.forGuard(), now)
		if wasYoung || e.PauseLeft > 0 && standing.IsWithheld() && l.isOutdated(n.Err, i) {
			why := cmp.Or[error](standing.Err(), guard.WithheldError{Reason: errWasWithheld})
			if refusal := l.nodes.Node(i).Refusal(); refusal != nil && standing.IsWithheld() { // it may outlast the pause
				why = guard.WithheldError{Reason: fmt.Errorf("%w, and it has refused the latest locks: %w", why, refusal)}
			}
			e.Nodes[i].Err = why
		}
		if l.cfg.isAdapter && n.Err != nil {
			e.Nodes[i].Err = inAdapterWords(e.Nodes[i].Err)
		}
	}
	return e
}

// isOutdated reports whether a round's error for node i says nothing about the present: the other nodes have decided the round
// without it, or it had a fault that is over, as when a program starts just before its server.
func (l *Locker) isOutdated(err error, i int) bool {
	wasFault := err != nil && wire.Cause(err) != "other"
	return err == round.ErrNotHeard || wasFault && l.nodes.Node(i).Health() == nil
}

// Error names the operation and the keys, says what happened, and then who holds the key or why nodes have failed.
// After a wait, it ends with how long that was.
func (e *QuorumError) Error() string {
	switch {
	case !e.waited:
		return e.outcome()
	case e.cure == nil:
		return fmt.Sprintf("%s; waited %v", e.outcome(), clock.Rounded(e.Elapsed))
	}
	return fmt.Sprintf("%s; waited %v (%v)", e.outcome(), clock.Rounded(e.Elapsed), e.cure)
}

func (e *QuorumError) outcome() string {
	parts := []string{"redlock", strings.TrimSpace(e.Op + " " + keyname.List(e.Keys))} // a ping has no keys
	if e.cause != nil {
		parts = append(parts, e.cause.Error())
	}
	if verdict := e.verdict(); verdict != "" {
		parts = append(parts, verdict)
	}
	if e.Nodes == nil && !errors.Is(e.class, ErrHeld) {
		return strings.Join(append(parts, "no node was asked"), ": ")
	}
	text, faults := strings.Join(parts, ": "), e.faults().Error()
	switch {
	case faults == "":
		return text
	case errors.Is(e.class, ErrHeld): // the faults are not the reason
		return text + "; " + faults
	}
	return text + ": " + faults + e.adviceOnFaults()
}

// verdict returns the class in words, or "" if the cause says it all.
func (e *QuorumError) verdict() string {
	switch e.class {
	case nil, ErrNotAcquired:
		return ""
	case ErrHeld:
		return e.held()
	case ErrNoQuorum:
		return e.noQuorum()
	default:
		return e.class.Error()
	}
}

// held names what is in the way, as far as the gate has told. The other nodes only tell that the key exists.
func (e *QuorumError) held() string {
	switch {
	case e.metData:
		return fmt.Sprintf("%v by a value that %v", ErrHeld, phrase.MayBeData)
	case e.isForeign:
		return fmt.Sprintf("%v by another library's lock, or by data such as a cached record", ErrHeld)
	case e.owner != "":
		return fmt.Sprintf("%v by %s", ErrHeld, e.owner)
	}
	return ErrHeld.Error()
}

func (e *QuorumError) noQuorum() string {
	text := ErrNoQuorum.Error()
	switch {
	case e.PauseLeft > 0:
		text += fmt.Sprintf(" for another %v", clock.Rounded(e.PauseLeft))
	case e.Granted >= e.Quorum: // the cause has overruled the votes
		return ""
	}
	if len(e.Nodes) > 1 {
		text += fmt.Sprintf(" (needs %d of %d nodes)", e.Quorum, len(e.Nodes))
	}
	return text
}

// faults returns the answers that the verdict does not imply. Open ones matter only if something ended the call
// before the votes decided.
func (e *QuorumError) faults() (faults wire.Faults) {
	undecided := e.class == ErrNoQuorum || e.class == nil
	for _, n := range e.Nodes {
		switch n.Err {
		case nil, round.ErrNotAsked:
		case round.ErrNotHeard:
			if undecided && e.cause != nil {
				faults = append(faults, wire.Fault{Node: n.Node, Err: errors.New("no answer yet")})
			}
		default:
			isImplied := n.Err == lease.ErrOtherToken && errors.Is(e.class, ErrHeld)
			if !isImplied {
				faults = append(faults, wire.Fault{Node: n.Node, Err: e.causeOf(n)})
			}
		}
	}
	return faults
}

// causeOf tells a time limit that an earlier call has met from one that this call has waited for.
func (e *QuorumError) causeOf(n NodeError) error {
	if slices.Contains(e.wereDown, n.Node) && errors.Is(n.Err, wire.ErrNoAnswer) {
		return fmt.Errorf("down since an earlier try: %w", n.Err)
	}
	return n.Err
}

// Unwrap returns the class, the cause and the advice. It leaves out the nodes' errors, because a node's timeout
// must not look like the caller's.
func (e *QuorumError) Unwrap() []error {
	var errs []error
	acquires := e.Op == string(lease.OpAcquire) || e.Op == string(lease.OpResume)
	if e.class == ErrNoQuorum && !acquires {
		errs = append(errs, errUnconfirmed)
	} else {
		errs = append(errs, e.class)
	}
	if e.metData {
		errs = append(errs, phrase.MayBeData)
	}
	errs = append(errs, e.cause, e.advice, e.cure)
	return slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}
