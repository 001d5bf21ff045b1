package run

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

// tell prints one line for people, while the command goes on.
func (r *run) tell(format string, args ...any) {
	r.messages.print(cli.ErrorLine(fmt.Errorf(format, args...)))
}

// withHint adds a hint if a command cannot be started. consul, etcdctl and
// flock -c take a line of shell.
func (r *run) withHint(err error) error {
	name := r.command[0]
	switch {
	case !errors.Is(err, exec.ErrNotFound):
	case name == "":
		return errors.New("the command after -- is empty")
	case strings.HasPrefix(name, "-"):
		return fmt.Errorf("%w; redlock's own flags come before --", err)
	case len(r.command) == 1 && strings.ContainsAny(name, " \t\n;|&"):
		return fmt.Errorf("%w; a line for the shell is given as: -- sh -c '…'", err)
	}
	return err
}

// note prints a line with --verbose.
func (r *run) note(format string, args ...any) {
	if r.verbose {
		r.messages.print("redlock: " + cli.PrintableLine(cli.Words(fmt.Sprintf(format, args...))))
	}
}

// tellAgain is the time between two messages of --verbose about waiting.
const tellAgain = 10 * time.Second

// trace tells what happens, for --verbose.
func (r *run) trace() *redlock.Trace {
	var told sync.Map // failures: none is repeated with each attempt
	failed := func(err error) {
		text := strings.TrimPrefix(err.Error(), "redlock: ")
		if _, known := told.LoadOrStore(text, true); !known {
			r.note("%s", text)
		}
	}
	return &redlock.Trace{
		AttemptDone: func(_ context.Context, info redlock.AttemptInfo) {
			if info.Err != nil && !errors.Is(info.Err, redlock.ErrHeld) { // waiting tells who holds it
				failed(info.Err)
			}
		},
		Waiting: r.waiting(),
		Renewed: func(_ context.Context, info redlock.RenewalInfo) {
			if info.Err != nil && !errors.Is(info.Err, redlock.ErrLost) { // a loss is told by the guardian
				r.note("%s; the lock lasts until %s", strings.TrimPrefix(info.Err.Error(), "redlock: "),
					info.Until.Format(time.TimeOnly))
			}
		},
		Released: func(_ context.Context, info redlock.ReleaseInfo) {
			if info.Err == nil {
				r.note("%s: released after %v", info.Key, round(info.Held))
			}
		},
		NodeDown: func(node string, err error) { failed(fmt.Errorf("%s: %w", node, err)) },
		NodeUp:   func(node string, _ time.Duration) { r.note("%s is well again", node) },
	}
}

// waiting names the holder of the key: at once, and again from time to time. It is
// called from one goroutine.
func (r *run) waiting() func(context.Context, redlock.WaitInfo) {
	var told time.Time
	return func(ctx context.Context, info redlock.WaitInfo) {
		if time.Since(told) < tellAgain {
			return
		}
		told = time.Now()
		states, err := r.locker.InspectPermits(ctx, info.Key, r.holders.Permits())
		if err != nil {
			r.note("%s: waiting", info.Key)
		} else if who := cli.HeldBy(states); who != "" {
			r.note("%s: waiting; it is held by %s", info.Key, who)
		} else if blocked := cli.Blocked(states[0]); blocked != nil {
			r.note("%s: waiting; %v", info.Key, blocked)
		} else {
			r.note("%s: waiting", info.Key)
		}
	}
}
