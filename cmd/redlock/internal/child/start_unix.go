//go:build unix

package child

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
)

// Start starts a command. If we are in the foreground of a terminal, the command takes our place
// until it has ended. After an error nothing is left running; NotStartedStatus gives its exit
// status. From the first call on, SIGTTIN and SIGTTOU do not stop this process, so it is meant for one
// call.
func Start(config Config) (*Child, error) {
	c := &Child{
		config:  config,
		changes: make(chan os.Signal, 1),
		control: make(chan os.Signal, 8),
		reaped:  make(chan struct{}),
		over:    make(chan struct{}),
	}
	if c.config.MayGoOn == nil {
		c.config.MayGoOn = func() bool { return true }
	}
	if config.Keeper != nil {
		var err error
		if c.keeper, err = startKeeper(config.Keeper, c.lostKeeper); err != nil {
			return nil, err
		}
		c.keeper.tell("mark %s", config.Mark)
		c.keeper.tell("adopter %d", adopter)
		c.keeper.goOn(config.GoOn)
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
	switch {
	case !c.terminal.isOurs():
	case isForeground(cmd.Stdin.(*os.File), cmd.Stdout.(*os.File)):
		// The child takes the terminal by itself before it runs: so it never finds itself in the
		// background.
		c.terminal.lent = true
		cmd.SysProcAttr.Foreground, cmd.SysProcAttr.Ctty = true, c.terminal.fd
	default:
		// A command that reads asks for the terminal by stopping on SIGTTIN, which an interactive shell ignores in $(…).
		// If we catch it, the command starts with the default action. SIGTTOU stays ignored there, because a command
		// that only sets a mode must not wait for a terminal that a neighbour has.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGTTIN)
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
	defer func() { _ = file.Close() }()
	begin := make([]byte, 256)
	n, _ := file.Read(begin)
	return bytes.IndexByte(begin[:n], 0) < 0
}

func through(cmd *exec.Cmd, path string, argv []string) *exec.Cmd {
	return &exec.Cmd{
		Path: path, Args: argv, Env: cmd.Env,
		Stdin: cmd.Stdin, Stdout: cmd.Stdout, Stderr: cmd.Stderr, SysProcAttr: cmd.SysProcAttr,
	}
}
