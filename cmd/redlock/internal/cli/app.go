package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
)

// App is one run of the program.
type App struct {
	In       io.Reader
	Out, Err io.Writer
	Getenv   func(string) string
	Asks     bool             // somebody can be asked on a terminal
	Redraws  bool             // out is a terminal that can be drawn anew
	Keeper   func() *exec.Cmd // makes the keeper: it ends the command if redlock is killed; nil: none
	Nodes    nodeFlags

	Command *cobra.Command // the command that runs, once its arguments are parsed

	// MissedKey is the signal of a key that the terminal has sent only to the command of run, or nil.
	MissedKey os.Signal

	used       Settings       // the last result of Settings, for errors
	interrupts chan os.Signal // see WatchInterrupts
}

// WatchInterrupts makes Interrupted report each SIGINT from now on, and forgets earlier ones.
func (a *App) WatchInterrupts() {
	a.interrupts = make(chan os.Signal, 1)
	if !signal.Ignored(os.Interrupt) {
		signal.Notify(a.interrupts, os.Interrupt)
	}
}

// Interrupted reports whether the program should end as one that Ctrl-C has stopped.
func (a *App) Interrupted() bool { return len(a.interrupts) > 0 || a.MissedKey == os.Interrupt }

// WithNodes runs f with a Locker on the configured nodes. Ctrl-C ends f's ctx. If f then returns
// the error of ctx, nothing is printed.
func (a *App) WithNodes(f func(context.Context, Settings, *redlock.Locker) error, opts ...redlock.Option) error {
	s, err := a.Settings()
	if err != nil {
		return err
	}
	a.WatchInterrupts()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	l, err := a.Open(s, opts...)
	if err != nil {
		return err
	}
	err = s.Explain(f(ctx, s, l))
	if err == nil { // the work is done, or Ctrl-C is its normal end, as with status --watch
		a.WatchInterrupts()
	}
	if ctx.Err() != nil { // no Close: it may wait for hung nodes
		if errors.Is(err, ctx.Err()) {
			err = Exit(ExitInterrupted, nil)
		}
		return err
	}
	Close(l, 0)
	return err
}

// Open opens a Locker as all commands use it.
func (a *App) Open(s Settings, opts ...redlock.Option) (*redlock.Locker, error) {
	return s.Open(append(opts, a.intactLine(), seam.WithLongerPause.(redlock.Option))...)
}

// patienceAtEnd is how long Close waits. Healthy nodes need a moment, others may hang.
const patienceAtEnd = 100 * time.Millisecond

// Close closes a Locker at the end of the program, and does not wait for hung nodes. If they miss a
// release, the key ends with its ttl. extra is added to the time for which it waits.
func Close(l *redlock.Locker, extra time.Duration) {
	if layers := seam.LayersOf(l); !layers.Dead.IsEmpty() { // an attempt may still arrive after a lost packet, and must be undone
		extra += layers.Nodes.Timeout()
	}
	closed := make(chan struct{})
	go func() { // it ends with the program
		_ = l.Close()
		close(closed)
	}()
	select {
	case <-closed:
	case <-time.After(patienceAtEnd + extra):
	}
}
