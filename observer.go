package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// observer counts, traces and logs the events of a Locker. Its exported methods implement lease.Observer. Without a
// Trace or a logger, it only updates the counters.
type observer struct {
	trace Trace
	log   *slog.Logger // noLog if the Locker has none

	reporting      atomic.Int64                  // goroutines of LockLost
	pauseToldUntil atomic.Pointer[clock.Instant] // the end of the latest pause of which the user was told

	waitTime                                        atomic.Int64
	acquired, held, noQuorum, renewed, failed, lost atomic.Uint64
	released, unconfirmed, waited                   atomic.Uint64
}

var noLog = slog.New(slog.DiscardHandler)

// newObserver returns an observer that recovers from panics in Trace functions and in the log handler. On a goroutine
// of the Locker, a panic would end the process. On a caller's goroutine, it would leave a lock without a holder.
func newObserver(t Trace, log *slog.Logger) *observer {
	named := func(name string) *shield { return &shield{name: "Trace." + name, log: log} }
	t.AttemptDone = shielded2(named("AttemptDone"), t.AttemptDone)
	t.Waiting = shielded2(named("Waiting"), t.Waiting)
	t.Waited = shielded2(named("Waited"), t.Waited)
	t.Renewed = shielded2(named("Renewed"), t.Renewed)
	t.Lost = shielded3(named("Lost"), t.Lost)
	t.Released = shielded2(named("Released"), t.Released)
	t.NodeDone = shielded1(named("NodeDone"), t.NodeDone)
	t.NodeDown = shielded2(named("NodeDown"), t.NodeDown)
	t.NodeUp = shielded2(named("NodeUp"), t.NodeUp)
	t.VoteWithheld = shielded3(named("VoteWithheld"), t.VoteWithheld)
	t.DebtPaid = shielded2(named("DebtPaid"), t.DebtPaid)
	t.ScheduledDone = shielded2(named("ScheduledDone"), t.ScheduledDone)
	if log == nil {
		return &observer{trace: t, log: noLog}
	}
	return &observer{trace: t, log: shieldedLogger(log)}
}

// ValuesOf returns the context to pass with the later events of a lock. The context is never cancelled, and carries the
// values of ctx only if a Trace function will receive it.
func (o *observer) ValuesOf(ctx context.Context) context.Context {
	if o.trace.Renewed == nil && o.trace.Lost == nil {
		return context.Background()
	}
	return context.WithoutCancel(ctx)
}

// attemptDone counts and traces a finished attempt, unless it is the first in a row to split the votes. While a node is
// down, rivals often do that, and the next attempt settles it. A split that repeats may be due to a dead token.
func (l *Locker) attemptDone(ctx context.Context, q *request, elapsed time.Duration, failure *lease.Failure) {
	q.firstSplit = nil
	if failure.IsSplit() && !q.wasSplit {
		q.firstSplit = failure
	} else {
		l.countAttempt(ctx, q, elapsed, failure)
	}
	q.wasSplit = failure.IsSplit()
}

// callFailed counts and traces a split that no further attempt has settled, with the failure that has ended its call.
func (l *Locker) callFailed(ctx context.Context, q *request, final *lease.Failure) {
	if q.firstSplit != nil {
		l.countAttempt(ctx, q, q.firstSplit.Elapsed, final)
		q.firstSplit = nil // a scheduled job may retry
	}
}

// countAttempt builds an error from the failure only if Trace.AttemptDone is set.
func (l *Locker) countAttempt(ctx context.Context, q *request, elapsed time.Duration, failure *lease.Failure) {
	o := l.observer
	switch {
	case failure == nil:
		o.acquired.Add(1)
	case failure.Denied:
		o.held.Add(1)
	default:
		o.noQuorum.Add(1)
		l.logPause(q.forGuard())
	}
	if o.trace.AttemptDone != nil {
		info := AttemptInfo{Key: q.keys[0], Elapsed: elapsed}
		if failure != nil {
			info.Err = l.requestError(q, failure)
		}
		o.trace.AttemptDone(ctx, info)
	}
}

func (o *observer) waitDone(ctx context.Context, info WaitedInfo) {
	if info.Err == nil {
		o.waited.Add(1)
		o.waitTime.Add(int64(info.Elapsed))
	}
	if o.trace.Waited != nil {
		o.trace.Waited(ctx, info)
	}
}

func (o *observer) RenewalDone(ctx context.Context, info lease.Renewal) {
	if info.Err == nil {
		o.renewed.Add(1)
	} else {
		o.failed.Add(1)
	}
	if o.trace.Renewed != nil {
		o.trace.Renewed(ctx, RenewalInfo(info))
	}
}

func (o *observer) releaseDone(ctx context.Context, info ReleaseInfo) {
	o.released.Add(1)
	if info.Err != nil && !errors.Is(info.Err, ErrLost) {
		o.unconfirmed.Add(1)
		o.log.Warn("redlock: release not confirmed", "key", keyname.Shorten(info.Key), "error", info.Err)
	}
	if o.trace.Released != nil {
		o.trace.Released(ctx, info)
	}
}

// LockLost counts a lost lock. It logs and traces the loss on a new goroutine, because the caller holds the lock's
// mutex.
func (o *observer) LockLost(ctx context.Context, key string, err error) {
	o.lost.Add(1)
	if o.trace.Lost == nil && o.log == noLog {
		return
	}
	o.reporting.Add(1)
	go func() {
		defer o.reporting.Add(-1)
		o.log.Error("redlock: lock lost", "key", keyname.Shorten(key), "error", err)
		if o.trace.Lost != nil {
			o.trace.Lost(ctx, key, err)
		}
	}()
}

// awaitReports waits until all losses and warnings so far have been reported. It needs a limit, because a reporter may call Close.
func (o *observer) awaitReports(limit time.Time) {
	for o.reporting.Load() > 0 && time.Now().Before(limit) {
		time.Sleep(min(time.Millisecond, time.Until(limit)))
	}
}

func (l *Locker) hooksOf(n *nodeset.Node) (h nodeset.Hooks) {
	o := l.observer
	h.Started = func(run int32) {
		l.leases.Restore(n, run)
		switch {
		case run == 1:
		case n.IsCluster(): // the node's name is only its first address, whose server may be healthy
			o.log.Warn("redlock: a primary of this Cluster restarted or failed over: it may have lost keys",
				"node", n.Name, "change", n.Identity().Change)
		case n.Identity().Replaced:
			o.log.Warn("redlock: node failed over or restarted: it may have lost keys", "node", n.Name)
		default:
			o.log.Warn("redlock: node restarted: it may have lost keys", "node", n.Name)
		}
	}
	h.MayEvict = func() { l.warnOfEviction(n.Name) }
	h.Emptied = func() { l.leases.OnFlush(n) }
	h.Down = func() { l.lines.WakeAll(n.Index) }
	h.Changed = func(err error, down time.Duration) {
		switch {
		case err != nil && o.trace.NodeDown != nil:
			o.trace.NodeDown(n.Name, err)
		case err == nil && o.trace.NodeUp != nil:
			o.trace.NodeUp(n.Name, down)
		}
	}
	h.Log = func(err error, down time.Duration) {
		if err != nil {
			o.log.Warn("redlock: node down", "node", n.Name, "error", err)
		} else {
			o.log.Info("redlock: node up", "node", n.Name, "down", down)
		}
	}
	h.LogPrimary = func(addr string, err error, down time.Duration) {
		if err != nil {
			o.log.Warn("redlock: a primary of this Cluster is down", "node", n.Name, "primary", addr, "error", err)
		} else {
			o.log.Info("redlock: a primary of this Cluster is up", "node", n.Name, "primary", addr, "down", down)
		}
	}
	h.Moved = func(host string) {
		o.log.Warn("redlock: node moved: its host name leads to another server", "node", n.Name, "host", host)
	}
	h.Wake = func(message string) { l.lines.Wake(n.Index, message) }
	h.Missed = func() { l.lines.WakeAll(n.Index) }
	h.Polling = func(cause error) {
		o.log.Warn("redlock: waiting callers cannot be woken, so they poll", "node", n.Name, "error", cause)
	}
	if paid := o.trace.DebtPaid; paid != nil {
		h.Paid = func(key string) { paid(n.Name, key) }
	}
	if done := o.trace.NodeDone; done != nil {
		h.Sent = func(calls int, elapsed time.Duration, err error) {
			done(NodeInfo{Node: n.Name, Calls: calls, Elapsed: elapsed, Err: err})
		}
	}
	return h
}

func (o *observer) VoteWithheld(node, key string, reason error) {
	if o.trace.VoteWithheld != nil {
		o.trace.VoteWithheld(node, key, reason)
	}
}

func (o *observer) NodeLostTime(node string, missing time.Duration) {
	o.log.Warn("redlock: a node's clock runs ahead, or a TTL was changed there by hand",
		"node", node, "missing", missing)
}

func (o *observer) ClockLostTime(missing time.Duration) {
	o.log.Warn("redlock: a key expires too early on a quorum: this machine's clock may have lost time",
		"missing", missing)
}

// shield recovers from the panics of one function. It logs only the first panic, because there may be thousands a
// second.
type shield struct {
	name   string
	log    *slog.Logger // nil means slog.Default()
	logged atomic.Bool
}

// catch recovers from a panic, and logs it if it is the first. It must be called directly by a defer statement.
func (s *shield) catch() {
	if value := recover(); value != nil && !s.logged.Swap(true) {
		shieldedLogger(cmp.Or(s.log, slog.Default())).Error("redlock: "+s.name+" panicked",
			"panic", fmt.Sprint(value), "stack", string(debug.Stack()))
	}
}

func shielded1[A any](s *shield, f func(A)) func(A) {
	if f == nil {
		return nil
	}
	return func(a A) { defer s.catch(); f(a) }
}

func shielded2[A, B any](s *shield, f func(A, B)) func(A, B) {
	if f == nil {
		return nil
	}
	return func(a A, b B) { defer s.catch(); f(a, b) }
}

func shielded3[A, B, C any](s *shield, f func(A, B, C)) func(A, B, C) {
	if f == nil {
		return nil
	}
	return func(a A, b B, c C) { defer s.catch(); f(a, b, c) }
}

// shieldedLogger returns a logger that reports a panic of its handler to standard error.
func shieldedLogger(log *slog.Logger) *slog.Logger {
	s := &shield{name: "the log handler", log: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	return slog.New(shieldedHandler{log.Handler(), s})
}

// shieldedHandler recovers from panics in Enabled and Handle. WithAttrs and WithGroup need no shield, because the
// Locker never derives a logger.
type shieldedHandler struct {
	slog.Handler
	shield *shield
}

func (h shieldedHandler) Enabled(ctx context.Context, level slog.Level) bool {
	defer h.shield.catch()
	return h.Handler.Enabled(ctx, level)
}

func (h shieldedHandler) Handle(ctx context.Context, r slog.Record) error {
	defer h.shield.catch()
	return h.Handler.Handle(ctx, r)
}
