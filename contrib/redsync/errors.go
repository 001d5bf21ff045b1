package redsync

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/dropin"
)

var (
	// ErrFailed is the error of Lock if its ctx ended between two tries, or a try left no validity.
	ErrFailed = errors.New("redsync: failed to acquire lock")

	// ErrExtendFailed is the error of Extend if the answers came too late to leave any validity.
	ErrExtendFailed = errors.New("redsync: failed to extend lock")

	// ErrLockAlreadyExpired is the error of Unlock if the key is gone.
	ErrLockAlreadyExpired = errors.New("redsync: failed to unlock, lock was already expired")
)

// ErrTaken means that somebody else has the lock. From Extend it also means that the key is gone.
type ErrTaken struct {
	Nodes []int // those that are known not to have our value
}

func (err ErrTaken) Error() string {
	if len(err.Nodes) == 0 {
		return "lock already taken"
	}
	return fmt.Sprintf("lock already taken, locked nodes: %v", err.Nodes)
}

// ErrNodeTaken means that somebody else has the lock on one node.
type ErrNodeTaken struct {
	Node int
}

func (err ErrNodeTaken) Error() string { return fmt.Sprintf("node #%d: lock already taken", err.Node) }

// A RedisError is the error of one node.
type RedisError struct {
	Node int
	Err  error
}

func (e RedisError) Error() string { return fmt.Sprintf("node #%d: %s", e.Node, e.Err) }

// Unwrap returns Err.
func (e RedisError) Unwrap() error { return e.Err }

// lockError turns the error of an acquire into that of redsync.
func lockError(ctx context.Context, err error) error {
	q, ok := errors.AsType[*redlock.QuorumError](err)
	switch {
	case !ok:
		return err
	case errors.Is(err, redlock.ErrHeld):
		return &ErrTaken{Nodes: nodesWhere(q, dropin.IsTaken)}
	case q.Granted >= q.Quorum && !errors.Is(err, redlock.ErrClosed): // no validity was left
		return errors.Join(ErrFailed, err)
	}
	return outageError(ctx, err)
}

// extendError turns the error of a renewal into that of redsync, which does not tell a missing key from a taken one.
func extendError(ctx context.Context, err error) error {
	if !errors.Is(err, redlock.ErrLost) {
		return outageError(ctx, err)
	}
	taken := new(ErrTaken)
	if q, ok := errors.AsType[*redlock.QuorumError](err); ok {
		taken.Nodes = nodesWhere(q, func(err error) bool { return dropin.IsTaken(err) || dropin.IsMissing(err) })
	}
	return taken
}

// unlockError returns the error of redsync for a release that a quorum has refused. It has an error for each node that
// did not have the value.
func unlockError(q *redlock.QuorumError, isTaken func(node int) bool) error {
	var taken []int
	var errs []error
	for i, n := range q.Nodes {
		switch {
		case n.Err == nil:
		case isTaken(i):
			taken = append(taken, i)
			errs = append(errs, &ErrNodeTaken{Node: i})
		case dropin.IsMissing(n.Err):
			errs = append(errs, ErrLockAlreadyExpired)
		case !dropin.IsOpen(n.Err):
			errs = append(errs, &RedisError{Node: i, Err: n.Err})
		}
	}
	switch {
	case len(taken) >= q.Quorum:
		return &ErrTaken{Nodes: taken}
	case !slices.ContainsFunc(errs, func(err error) bool { return err != ErrLockAlreadyExpired }):
		return ErrLockAlreadyExpired // programs also compare with ==
	}
	return errors.Join(errs...)
}

// takenOnAll returns the error of redsync for a Mutex without a value.
func takenOnAll(locker *redlock.Locker) error {
	taken := new(ErrTaken)
	for i := range locker.Stats().Nodes {
		taken.Nodes = append(taken.Nodes, i)
	}
	return taken
}

// validError returns the error of redsync about the nodes that do not have the value, or nil if all have.
func validError(state *redlock.State, value string) error {
	var taken []int
	var errs []error
	for i, n := range state.Nodes {
		switch {
		case n.Err != nil:
			errs = append(errs, &RedisError{Node: i, Err: n.Err})
		case n.Token != value:
			taken = append(taken, i)
			errs = append(errs, &ErrNodeTaken{Node: i})
		}
	}
	if len(taken) > len(state.Nodes)/2 {
		return &ErrTaken{Nodes: taken}
	}
	return errors.Join(errs...)
}

// outageError adds the errors of the nodes to that of a call which too few of them have answered. As in redsync, the
// end of ctx is an error of the nodes.
func outageError(ctx context.Context, err error) error {
	ended := ctx.Err() != nil && errors.Is(err, ctx.Err())
	q, ok := errors.AsType[*redlock.QuorumError](err)
	if ended && (!ok || q.Nodes == nil) {
		return &RedisError{Err: ctx.Err()}
	}
	if !ok {
		return err
	}
	var errs []error
	for i, n := range q.Nodes {
		switch {
		case n.Err == nil:
		case dropin.IsTaken(n.Err):
			errs = append(errs, &ErrNodeTaken{Node: i})
		case !dropin.IsOpen(n.Err):
			errs = append(errs, &RedisError{Node: i, Err: n.Err})
		case ended:
			errs = append(errs, &RedisError{Node: i, Err: ctx.Err()})
		}
	}
	if errs == nil {
		return err
	}
	return &nodeErrors{errs, err}
}

// nodeErrors reads like the error of redsync, which has a line for each node, and also wraps that of redlock.
type nodeErrors struct {
	nodes []error
	cause error
}

func (e *nodeErrors) Error() string {
	if dropin.PauseLeft(e.cause) > 0 { // redsync has no such error, and only redlock's text says what to do
		return e.cause.Error()
	}
	return errors.Join(e.nodes...).Error()
}

func (e *nodeErrors) Unwrap() []error { return append(slices.Clip(e.nodes), e.cause) }

func nodesWhere(q *redlock.QuorumError, is func(error) bool) (nodes []int) {
	for i, n := range q.Nodes {
		if is(n.Err) {
			nodes = append(nodes, i)
		}
	}
	return nodes
}
