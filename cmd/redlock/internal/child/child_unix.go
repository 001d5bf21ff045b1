//go:build unix

package child

import (
	"os"
	"sync"
	"syscall"
	"time"
)

// Child is a running command in its own process group, together with the processes it starts. A
// signal reaches all of them. Safe for concurrent use.
type Child struct {
	config   Config
	pgid     int         // of the group, and the command's process id
	tree     descendants // finds the processes outside the group that lack Config.Mark
	keeper   *keeper
	terminal *terminal
	witness  *witness       // nil without a terminal
	key      os.Signal      // see Key
	prompts  bool           // the command is an interactive shell; only watch uses it
	inherits bool           // we were started with the signals ignored that would show that
	pausing  bool           // we have passed on a Ctrl-Z, and the command has not stopped yet; only watch uses it
	changes  chan os.Signal // SIGCHLD: the command has ended or was stopped
	control  chan os.Signal // the signals of job control, sent to us
	reaped   chan struct{}  // closed when exited is set
	over     chan struct{}

	wasKilled, hadOthers bool // see StoppedOthers; only watch writes them
	exit                 int  // see Status; only watch writes it

	mu        sync.Mutex // no signal is sent during a wait: after it, the group may be another one's
	gone      bool       // pgid is nobody's, or no longer ours; only watch writes it
	free      bool       // the job has ended by itself: its remaining processes run on; only watch writes it
	waits     bool       // the command has ended by itself, and background processes are awaited; only watch writes it
	suspended bool       // whether the command goes on is decided when we do
	ending    bool       // somebody wants the command to end, with all its processes
	allAsked  bool       // all its processes have got a signal to end
	exited    bool       // the command itself was waited for, so its id is no longer ours
	killed    bool
	unkept    bool // the keeper is gone

	cutBy  syscall.Signal // the last signal that may have ended background work, or 0
	cutAt  time.Time
	seenAt time.Time // when the wait last found background processes; zero if it never has
}

// watch returns when the command has ended, and the processes that [Child.Done] waits for.
func (c *Child) watch() {
	for {
		select {
		case s := <-c.control:
			switch s {
			case syscall.SIGCONT:
				c.goOn(c.config.MayGoOn())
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
				if c.waits {
					c.awaitBackground()
				}
				if !c.free {
					c.hadOthers = c.wasKilled && c.hasOthers()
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
	close(c.reaped)
	othersMayStay := !c.ending && !c.config.SingleChild
	c.wasKilled = othersMayStay && showsKill(status)
	byItself := othersMayStay && !c.wasKilled
	c.free = byItself && (c.config.Close || isEmpty(c.pgid) && !c.hasStraysInSession())
	c.gone = c.free
	if byItself && !c.free {
		c.waits = true
		c.spareDaemons()
	}
	return status
}

// showsKill reports whether a signal has ended the command, which may then have been waiting for a step that works on. A shell
// around the command turns HUP, KILL and TERM into a status. The keys of a terminal and a closed pipe are normal ends.
func showsKill(status syscall.WaitStatus) bool {
	if s := status.Signal(); status.Signaled() {
		return s != syscall.SIGINT && s != syscall.SIGQUIT && s != syscall.SIGPIPE
	}
	s := syscall.Signal(status.ExitStatus() - 128)
	return s == syscall.SIGHUP || s == syscall.SIGKILL || s == syscall.SIGTERM
}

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
// Unless [Config.Close] is set, Done also waits for the command's process group, and on Linux for its other processes in
// our session. Daemons, which have left both, run on. If the command was killed or asked to end, or
// [Config.SingleChild] is set, Done waits for all processes.
func (c *Child) Done() <-chan struct{} { return c.over }

// LeftOthers reports whether the command has ended by itself, and processes that it started run on.
// Call it after Done.
func (c *Child) LeftOthers() bool { return c.free && c.hasOthers() }

// StoppedOthers reports whether processes were stopped only because the command was killed. Call it after Done.
func (c *Child) StoppedOthers() bool { return c.hadOthers }

func (c *Child) hasOthers() bool {
	return !isGone(c.pgid) || strays(mark{variable: c.config.Mark}, c.pgid, 0)+c.tree.signal(0) > 0
}

// Status is the command's exit status, or 128+n if signal n ended it. If the command has succeeded, but signal n has cut
// off its background processes, it is 128+n too. Call it after Done. A later [Child.Forward] can still change it.
func (c *Child) Status() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.wasCut() {
		return cutOff(c.exit, c.cutBy)
	}
	return c.exit
}
