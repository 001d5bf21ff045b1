package run

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/child"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/seam"
)

// execute acquires the lock, runs the command and releases the lock.
func (r *run) execute() error {
	r.messages = newPrinter(r.app.Err)
	defer r.messages.close()
	r.detached = !hasTerminal()
	surviveBrokenPipes()
	if r.app.Keeper != nil { // otherwise this process is not ours alone
		child.ReapOrphans()
	}
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, child.Forwarded()...)
	defer signal.Stop(signals)
	r.app.WatchInterrupts()
	s, err := r.app.Settings()
	if err != nil {
		return err
	}
	r.nodes, r.outer = s, r.app.Outer()
	if origin := s.Origin(r.Keys...); origin != "" {
		r.note("%s", origin)
	}
	if err := child.Find(r.command[0]); err != nil { // another machine may have it, so leave it the key
		return cli.Exit(child.NotStartedStatus(err), r.withHint(err))
	}
	options := r.LockerOptions(r.tellPause)
	if r.verbose || r.app.Asks {
		options = append(options, redlock.WithTrace(r.trace()))
	}
	if r.locker, err = r.app.Open(s, options...); err != nil {
		return err
	}
	defer func() { cli.Close(r.locker, r.linger) }()
	lock, err := r.acquire(signals)
	if err != nil {
		return r.notRun(s.Explain(r.advise(r.NameHolder(r.locker, r.outer, err))))
	}
	defer r.noteLock(lock).Stop()
	return r.hold(lock, signals)
}

// surviveBrokenPipes keeps us alive when nobody can read our messages any more: nobody would watch
// the command. It catches SIGPIPE instead of ignoring it, so that the command starts with the default action.
func surviveBrokenPipes() {
	if !signal.Ignored(syscall.SIGPIPE) {
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	}
}

// acquire waits for the lock, or for a signal that ends the waiting.
func (r *run) acquire(signals <-chan os.Signal) (*redlock.Lock, error) {
	ctx, cancel := context.WithCancel(context.Background())
	var interrupted error
	var listening sync.WaitGroup
	listening.Go(func() {
		defer cancel()
		for interrupted == nil {
			select {
			case s := <-signals:
				interrupted = r.interruption(s)
			case <-ctx.Done():
				return
			}
		}
	})
	if r.Wait.IsOn() && (r.verbose || r.app.Asks) {
		listening.Go(func() { r.showWaiting(ctx, r.obstacle) })
	}
	lock, err := r.ask(r.outer.Admit(ctx, r.locker, r.Keys[0], r.Shared))
	r.granted = time.Now()
	if lock != nil && r.keptUntil.IsZero() {
		r.keptUntil = r.granted.Add(seam.LeaseOf(lock).MinHold()) // a wait for young nodes has used up a part of minHold
	}
	cancel()
	listening.Wait() // from here on signals are for the command
	switch {
	case interrupted != nil && lock != nil:
		return nil, errors.Join(interrupted, r.free(lock))
	case interrupted != nil:
		return nil, interrupted
	}
	return lock, err
}

func (r *run) ask(ctx context.Context) (*redlock.Lock, error) {
	if !r.Wait.IsOn() {
		return r.try(ctx)
	}
	options := r.options()
	if r.exitHeld == 0 { // with a longer wait, a scheduled job would run on every machine
		options = append(options, seam.WithoutCure.(redlock.AcquireOption))
	}
	if !r.verbose && !r.app.Asks { // or showWaiting tells
		onWait, stop := cli.TellOutages(&r.Pause, func(err error) { r.tell("%w", r.nodes.Explain(err)) })
		defer stop()
		options = append(options, onWait)
	}
	return r.locker.AcquireAll(ctx, r.Keys, r.TTL, options...)
}

// notRun gives an acquire's error its exit status. With status 0, only a message can tell that the job
// may have run nowhere, so it is left out only if the job is known to run or have run elsewhere.
func (r *run) notRun(err error) error {
	if _, ok := errors.AsType[*cli.StatusError](err); ok {
		return err
	}
	status := cli.ExitUsage // a refused argument
	switch {
	case errors.Is(err, redlock.ErrHeld):
		status = r.exitHeld
	case errors.Is(err, redlock.ErrNoQuorum):
		status = r.exitNoQuorum
	}
	switch {
	case status != 0:
		return cli.Exit(status, err)
	case errors.Is(err, redlock.ErrHeld) && !cli.IsSameJob(err):
		r.say("the command was not run, and may not have run elsewhere: %s (see redlock help jobs)", cli.Text(err))
	case !cli.IsSameJob(err) || r.verbose || r.app.Asks:
		r.tell("the command was not run: %w", err)
	}
	return nil
}
