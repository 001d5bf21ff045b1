package pipeline

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/wire"
)

// HookError is the error of a pipeline that comes from the application's own code, such as a circuit breaker.
type HookError struct {
	Err    error
	Unsent bool // no command of the pipeline has been sent
	Silent bool // the pipeline has not come back in time
}

func (e HookError) Error() string { return e.Err.Error() }
func (e HookError) Unwrap() error { return e.Err }

func IsHookError(err error) bool {
	_, byHook := errors.AsType[HookError](err)
	return byHook
}

// MayHaveRun adapts err for commands that may have reached the server: a [HookError] no longer claims to be Unsent or Silent.
func MayHaveRun(err error) error {
	if refusal, ok := errors.AsType[HookError](err); ok {
		return HookError{Err: refusal.Err}
	}
	return err
}

// blameHook returns a HookError unless err comes from the network, a server or the client library.
func blameHook(err error, unsent bool) error {
	if _, panicked := errors.AsType[panicError](err); panicked || unsent {
		return HookError{Err: err, Unsent: unsent}
	}
	_, fromNetwork := errors.AsType[net.Error](err) // context.DeadlineExceeded is a net.Error too
	_, fromServer := errors.AsType[redis.Error](err)
	if err == nil || fromNetwork || fromServer || WasClosed(err) || strings.Contains(err.Error(), "redis: ") {
		return err
	}
	return HookError{Err: err}
}

// WasClosed reports whether the other side closed an established connection.
func WasClosed(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok && (op.Op == "dial" || op.Timeout()) {
		return false
	}
	code, system := errors.AsType[syscall.Errno](err)
	return system && !code.Timeout() || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, io.ErrClosedPipe)
}

// Rescue turns a panic in the application's code into an error. It must be deferred. That code runs
// on our goroutines, where the application cannot recover.
func Rescue(culprit string, err *error) {
	if value := recover(); value != nil {
		*err = panicError{fmt.Errorf("%w panicked: %v", wire.Fact(culprit), value)}
	}
}

type panicError struct{ error }

func (e panicError) Unwrap() error { return e.error }

// Safely calls f, which runs code of the application, and turns a panic into an error that names culprit.
func Safely(culprit string, f func() error) (err error) {
	defer Rescue(culprit, &err)
	return f()
}
