//go:build unix

package child

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Child is a running command in its own process group, together with the processes it starts. A
// signal reaches all of them. Safe for concurrent use.
type Child struct {
	pgid     int         // of the group, and the command's process id
	mark     string      // finds processes outside the group
	tree     descendants // finds those without the mark
	grace    time.Duration
	single   bool // see Config.SingleChild
	keeper   *keeper
	mayGoOn  func() bool
	terminal *terminal
	witness  *witness       // nil without a terminal
	key      os.Signal      // see Key
	prompts  bool           // the command is an interactive shell; only watch uses it
	inherits bool           // the command was started with the signals ignored that would show that
	pausing  bool           // we have passed on a Ctrl-Z, and the command has not stopped yet; only watch uses it
	changes  chan os.Signal // SIGCHLD: the command has ended or was stopped
	control  chan os.Signal // the signals of job control, sent to us
	over     chan struct{}

	mu        sync.Mutex // no signal is sent during a wait: after it, the group may be another one's
	gone      bool       // pgid is nobody's, or no longer ours
	free      bool       // the command has ended by itself: its background processes run on
	suspended bool       // whether the command goes on is decided when we do
	ending    bool       // somebody wants the command to end, with all its processes
	allAsked  bool       // all its processes have got a signal to end
	exited    bool       // the command itself was waited for, so its id is no longer ours
	killed    bool
	unkept    bool // the keeper is gone
	exit      int
}

// Start starts a command. If we are in the foreground of a terminal, the command takes our place
// until it has ended. After an error nothing is left running; NotStartedStatus gives its exit
// status. From the first call on, SIGTTIN and SIGTTOU do not stop this process, so it is meant for one
// call.
func Start(config Config) (*Child, error) {
	c := &Child{
		mark:    config.Mark,
		grace:   config.Grace,
		single:  config.SingleChild,
		mayGoOn: config.MayGoOn,
		changes: make(chan os.Signal, 1),
		control: make(chan os.Signal, 8),
		over:    make(chan struct{}),
	}
	if c.mayGoOn == nil {
		c.mayGoOn = func() bool { return true }
	}
	if config.Keeper != nil {
		var err error
		if c.keeper, err = startKeeper(config.Keeper, c.lostKeeper); err != nil {
			return nil, err
		}
		c.keeper.tell("mark %s", config.Mark)
		c.keeper.tell("adopter %d", adopter)
		if config.GoOn != 0 {
			c.keeper.goOn(config.GoOn)
		}
	}
	started := make(chan error)
	go c.run(config.command(), started)
	if err := <-started; err != nil {
		<-c.over
		return nil, err
	}
	return c, nil
}

// run starts the command and sees it through. It keeps its thread all the time: the death signal,
// where there is one, comes when the starting thread ends, and Go ends threads as it likes.
func (c *Child) run(cmd *exec.Cmd, started chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer close(c.over)
	defer c.keeper.dismiss()
	c.terminal = openTerminal()
	defer c.terminal.close()
	signal.Notify(c.changes, syscall.SIGCHLD)
	defer signal.Stop(c.changes)

	c.inherits = c.terminal.fd >= 0 && ignoresJobControl(os.Getpid())
	err := c.start(cmd)

	// Only now: a child inherits ignored signals, and Go does not undo it for these. From here on
	// we must not stop when we touch the terminal, or when a neighbour in our process group reads
	// from it: nobody would renew.
	signal.Ignore(syscall.SIGTTIN, syscall.SIGTTOU)
	if err == nil && c.terminal.fd >= 0 {
		signal.Ignore(syscall.SIGTSTP) // or a Ctrl-Z could stop the witness before its exec, for which we wait
		c.witness = startWitness(c.pgid)
	}
	if err == nil {
		signal.Notify(c.control, c.terminal.controlSignals()...)
	}
	defer c.terminal.takeBack(c.pgid)
	if started <- err; err != nil {
		return
	}
	defer signal.Stop(c.control)
	c.watch()
}

func (c *Child) start(cmd *exec.Cmd) error {
	if errors.Is(cmd.Err, exec.ErrDot) { // shells look in the current directory, if PATH names it
		cmd.Err = nil
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	dieWithUs(cmd.SysProcAttr)
	if c.terminal.isOurs() && isForeground(cmd) {
		// The child takes the terminal by itself before it runs: so it never finds itself in the
		// background.
		c.terminal.lent = true
		cmd.SysProcAttr.Foreground, cmd.SysProcAttr.Ctty = true, c.terminal.fd
	}
	err := c.keeper.start(cmd)
	if errors.Is(err, syscall.ENOEXEC) && isText(cmd.Path) { // a script without "#!" is run by sh, as shells do
		cmd = through(cmd, "/bin/sh", append([]string{"/bin/sh", "--", cmd.Path}, cmd.Args[1:]...))
		err = c.keeper.start(cmd)
	}
	if err != nil {
		return err
	}
	c.tree.follow(cmd.Process.Pid, adopter)
	c.mu.Lock()
	c.pgid = cmd.Process.Pid
	unkept := c.unkept
	c.mu.Unlock()
	if unkept {
		_ = c.Kill()
	}
	_ = cmd.Process.Release() // we wait by ourselves, to see it stop as well
	return nil
}

// isText reports whether a file can be a script: it has no byte 0 at its beginning.
func isText(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	begin := make([]byte, 256)
	n, _ := file.Read(begin)
	return bytes.IndexByte(begin[:n], 0) < 0
}

// through returns another program with the environment, files and attributes of cmd.
func through(cmd *exec.Cmd, path string, argv []string) *exec.Cmd {
	return &exec.Cmd{
		Path: path, Args: argv, Env: cmd.Env,
		Stdin: cmd.Stdin, Stdout: cmd.Stdout, Stderr: cmd.Stderr, SysProcAttr: cmd.SysProcAttr,
	}
}

// watch returns when the command has ended. If somebody wanted that, it also waits for all
// processes of the command.
func (c *Child) watch() {
	for {
		select {
		case s := <-c.control:
			switch s {
			case syscall.SIGCONT:
				c.goOn(c.mayGoOn())
			case syscall.SIGTTIN, syscall.SIGTTOU:
				// Not to the group: a process without a handler stops, and we would learn that only of the command.
				// Its id is still ours, because only this loop waits for it.
				_ = syscall.Kill(c.pgid, s.(syscall.Signal))
			default:
				c.pausing = c.terminal.fd >= 0
				_ = c.signalGroup(s.(syscall.Signal)) // if it stops, so do we, and then no process may run on
			}
		case <-c.changes:
			// A key ends the witness, so this looks just after the key. A shell may reset its signals when it exits.
			c.prompts = c.prompts || c.witness != nil && !c.inherits && ignoresJobControl(c.pgid)
			switch status := c.look(); {
			case status == unchanged:
			case stopSignal(status) != 0:
				c.stopped(stopSignal(status))
			case status.Exited() || status.Signaled():
				disown(c.pgid)
				tookKey := c.prompts && status.Exited()
				if key := c.witness.dismiss(); c.terminal.lent && !tookKey && !isTimeout(status) {
					c.key = key
				}
				if !c.hasEndedByItself() {
					c.awaitRest()
				}
				return
			}
		}
	}
}

const (
	unchanged = ^syscall.WaitStatus(0)
	forgotten = syscall.WaitStatus(1 << 8) // exit status 1, if we cannot learn it
)

// look returns the changes of the command since the last look.
func (c *Child) look() syscall.WaitStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	var status syscall.WaitStatus
	pid, err := syscall.Wait4(c.pgid, &status, syscall.WNOHANG|syscall.WUNTRACED, nil)
	for err == syscall.EINTR {
		pid, err = syscall.Wait4(c.pgid, &status, syscall.WNOHANG|syscall.WUNTRACED, nil)
	}
	switch {
	case err != nil:
		status = forgotten
	case pid == 0:
		return unchanged
	}
	switch {
	case status.Signaled():
		c.exit = 128 + int(status.Signal())
	case status.Exited():
		c.exit = status.ExitStatus()
	default:
		return status
	}
	c.exited = true
	c.free = !c.ending && !c.single // any signal may have ended the command, and the others did not get it
	c.gone = c.free
	return status
}

const (
	lookForGroup = 10 * time.Millisecond // how often
	lastLooks    = 20                    // after a kill: dead processes without a waiting parent stay for ever
)

func (c *Child) hasEndedByItself() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.free
}

// awaitRest waits for the other processes of the command, and kills them after the grace. The
// group's id cannot pass to another group meanwhile, unless somebody uses up all process numbers
// between two looks.
func (c *Child) awaitRest() {
	c.mu.Lock()
	allAsked := c.allAsked
	c.mu.Unlock()
	if !allAsked {
		_ = c.Terminate() // the kill follows
	}
	if c.grace != 0 {
		defer time.AfterFunc(c.grace, func() { _ = c.Kill() }).Stop()
	}
	tick := time.NewTicker(lookForGroup)
	defer tick.Stop()
	rest := straysOf{mark: c.mark, group: c.pgid, tree: &c.tree}
	for looks := lastLooks; looks > 0; {
		gone, killed := c.lookForGroup()
		if gone { // only now, because the group has had its signal
			c.tree.askOrphans(c.mark)
		}
		if gone && rest.areGone(leftTo(killed)) {
			return
		}
		if killed {
			looks--
		}
		<-tick.C
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gone = true
}

// leftTo returns the signal for processes outside the group: 0 only looks whether they are there.
func leftTo(killed bool) syscall.Signal {
	if killed {
		return syscall.SIGKILL
	}
	return 0
}

func (c *Child) lookForGroup() (gone, killed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.gone {
		// As the first process of a container we are the one to wait for orphans.
		for pid := 1; pid > 0; pid, _ = syscall.Wait4(-c.pgid, nil, syscall.WNOHANG, nil) {
		}
		c.gone = isGone(c.pgid)
	}
	return c.gone, c.killed
}

// isGone reports whether a process group has only zombies, if any process. macOS answers a signal to those with EPERM.
func isGone(pgid int) bool { return syscall.Kill(-pgid, 0) == syscall.ESRCH || isDead(pgid) }

// Terminate asks all processes of the command to end (SIGTERM). It wakes stopped
// processes for that, and does not wait. From now on Done waits for all of them.
func (c *Child) Terminate() error {
	return c.end(syscall.SIGTERM)
}

// Kill ends all processes of the command (SIGKILL). It does not wait: Done follows, a
// moment later at the latest once the command itself has ended. May be called again.
func (c *Child) Kill() error {
	return c.end(syscall.SIGKILL)
}

// noteDescendants must precede a signal that may end parents, unless we adopt their children.
func (c *Child) noteDescendants() {
	if adopter == 0 {
		c.tree.note()
	}
}

func (c *Child) end(s syscall.Signal) error {
	c.noteDescendants()
	c.mu.Lock()
	if c.free {
		c.mu.Unlock()
		return nil
	}
	c.allAsked = true
	c.ending, c.killed = true, c.killed || s == syscall.SIGKILL
	err := c.signal(s)
	if err == nil && s == syscall.SIGTERM && !c.suspended {
		err = c.signal(syscall.SIGCONT)
	}
	pgid := c.pgid
	c.mu.Unlock()
	if pgid != 0 {
		strays(c.mark, pgid, s)
	}
	if s == syscall.SIGKILL {
		c.tree.signal(s)
	}
	return err
}

// signal is to be called with mu held. That nobody is there to get it is no error: look will tell.
func (c *Child) signal(s syscall.Signal) error {
	if c.gone || c.pgid == 0 {
		return nil
	}
	if err := syscall.Kill(-c.pgid, s); err != nil && !isGone(c.pgid) {
		return fmt.Errorf("send %s to process group %d: %w", unix.SignalName(s), c.pgid, err)
	}
	return nil
}

// GoOn allows the command to run for d from now. If the next call does not come in time, because we
// were stopped or have too much to do, the keeper kills the command.
func (c *Child) GoOn(d time.Duration) { c.keeper.goOn(d) }

// lostKeeper kills the command: nobody would, if we were killed next.
func (c *Child) lostKeeper() {
	c.mu.Lock()
	c.unkept = true
	c.mu.Unlock()
	_ = c.Kill()
}

// Unkept reports whether the command was killed because its keeper ended.
func (c *Child) Unkept() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.unkept
}

// Done is closed when the command has ended and was waited for, and the terminal is ours again.
// Background processes of the command run on, unless somebody wanted the command to end, or
// [Config.SingleChild] is set: then Done waits for them too.
func (c *Child) Done() <-chan struct{} { return c.over }

// LeftOthers reports whether the command has ended by itself, and processes that it started run on.
// Call it after Done.
func (c *Child) LeftOthers() bool {
	return c.hasEndedByItself() && (!isGone(c.pgid) || strays(c.mark, c.pgid, 0)+c.tree.signal(0) > 0)
}

// Status is the command's exit status, or 128+n if signal n ended it. Call it after Done.
func (c *Child) Status() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.exit
}
