package run

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/child"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/config"
)

// hold runs the command, and releases the lock after its end. It does not release it after a panic:
// the command may run on.
func (r *run) hold(lock *redlock.Lock, signals <-chan os.Signal) error {
	for range len(signals) { // they came in the moment of the grant
		if err := r.interruption(<-signals); err != nil {
			return errors.Join(err, r.free(lock))
		}
	}
	g := newGuardian(lock, r)
	if left := g.left(); left <= g.reserve { // we were stopped since the grant
		g.paused = true
		_ = r.free(lock) // it was lost, or is by now
		return cli.Exit(r.exitLost, g.failure(left))
	}
	config := child.Config{
		Argv: r.command, Env: r.environment(lock), Mark: cli.TokenVariable + "=" + lock.Token(),
		MayGoOn: g.mayGoOn, GoOn: g.keeperLimit(), Grace: max(r.grace, time.Second), SingleChild: r.singleChild,
		Close: r.close, OnWait: r.tellBackground,
	}
	if r.app.Keeper != nil {
		config.Keeper = r.app.Keeper()
	}
	c, err := child.Start(config)
	if err != nil {
		return errors.Join(cli.Exit(child.NotStartedStatus(err), r.withHint(err)), r.free(lock))
	}
	if r.detached && r.Wait.IsOn() {
		g.ready = time.Now().Add(startupTime)
	}
	failed := g.watch(c, signals)
	// If the command has succeeded or had to be stopped, it has taken any Ctrl-C for itself, as a database's shell does.
	if c.Status() == 0 || failed != nil {
		r.app.WatchInterrupts()
	} else if !g.asked { // or the signal came through us
		r.app.MissedKey = c.Key()
	}
	lost := lock.Err()
	if (r.verbose || r.app.Asks) && c.LeftOthers() {
		r.tell("the command has ended, but processes that it started run on without the lock")
	}
	if c.StoppedOthers() {
		r.tell("the command's status %d means that it was killed, so the processes that it started were stopped too", c.Status())
	}
	released := r.release(lock, c.Status(), func(step func() error) error { return g.awaitRelease(c, signals, step) })
	if key := r.app.MissedKey; key != nil { // at once, because the release may have woken another job of our caller
		child.PassKey(key)
	}
	if lost == nil && provesLoss(released, g.left()) {
		lost = released
	}
	if c.Unkept() {
		r.tell("lock-keeper, the process that watches redlock, was killed, so the command was killed too")
	}
	switch {
	case failed != nil: // and told
		return cli.Exit(r.exitLost, nil)
	case lost != nil:
		return cli.Exit(r.exitLost, fmt.Errorf("%w; the lock was lost while the command ran, so another "+
			"command may have run at the same time", lost))
	case errors.Is(released, redlock.ErrLost):
		r.tell("the lock on %q ran out after the command had ended, but before it was released", lock.Key())
	case released != nil:
		r.tell("%w", released)
	}
	if status := c.Status(); status != 0 {
		return cli.Exit(status, nil)
	}
	return nil
}

const (
	keyVariable    = "REDLOCK_KEY"
	fenceVariable  = "REDLOCK_FENCE"
	permitVariable = "REDLOCK_PERMIT"
)

// environment is ours, with the lock and without the settings of redlock.
func (r *run) environment(lock *redlock.Lock) (env []string) {
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		name = strings.ToUpper(name)
		if slices.Contains(config.Variables, name) && !r.passNodes {
			continue
		}
		switch name {
		case keyVariable, cli.TokenVariable, cli.OuterTokensVariable, fenceVariable, permitVariable: // of an outer lock
			continue
		case "WATCHDOG_PID": // systemd's watchdog waits for us; the command answers in our place
			if value == strconv.Itoa(os.Getpid()) {
				continue
			}
		}
		env = append(env, variable)
	}
	env = append(env, keyVariable+"="+lock.Key(), cli.TokenVariable+"="+lock.Token())
	env = append(env, r.nodes.InnerVariables()...)
	if len(r.outer) > 0 {
		env = append(env, cli.OuterTokensVariable+"="+strings.Join(r.outer, " "))
	}
	if r.Fence {
		env = append(env, fenceVariable+"="+strconv.FormatInt(lock.Fence(), 10))
	}
	if r.Holders != 0 {
		env = append(env, permitVariable+"="+strconv.Itoa(lock.Permit()))
	}
	return env
}
