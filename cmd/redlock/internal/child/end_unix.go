//go:build unix

package child

import (
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	lookForGroup = 10 * time.Millisecond // how often, at most
	lastLooks    = 20                    // after a kill: dead processes without a waiting parent stay for ever
)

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
	if c.config.Grace != 0 {
		defer time.AfterFunc(c.config.Grace, func() { _ = c.Kill() }).Stop()
	}
	rest := straysOf{mark: c.markToEnd(), group: c.group(), tree: &c.tree}
	for looks := lastLooks; looks > 0; {
		begin := time.Now()
		gone, killed := c.lookForGroup()
		if gone { // only now, because the group has had its signal
			c.tree.signalOrphans(rest.mark, syscall.SIGTERM)
		}
		var s syscall.Signal // for processes outside the group: 0 only looks whether they are there
		if killed {
			s = syscall.SIGKILL
			looks--
		}
		if gone && rest.areGone(s) {
			return
		}
		time.Sleep(rest.pauseAfter(time.Since(begin)))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gone = true
}

func (c *Child) lookForGroup() (gone, killed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.gone && !reapGroup(c.pgid) {
		c.gone = isGone(c.pgid)
	}
	return c.gone, c.killed
}

// reapGroup waits for the dead orphans in a group. They are our children if we adopt orphans, or are the first process of a
// container. It reports whether such a child still lives, which saves the caller a look at every process of the machine.
func reapGroup(pgid int) (lives bool) {
	for {
		if pid, _ := syscall.Wait4(-pgid, nil, syscall.WNOHANG, nil); pid <= 0 {
			return pid == 0
		}
	}
}

func isEmpty(pgid int) bool { return syscall.Kill(-pgid, 0) == syscall.ESRCH }

// isGone reports whether a process group has only zombies, if any process. macOS answers a signal to those with EPERM.
func isGone(pgid int) bool { return isEmpty(pgid) || isDead(pgid) }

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

// noteDescendants must precede a signal that may end parents, unless we adopt their children. The first process of a
// container adopts them, but cannot tell them from the orphans of strangers.
func (c *Child) noteDescendants() {
	if adopter <= 1 {
		c.tree.note()
	}
}

func (c *Child) end(s syscall.Signal) error {
	c.noteDescendants()
	c.mu.Lock()
	c.noteCut(s)
	if c.free {
		c.mu.Unlock()
		return nil
	}
	if c.waits {
		c.tree.note() // the signal may end parents, and their orphans would then look like daemons
		if s != syscall.SIGKILL {
			s = syscall.SIGTERM // a shell makes its background processes ignore INT and QUIT
		}
	}
	c.allAsked = true
	c.ending, c.killed = true, c.killed || s == syscall.SIGKILL
	err := c.signal(s)
	if err == nil && s == syscall.SIGTERM && !c.suspended {
		err = c.signal(syscall.SIGCONT)
	}
	pgid, waits := c.pgid, c.waits
	c.mu.Unlock()
	if pgid != 0 && !waits {
		strays(mark{variable: c.config.Mark}, pgid, s)
	}
	if s == syscall.SIGKILL {
		c.tree.signal(s)
	}
	return err
}

// signal sends s to the group, or to all background processes once they are awaited. It is to be called with mu held.
// That nobody is there to get it is no error: look will tell.
func (c *Child) signal(s syscall.Signal) error {
	if c.waits && !c.free {
		c.tree.signalOrphans(c.markToEnd(), s)    // first, or the worker of a wrapper that passes s on and exits would get it twice
		defer strays(c.markToEnd(), c.group(), s) // after the group, which a process may be leaving
	}
	if c.gone || c.pgid == 0 {
		return nil
	}
	if err := syscall.Kill(-c.pgid, s); err != nil && !isGone(c.pgid) {
		return fmt.Errorf("send %s to process group %d: %w", unix.SignalName(s), c.pgid, err)
	}
	return nil
}
