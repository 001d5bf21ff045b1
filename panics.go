package redlock

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"sync/atomic"
)

// newObserver returns an observer that never panics. A panic in a trace or a log handler would end the
// process on a goroutine of the Locker, and on that of a caller it would leave a lock without a holder.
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
	if log == nil {
		return &observer{trace: t}
	}
	return &observer{trace: t, log: shieldedLogger(log)}
}

// shield stops the panics of one function. It logs only the first, because there may be thousands a
// second.
type shield struct {
	name   string
	log    *slog.Logger // nil: the default
	logged atomic.Bool
}

// catch must be deferred.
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

// shieldedHandler shields the methods that the Locker uses. It derives no loggers.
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
