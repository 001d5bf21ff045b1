package run

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/phrase"
)

// tell prints one line for people, while the command goes on.
func (r *run) tell(format string, args ...any) {
	r.messages.print(cli.ErrorLine(fmt.Errorf(format, args...)))
}

// say is tell for a text that is in the command's words already. The keys and names in it stay as they are.
func (r *run) say(format string, args ...any) {
	r.messages.print("redlock: " + cli.PrintableLine(fmt.Sprintf(format, args...)))
}

// tellPause prints why the run waits for nodes that have just started. A scheduled job waits in silence unless somebody
// watches it, because cron mails any output. If the job then gets no lock, its error gives the reason.
func (r *run) tellPause(line string) {
	if r.minHold == 0 || r.verbose || r.app.Asks {
		r.messages.print(line)
	}
}

// tellBackground prints why the run goes on after its command. It does so under cron too, because a process that never
// ends would make all later runs skip the job.
func (r *run) tellBackground(processes []string) {
	const most = 5
	names := strings.Join(processes[:min(most, len(processes))], ", ")
	if len(processes) > most {
		names += " and others"
	}
	r.say("the command has ended, but the lock is kept until its background processes end: %s; "+
		"they are killed if this run is stopped, reaches --max-hold or loses the lock; if they need no lock, add -o (--close)", names)
}

// advise adds to an acquire's error what would help, or why a job has not outlasted a pause. It never suggests --wait for a
// scheduled job, which would then run on every machine.
func (r *run) advise(err error) error {
	switch {
	case r.minHold == 0 && r.exitHeld != 0:
		return cli.SuggestWait(err)
	case r.Wait.IsOn(), r.minHold == 0, !errors.Is(err, phrase.PauseEnds):
		return err
	case r.scheduled, r.retries: // the library explains the end of its retries
		return err
	}
	return fmt.Errorf("%w; a job waits for that pause only within a quarter of its hold", err)
}

// errBadExeFormat is the error of Windows for a file that is not a program. No other system uses its number.
const errBadExeFormat = syscall.Errno(193)

// withHint adds a hint if a command cannot be started. consul, etcdctl and
// flock -c take a line of shell.
func (r *run) withHint(err error) error {
	name := r.command[0]
	if lookup, ok := errors.AsType[*fs.PathError](err); ok && lookup.Op == "stat" { // it repeats the name
		return &exec.Error{Name: name, Err: lookup.Err}
	}
	_, isAboutFile := errors.AsType[*fs.PathError](err)
	switch {
	case isAboutFile && errors.Is(err, fs.ErrNotExist): // the file was found a moment ago
		return fmt.Errorf("%w; check that the interpreter in its #! line exists and that it has LF line endings, "+
			"or that it is built for this system", err)
	case errors.Is(err, exec.ErrDot): // only on Windows
		return fmt.Errorf(`%s is in the current folder, which is not searched; write .\%s`, name, name)
	case errors.Is(err, errBadExeFormat):
		return fmt.Errorf("%w; a script needs its interpreter, as in: -- powershell.exe -NoProfile -File job.ps1", err)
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
		r.say(format, args...)
	}
}

// named returns keys as the nodes have them.
func (r *run) named(keys ...string) string {
	return r.nodes.Prefix + strings.Join(keys, ", "+r.nodes.Prefix)
}

// noteLock tells of the grant. A lock is granted at the quorum, so the other nodes count as missing
// only after a node timeout. The caller stops the timer.
func (r *run) noteLock(lock *redlock.Lock) *time.Timer {
	keys := r.named(r.Keys...)
	if r.Shared {
		r.note("%s: locked as a reader", keys)
	} else {
		r.note("%s: locked", keys)
	}
	if r.Holders != 0 {
		r.note("%s: got permit %d", keys, lock.Permit())
	}
	return time.AfterFunc(r.nodes.Timeout(), func() {
		if n := lock.Nodes(); n < len(r.nodes.Nodes) && lock.Err() == nil {
			r.note("%s: locked on %d of %d nodes so far", keys, n, len(r.nodes.Nodes))
		}
	})
}

// trace records the last attempt, and gives --verbose one line for each change of state.
func (r *run) trace() *redlock.Trace {
	var unrenewed atomic.Bool
	return &redlock.Trace{
		AttemptDone: func(_ context.Context, info redlock.AttemptInfo) { r.attempt.Store(&info) },
		Renewed: func(_ context.Context, info redlock.RenewalInfo) {
			switch failed := info.Err != nil; {
			case errors.Is(info.Err, redlock.ErrLost): // the guardian tells
			case unrenewed.Swap(failed) == failed:
			case failed:
				r.note("%s; still trying, the lock lasts until %s", cli.Text(info.Err), info.Until.Format(time.TimeOnly))
			default:
				r.note("%s: renewed again", r.named(r.Keys...))
			}
		},
		NodeDown: func(node string, err error) { r.note("%s: %s", node, cli.Text(err)) },
		NodeUp:   func(node string, _ time.Duration) { r.note("%s is up again", node) },
	}
}
