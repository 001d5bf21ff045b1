package redlock

import (
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/lock/contend"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/waiting"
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
	c := spareCalls.Get().(*waitingCall)
	q.call.Since = l.nodes.Now()
	*c = waitingCall{locker: l, ctx: ctx, request: *q}
	k, failure := c.acquire()
	l.advisers.EndWait(&c.request.call)
	if failure != nil {
		l.callFailed(ctx, &c.request, failure)
		e := l.requestError(q, failure)
		if c.hasWaited {
			c.explainWait(e, failure)
		}
		err = e
	}
	if c.hasWaited {
		info := WaitedInfo{Key: q.keys[0], Elapsed: l.nodes.Now().Latency(q.call.Since), Err: err}
		info.Attempts, info.Woken = c.waiter.Progress()
		l.observer.waitDone(ctx, info)
	}
	*c = waitingCall{} // the lines no longer refer to it
	spareCalls.Put(c)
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
	pace := waiting.NewPace(c.ctx, q.call.Since, limit, q.waitSet, l.cfg.backoffBase, l.cfg.backoffMax)
	// A call whose ctx has ended must not join a line, where a lock that was just released could make the key seem held.
	if c.ctx.Err() != nil || l.advisers.ShedsWaiter(q.forAdvisers(), pace.Left(q.call.Since)) {
		return l.attempt(c.ctx, q, contend.FirstTry())
	}
	q.call.Waiter = &c.waiter
	c.waiter = l.advisers.NewWaiter(c.ctx, q.forAdvisers(), &q.call, l.leases.StoredKeys(q.keys), pace, c, q.onWait != nil)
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
		return l.settleTie(c.ctx, q, final, q.call.Since)
	}
	return nil, final.After(l.nodes.Now().Since(q.call.Since))
}

func (c *waitingCall) Waiting(attempts int, delay time.Duration, gate string) {
	if tell := c.locker.observer.trace.Waiting; tell != nil {
		tell(c.ctx, WaitInfo{Key: c.request.keys[0], Attempts: attempts, Delay: delay, Gate: gate})
	}
	c.hasWaited = true
}

func (c *waitingCall) Report(reason *lease.Failure, waitsOutPause bool) {
	l := c.locker
	s := shield{name: "OnWait", log: l.cfg.logger} // a panic would leave the local queue blocked
	defer s.catch()
	e := l.requestError(&c.request, reason.After(l.nodes.Now().Since(c.request.call.Since)))
	e.isAwaited = e.PauseLeft > 0 && waitsOutPause
	c.request.onWait(e)
}
