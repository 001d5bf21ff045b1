package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
)

// work is one call of Do, TryDo or Lead. It compares the result with what happened to the function and
// to its keys.
type work struct {
	*locker
	calls *calls
	op    *operation // of the latest run of the function
	runs  int
	begin history // before the call

	// When the function last returned:
	end         history
	result      error
	known       error // of Lock.Err
	validity    time.Duration
	backed      bool   // a quorum had the token for all that time
	unconfirmed uint64 // releases of the Locker so far
}

// history counts the events that may cost a lock, or hide its loss.
type history struct {
	restarts, deletions int           // on any node
	breaks              int64         // of the locker's connections
	slept               time.Duration // by its machine
}

func (l *locker) history() history {
	h := history{slept: l.machine.missed()}
	for i, n := range l.nodes {
		n.mu.Lock()
		h.restarts += n.restarts
		h.deletions += n.deletions
		n.mu.Unlock()
		h.breaks += l.wires[l.id][i].breaks.Load()
	}
	return h
}

// keptKeys reports whether all nodes have kept their keys since then.
func (h history) keptKeys(since history) bool {
	return h.restarts == since.restarts && h.deletions == since.deletions
}

func (c *calls) newWork(l *locker, name string, permits int, key string) *work {
	return &work{locker: l, calls: c, op: c.check.asks(l, name, permits, key), begin: l.history()}
}

// runner is Do, TryDo or Lead.
type runner func(
	context.Context, string, time.Duration, func(context.Context, *redlock.Lock) error, ...redlock.AcquireOption,
) error

// do calls Do or TryDo, and checks the result.
func (w *work) do(
	ctx context.Context, run runner, ttl time.Duration, fn func(context.Context) error, options ...redlock.AcquireOption,
) {
	err := w.call(ctx, run, ttl, fn, options)
	if w.runs == 0 {
		w.expect(errors.Is(err, redlock.ErrNotAcquired) && !errors.Is(err, redlock.ErrLost), err, "its function did not run")
		return
	}
	w.expect(w.runs == 1, err, "its function ran several times")
	w.judge(err)
}

// lead calls Lead, and checks the result.
func (w *work) lead(
	ctx context.Context, l *redlock.Locker, ttl time.Duration, fn func(context.Context) error,
	options ...redlock.AcquireOption,
) {
	switch err := w.call(ctx, l.Lead, ttl, fn, options); {
	case errors.Is(err, redlock.ErrClosed):
		w.expect(w.check.isOrphaned(w.op), err, "its Locker is open")
	case ctx.Err() != nil:
		w.expect(err == nil || errors.Is(err, w.result), err, "it was shut down")
	case w.runs == 0 || w.known != nil:
		w.expect(false, err, "it should wait for the key")
	default:
		w.judge(err)
	}
}

func (w *work) call(
	ctx context.Context, run runner, ttl time.Duration, fn func(context.Context) error, options []redlock.AcquireOption,
) (err error) {
	name, key := w.op.name, w.op.asked[0]
	w.log.add(name, "has work for %s, 1 of %d, ttl %v", key, w.op.permits, ttl)
	w.calls.measure(name, "work", func() {
		err = run(ctx, key, ttl, func(ctx context.Context, lock *redlock.Lock) error {
			w.begins(lock)
			w.result = fn(ctx)
			w.ends()
			return w.result
		}, w.op.with(append(options, redlock.Owner(name))...)...)
	})
	w.log.add(name, "returns: %v", err)
	if w.runs == 0 {
		w.check.gets(w.op, nil)
	}
	return err
}

func (w *work) begins(lock *redlock.Lock) {
	if w.runs > 0 {
		w.op = w.check.asks(w.locker, w.op.name, w.op.permits, w.op.asked...)
	}
	w.runs++
	w.check.gets(w.op, lock)
	w.log.add(w.op.name, "works on %s, valid for %v, on %d nodes", w.op.keys, lock.Validity(), lock.Nodes())
}

func (w *work) ends() {
	o := w.op
	w.end, w.known, w.validity = w.history(), o.lock.Err(), o.lock.Validity()
	w.unconfirmed = w.unconfirmedReleases()
	keepers := 0
	for _, i := range o.nodes {
		if w.nodes[i].keeps(o.keys[0], o.lock.Token()) >= stretched(w.validity, w.machine.ppm) {
			keepers++
		}
	}
	w.backed = keepers >= o.quorum()
	w.log.add(o.name, "ends its work: %v; valid for %v; lock: %v", w.result, w.validity, w.known)
	if w.known != nil {
		w.check.expect(w.mayHaveExpired() || w.check.isOrphaned(o) || !w.end.keptKeys(w.begin), ResultIsTrue,
			"%s was told of a loss that nothing explains: %v", o.name, w.known)
	}
	w.check.releases(o)
}

// mayHaveExpired reports whether Until has passed. Its clock leaves out suspensions.
func (w *work) mayHaveExpired() bool {
	return w.op.lock.Until().Sub(w.machine.Now().Time()) <= w.machine.missed()-w.begin.slept
}

// judge checks the result of a call that has just released its lock.
func (w *work) judge(err error) {
	w.calls.judge(w.op.name, "release", time.Since(w.op.released), w.plan.timeout())
	refused := errors.Is(err, redlock.ErrNotAcquired) || errors.Is(err, redlock.ErrHeld) || errors.Is(err, redlock.ErrNoQuorum)
	w.expect(!refused, err, "its function ran")
	w.expect(w.result == nil || errors.Is(err, w.result), err, "its function failed")
	if errors.Is(err, redlock.ErrLost) {
		isExplained := w.known != nil || !w.backed || !w.history().keptKeys(w.end) || w.check.rivalOf(w.op) != ""
		w.expect(isExplained, err, "a quorum had its token to the end")
		return
	}
	w.expect(w.known == nil, err, "its lock was lost")
	w.expect(!w.hasProof(), err, "its release proved a loss")
	w.expect(errors.Is(err, w.result), err, "that is not the result of its function")
	if w.unconfirmedReleases() == w.unconfirmed {
		w.check.confirms(w.op)
	}
}

func (l *locker) unconfirmedReleases() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.current.Stats().ReleaseFailed
}

// hasProof reports whether the locker has read from too many nodes that they lacked the token. That proves
// nothing after Until, after a restart, or if a broken connection may have carried the release before. A restart that has
// let a rival in is left to [checker.confirms].
func (w *work) hasProof() bool {
	now := w.history()
	if w.mayHaveExpired() || now.restarts > w.begin.restarts || now.breaks > w.end.breaks || w.leftPipeline() {
		return false
	}
	w.check.mu.Lock()
	defer w.check.mu.Unlock()
	possible := len(w.op.nodes)
	for _, r := range w.op.receipts {
		if r.missing && r.isRead() {
			possible--
		}
	}
	return possible < w.op.quorum()
}

// leftPipeline reports whether the locker may have given up a pipeline with the release. It cannot close the
// connection of a client that hides it, so the only sign is that it greets the node again.
func (w *work) leftPipeline() bool {
	since := w.op.released.Add(-w.plan.timeout()).UnixNano()
	return w.plan.hidden && slices.ContainsFunc(w.wires[w.id], func(to *wire) bool { return to.greeted.Load() >= since })
}

func (w *work) expect(ok bool, err error, fact string) {
	w.check.expect(ok, ResultIsTrue, "%s got %v, but %s", w.op.name, err, fact)
}

// receipt is the reply of a node to the first release of a lock.
type receipt struct {
	missing bool // the node did not have the token
	isRead  func() bool
}

// receives notes the commands that delete a token, or replace it for the rest of MinHold. c.mu is held.
func (c *checker) receives(e execution) {
	for i, token := range e.tokens {
		o := c.operations[owner(token)]
		if o == nil || o.released.IsZero() {
			continue
		}
		deletes := e.apart && o.granted(token)
		replaces := !e.apart && !o.granted(token) && slices.Contains(e.args, o.lock.Token())
		if r := &o.receipts[e.node.id]; r.isRead == nil && (deletes || replaces) {
			*r = receipt{!o.granted(e.before[i]), e.isRead}
		}
	}
}

// isOrphaned reports whether the Locker of o was closed, even before the call.
func (c *checker) isOrphaned(o *operation) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closed[o.locker()]
}
