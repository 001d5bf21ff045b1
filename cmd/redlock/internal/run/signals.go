package run

import (
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

// startupTime is how long the command of a standby is spared reload signals. Their sender cannot know
// that the standby has just taken over.
const startupTime = 250 * time.Millisecond

// asksToEnd is false for the signals whose meaning is up to the command, such as those for a reload.
func asksToEnd(s os.Signal) bool {
	return s == os.Interrupt || s == syscall.SIGTERM || s == syscall.SIGQUIT || s == syscall.SIGABRT
}

// hasTerminal must be called early, because a terminal that has hung up no longer looks like one.
func hasTerminal() bool {
	return slices.ContainsFunc([]*os.File{os.Stdin, os.Stdout, os.Stderr}, func(f *os.File) bool {
		return term.IsTerminal(int(f.Fd()))
	})
}

// interruption returns the exit status for a signal that arrives before the command starts, or nil to
// go on. A reload reaches the service on every machine, and a standby has nothing to reload.
func (r *run) interruption(s os.Signal) error {
	if !asksToEnd(s) && (r.detached || !child.EndsWaitAtTerminal(s)) {
		return nil
	}
	return cli.Exit(128+int(s.(syscall.Signal)), nil)
}
