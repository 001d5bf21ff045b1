//go:build unix

package child

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// stopSignal returns the signal that has stopped a process, or 0. On macOS, the methods of WaitStatus overlook SIGSTOP.
func stopSignal(status syscall.WaitStatus) syscall.Signal {
	const stopped = 0x7f
	if status&0xff != stopped {
		return 0
	}
	return syscall.Signal(status >> 8 & 0xff)
}

// stopped decides what to do after the command was stopped.
func (c *Child) stopped(by syscall.Signal) {
	wantsTerminal := by == syscall.SIGTTIN || by == syscall.SIGTTOU
	byKey := c.pausing || c.terminal.isWith(c.pgid) // some programs answer Ctrl-Z with SIGSTOP, as an inner redlock does
	c.pausing = false
	switch {
	case wantsTerminal && c.terminal.fd < 0: // there is no terminal to wait for, and no shell to continue it
		c.goOn(c.config.MayGoOn())
	case wantsTerminal && c.terminal.isOurs():
		c.terminal.lendTo(c.pgid)
		c.goOn(true)
	case by == syscall.SIGSTOP && !byKey:
		// Somebody else did it, and will let it go on. The lock is renewed meanwhile.
	default:
		c.suspend(wantsTerminal)
	}
}

// suspend stops us too: a shell expects this of a stopped job. When the shell continues us, we
// continue the command, unless the lock ran out meanwhile.
func (c *Child) suspend(wantsTerminal bool) {
	c.mu.Lock()
	c.suspended = true
	c.mu.Unlock()
	hadTerminal := c.terminal.takeBack(c.pgid)
	stopped := c.stopOurselves(wantsTerminal)
	if wantsTerminal && !stopped && !c.terminal.isOurs() {
		// It would ask again at once, for ever. It stays stopped, until somebody ends it or us.
		c.mu.Lock()
		c.suspended = false
		c.mu.Unlock()
		return
	}
	mayGoOn := c.config.MayGoOn()
	if mayGoOn && hadTerminal && c.terminal.isOurs() {
		c.terminal.lendTo(c.pgid)
	}
	c.goOn(mayGoOn)
}

// goOn ends a suspension: one way or the other.
func (c *Child) goOn(may bool) {
	if !may {
		c.noteDescendants()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.suspended = false
	if may {
		_ = c.signal(syscall.SIGCONT) // a command that we may not signal was not stopped by us either
		return
	}
	if c.waits && !c.ending {
		c.tree.note()
	}
	c.noteCut(syscall.SIGKILL)
	c.ending, c.killed = true, true
	_ = c.signal(syscall.SIGKILL)
}

// stopOurselves stops us and our neighbours in the process group, and returns when somebody
// continues us. If nobody would, it returns false at once.
func (c *Child) stopOurselves(wantsTerminal bool) bool {
	if isOrphaned() {
		return false
	}
	continued := make(chan os.Signal, 1)
	signal.Notify(continued, syscall.SIGCONT)
	defer signal.Stop(continued)
	stop := syscall.SIGSTOP
	// Only an outer redlock needs SIGTTIN. A neighbour that ignores it, such as timeout, would run on, and bash's fg
	// would then not continue us.
	if isNested := os.Getenv("REDLOCK_TOKEN") != ""; wantsTerminal && isNested {
		stop = signalThatAsks()
		defer signal.Ignore(syscall.SIGTTIN)
	}
	if err := syscall.Kill(0, stop); err != nil {
		return false
	}
	<-continued // kill may return before we are stopped
	return true
}

// isOrphaned reports whether no shell above us could continue our process group. Only the kernel
// knows: in such a group it drops SIGTSTP. We cannot try it on ourselves, because Go never lets go
// of a signal it has caught once.
func isOrphaned() bool {
	probe := exec.Command("/bin/sh", "-c", "kill -TSTP $$")
	if err := startOwn(probe); err != nil {
		return true
	}
	defer disown(probe.Process.Pid)
	var status syscall.WaitStatus
	_, err := syscall.Wait4(probe.Process.Pid, &status, syscall.WUNTRACED, nil)
	for err == syscall.EINTR {
		_, err = syscall.Wait4(probe.Process.Pid, &status, syscall.WUNTRACED, nil)
	}
	if err != nil || stopSignal(status) == 0 {
		_ = probe.Process.Release()
		return true
	}
	_ = probe.Process.Kill()
	_ = probe.Wait() // it was killed
	return false
}
