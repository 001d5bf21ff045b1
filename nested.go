package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/lock/contend"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// Reentrant lets calls of Do and TryDo nest. If the ctx of a call descends from the function of an outer call on the
// same Locker and key, and both pass this option, the inner function runs under the outer lock. The inner call sends
// nothing and does not release the lock. Once the outer lock has ended, the inner call is an ordinary one.
//
// The lock belongs to the ctx and not to a goroutine, so goroutines that share the ctx do not exclude each other.
//
// The inner function gets the outer Lock, and its context ends with that lock, even after context.WithoutCancel. If the
// lock is lost or released before the function returns, the inner call returns ErrLost. The TTL, MinHold, MaxHold and
// Owner of the outer call apply. An inner call that needs more than the outer lock gives fails immediately: a writer
// inside a reader, or a call with fewer Permits. Calls other than Do and TryDo refuse this option.
func Reentrant() AcquireOption { return func(c *acquireConfig) { c.reentrant = true } }

// scope describes the lock under which a function runs, for the calls nested inside that function. A ctx stores its
// innermost scope under scopeKey.
type scope struct {
	lock      *Lock
	shared    bool
	reentrant bool
	permits   int
	outer     *scope // the enclosing scope, or nil
}

type scopeKey struct{}

func scopeOf(ctx context.Context) *scope {
	s, _ := ctx.Value(scopeKey{}).(*scope)
	return s
}

// enclose returns the ctx for work under k, which was acquired with the options c. It adds a scope only for a reader or
// a Reentrant lock. No other lock matters to nested calls, so for other locks it returns ctx as it is, at no cost.
func (k *Lock) enclose(ctx context.Context, c *acquireConfig) context.Context {
	if !c.shared && !c.reentrant {
		return ctx
	}
	s := &scope{lock: k, shared: c.shared, reentrant: c.reentrant, permits: c.permits, outer: scopeOf(ctx)}
	return context.WithValue(ctx, scopeKey{}, s)
}

func (s *scope) holds(l *Locker, key string) bool {
	return s.lock.Key() == key && s.lock.locker.cfg.prefix == l.cfg.prefix && s.lock.Err() == nil
}

// outerReader returns the reader of the same key inside which the request q runs. It returns nil if there is no outer
// reader, or if q is not for a reader. The outer reader may belong to any Locker, because the inner reader gets a token
// of its own and only skips the queue.
func (l *Locker) outerReader(ctx context.Context, q *request) contend.Holder {
	if !q.shared {
		return nil
	}
	if ctx.Value(seam.OuterReader{}) != nil {
		return ctx
	}
	for s := scopeOf(ctx); s != nil; s = s.outer {
		if s.shared && s.holds(l, q.keys[0]) {
			return s.lock
		}
	}
	return nil
}

// isInsideReader reports whether q is for a writer that runs inside a reader of one of its keys, and so waits for itself.
func (l *Locker) isInsideReader(ctx context.Context, q *request) bool {
	for s := scopeOf(ctx); s != nil && !q.shared; s = s.outer {
		if s.shared && slices.ContainsFunc(q.keys, func(key string) bool { return s.holds(l, key) }) {
			return true
		}
	}
	return false
}

// outerCall returns the scope that a request reenters, or nil if the request must acquire its key in the ordinary way.
func (l *Locker) outerCall(ctx context.Context, q *request) *scope {
	if !q.reentrant || ctx.Err() != nil { // if ctx has ended, the ordinary acquire returns the error
		return nil
	}
	for s := scopeOf(ctx); s != nil; s = s.outer {
		if s.reentrant && s.lock.locker == l && s.holds(l, q.keys[0]) {
			return s
		}
	}
	return nil
}

// reenter runs fn under the lock of the scope, unless the request needs more than that lock gives.
func (s *scope) reenter(ctx context.Context, q *request, fn func(ctx context.Context, lock *Lock) error) error {
	k, key := s.lock, keyname.List(s.lock.Keys()) // q.keys would escape, and cost every Do an allocation
	if s.shared && !q.shared {
		return fmt.Errorf("redlock: Reentrant: a reader of %s cannot become a writer; make the outer call a writer", key)
	}
	if q.permits < s.permits {
		return fmt.Errorf("redlock: Reentrant: the outer call admits %d holders of %s, but this one only %d; "+
			"pass the same Permits", s.permits, key, q.permits)
	}
	inner, cancel := k.Context(ctx)
	defer cancel()
	err := fn(inner, k)
	lost := k.Err()
	if errors.Is(lost, ErrReleased) {
		lost = fmt.Errorf("redlock: %s: %w: it was released before the nested function returned", key, ErrLost)
	}
	return outcome(lost, err)
}
