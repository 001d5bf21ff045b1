package redlock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/contend"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// await is AcquireAll for a request.
func (l *Locker) await(ctx context.Context, q *request) (k *Lock, err error) {
	if q.scheduled {
		return nil, errScheduledWaits
	}
	if !l.enter() {
		return nil, l.requestError(q, q.notAsked(lease.OpAcquire, ErrClosed))
	}
	defer l.nodes.Leave()
	q.outer = l.outerReader(ctx, q)
	call := spareCalls.Get().(*waitingCall)
	q.since = l.nodes.Now()
	*call = waitingCall{locker: l, ctx: ctx, request: *q}
	k, failure := call.acquire()
	l.observer.endWait(&call.request)
	if failure != nil {
		l.callFailed(ctx, &call.request, failure)
		e := l.requestError(q, failure)
		if call.hasWaited {
			call.explainWait(e, failure)
		}
		err = e
	}
	if call.hasWaited {
		info := WaitedInfo{Key: q.keys[0], Elapsed: l.nodes.Now().Latency(q.since), Err: err}
		info.Attempts, info.Woken = call.waiter.Progress()
		l.observer.waitDone(ctx, info)
	}
	*call = waitingCall{} // the lines no longer refer to it
	spareCalls.Put(call)
	return k, err
}

// waitingCall is one call of Acquire. It passes the [contend.Events] of its waiter on to Trace and OnWait.
type waitingCall struct {
	locker    *Locker
	ctx       context.Context
	request   request
	waiter    contend.Waiter
	hasWaited bool
}

// spareCalls holds calls for reuse, because most never wait, and a waiter is larger than the Lock that its call returns.
var spareCalls = sync.Pool{New: func() any { return new(waitingCall) }}

// acquire makes the attempts that the waiter plans, and then settles the tie that the last one may have ended in.
func (c *waitingCall) acquire() (*Lock, *lease.Failure) {
	l, q, limit := c.locker, &c.request, c.locker.cfg.wait
	if q.waitSet {
		limit = q.wait
	}
	pace := waiting.NewPace(c.ctx, q.since, limit, q.waitSet, l.cfg.backoffBase, l.cfg.backoffMax)
	// A call whose ctx has ended must not join a line, where a lock that was just released could make the key seem held.
	if c.ctx.Err() != nil || l.shedsWaiter(q, pace.Left(q.since)) {
		return l.attempt(c.ctx, q, contend.FirstTry())
	}
	q.waiter = &c.waiter
	c.waiter = l.advisers.NewWaiter(c.ctx, q.forAdvisers(), l.leases.StoredKeys(q.keys), pace, c, q.onWait != nil)
	via, final := c.waiter.Next(nil)
	for final == nil {
		k, failure := l.attempt(c.ctx, q, via)
		if failure == nil {
			c.waiter.Won(k.lease.IsStoredOn)
			return k, nil
		}
		via, final = c.waiter.Next(failure)
	}
	if c.waiter.ShouldSettle(final) {
		return l.settleTie(c.ctx, q, final, q.since)
	}
	return nil, final.After(l.nodes.Now().Since(q.since))
}

// explainWait adds to the error of a call that has waited in vain what may help. A longer wait is advised only if it can.
func (c *waitingCall) explainWait(e *QuorumError, f *lease.Failure) {
	l, q := c.locker, &c.request
	e.waited = true
	isHeld := errors.Is(e, ErrHeld)
	holder := c.waiter.Holder(f)
	start, isOwn := l.leases.HeldSince(holder)
	deadline, hasDeadline := c.ctx.Deadline()
	switch {
	case q.ofAdapter:
	case isHeld && l.isInsideReader(c.ctx, q):
		e.cure = "this call runs inside a reader of the key, which cannot become a writer; make the outer call a writer"
	case isHeld && isOwn && start.Over(q.since) && q.permits == 1:
		e.class, e.owner = ErrHeld, fmt.Sprintf("this process, with a lock that is %v old", clock.Rounded(l.nodes.Now().Since(start)))
		e.cure = "a nested call of Do needs Reentrant; otherwise that lock's work is slow, or its Release is missing"
	case e.cause != nil, e.metData:
	case e.class == ErrNoQuorum && e.lasts == 0: // a longer wait does not mend a wrong password
	case hasDeadline && time.Until(deadline) < e.lasts: // nor does it move ctx's deadline past the pause
	case q.minHold > 0, wire.IsReleased(holder): // a call that outwaits a hold repeats the work
	case e.isForeign:
		e.cure = "if it is a lock, allow more with redlock.Wait"
	default:
		e.cure = "allow more with redlock.Wait"
	}
}

func (c *waitingCall) Waiting(attempts int, delay time.Duration, gate string) {
	info := WaitInfo{Key: c.request.keys[0], Attempts: attempts, Delay: delay, Gate: gate}
	c.locker.observer.beginWait(&c.request)
	c.locker.observer.waitsFor(c.ctx, info)
	c.hasWaited = true
}

func (c *waitingCall) Report(reason *lease.Failure) {
	l := c.locker
	s := shield{name: "OnWait", log: l.cfg.logger} // a panic would leave the local queue blocked
	defer s.catch()
	e := l.requestError(&c.request, reason.After(l.nodes.Now().Since(c.request.since)))
	e.isAwaited = e.lasts > 0 && !c.PauseEnd().Over(l.nodes.Now())
	c.request.onWait(e)
}

func (c *waitingCall) PauseEnd() clock.Instant {
	if end, ok := c.locker.pauseEnd(&c.request); ok && c.locker.admit(c.ctx, &c.request, end) {
		return end
	}
	return clock.Instant{}
}
