//go:build unix

package child

import (
	"fmt"
	"syscall"
	"time"
)

// awaitBackground waits for the processes that remain in the group of a command that has ended by itself. It returns when
// they have ended, or when somebody wants them to end.
func (c *Child) awaitBackground() {
	// A shell makes its background processes ignore Ctrl-C, so the key must come to us.
	c.terminal.takeBack(c.pgid)
	quiet := time.After(quietWait)
	pause, deadLooks := time.Millisecond, 0
	for {
		lives := reapGroup(c.pgid)
		empty := isEmpty(c.pgid)
		// A zombie stays in the group until its parent waits for it. One look for living processes is not enough, because it
		// misses a child whose parent has forked and exited during the look.
		if !lives && !empty && isDead(c.pgid) {
			pause = lookForGroup
			deadLooks++
		} else {
			deadLooks = 0
		}
		if c.endWait(empty || deadLooks == 3) {
			return
		}
		select {
		case s := <-c.control:
			c.controlBackground(s.(syscall.Signal))
		case <-quiet:
			c.onLongWait()
		case <-c.changes:
		case <-time.After(pause):
			pause = min(2*pause, slowLook)
		}
	}
}

// endWait reports whether the wait for background processes is over, and then settles the status.
func (c *Child) endWait(gone bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !gone && !c.ending {
		return false
	}
	// SIGHUP may end the processes or make them reload. If they end just after it, we assume the former.
	if c.cutBy != 0 && (c.ending || time.Since(c.cutAt) < time.Second) {
		c.exit = cutOff(c.exit, c.cutBy)
	}
	c.gone = gone
	c.free = !c.ending
	return true
}

// noteCut records a signal for the background processes, unless they have just ended. It is called with mu held.
func (c *Child) noteCut(s syscall.Signal) {
	if !isGone(c.pgid) {
		c.cutBy, c.cutAt = s, time.Now()
	}
}

func (c *Child) onLongWait() {
	if c.key != nil && c.exit != 0 { // Ctrl-C has ended the command, and was meant for the whole job
		_ = c.Terminate() // the kill follows
		return
	}
	names := namesInGroup(c.pgid)
	if len(names) == 0 {
		names = []string{fmt.Sprintf("process group %d", c.pgid)}
	}
	if c.onWait != nil && !isGone(c.pgid) {
		c.onWait(names)
	}
}

// controlBackground obeys a signal of job control. We stop without waiting for the processes to stop, because they need
// not be our children.
func (c *Child) controlBackground(s syscall.Signal) {
	switch s {
	case syscall.SIGCONT:
		c.goOn(c.mayGoOn())
	case syscall.SIGTSTP:
		_ = c.signalGroup(s) // if the group runs on, the keeper kills it before the lock ends
		c.suspend(false)
	}
}

// spareDaemons narrows the job to its group and the descendants of the group's members, also for the keeper.
func (c *Child) spareDaemons() {
	c.tree.forgetOrphans()
	c.keeper.tell("spare")
}

// markToEnd returns the mark of the daemons that end with the job, or "" if they are spared. Only watch may call it
// without mu.
func (c *Child) markToEnd() string {
	if c.waits {
		return ""
	}
	return c.mark
}
