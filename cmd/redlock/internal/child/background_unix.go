//go:build unix

package child

import (
	"fmt"
	"syscall"
	"time"
)

// awaitBackground waits for the background processes of a command that has ended by itself. Those are the members of its
// group, and its other processes in our session, as after "timeout 60 worker &". It returns when they have ended, or when
// somebody wants them to end.
func (c *Child) awaitBackground() {
	// A shell makes its background processes ignore Ctrl-C, so the key must come to us.
	c.terminal.takeBack(c.pgid)
	quiet := time.After(quietWait)
	pause, deadLooks := time.Millisecond, 0
	for {
		// A zombie stays in the group until its parent waits for it. One look for living processes is not enough, because it
		// misses a child whose parent has forked and exited during the look.
		if !c.gone && !reapGroup(c.pgid) && isDead(c.pgid) {
			pause = lookForGroup
			deadLooks++
		} else {
			deadLooks = 0
		}
		if !c.gone && (deadLooks == 3 || isEmpty(c.pgid)) {
			c.forgetGroup()
		}
		if c.endWait(c.gone && !c.hasStraysInSession()) {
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

// forgetGroup ends all signals to the group, whose number may pass to another while we wait for the strays.
func (c *Child) forgetGroup() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gone = true
	c.tree.follow(0, adopter)
	c.keeper.tell("group %d", noGroup)
}

// hasStraysInSession must be called after the group was found empty, or it would miss a process that is just leaving the group.
func (c *Child) hasStraysInSession() bool {
	if hasOrphanInSession() {
		return true
	}
	for range sureLooks {
		if len(inSession(mark{variable: c.config.Mark, inSession: true})) > 0 {
			return true
		}
	}
	return false
}

// endWait reports whether the wait for background processes is over.
func (c *Child) endWait(gone bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !gone {
		c.seenAt = time.Now()
	}
	c.free = gone && !c.ending
	return gone || c.ending
}

// noteCut records a signal for the background processes. It does so even if they have ended, because a supervisor may have
// sent the signal to them too. It is called with mu held.
func (c *Child) noteCut(s syscall.Signal) {
	if c.waits && !c.ending {
		c.cutBy, c.cutAt = s, time.Now()
	}
}

// wasCut reports whether a signal has ended the background work. It is called with mu held.
func (c *Child) wasCut() bool {
	// SIGHUP may end the processes or make them reload. If they end just after it, we assume the former.
	endedAtSignal := !c.seenAt.IsZero() && c.seenAt.Sub(c.cutAt) < time.Second
	return c.cutBy != 0 && (c.ending || endedAtSignal)
}

func (c *Child) onLongWait() {
	if c.key != nil && c.exit != 0 { // Ctrl-C has ended the command, and was meant for the whole job
		_ = c.Terminate() // the kill follows
		return
	}
	names := backgroundNames(c.group(), c.markToEnd())
	if len(names) == 0 && !c.gone && !isGone(c.pgid) {
		names = []string{fmt.Sprintf("process group %d", c.pgid)}
	}
	if c.config.OnWait != nil && len(names) > 0 {
		c.config.OnWait(names)
	}
}

// controlBackground obeys a signal of job control. We stop without waiting for the processes to stop, because they need
// not be our children.
func (c *Child) controlBackground(s syscall.Signal) {
	switch s {
	case syscall.SIGCONT:
		c.goOn(c.config.MayGoOn())
	case syscall.SIGTSTP:
		_ = c.signalGroup(s) // if the group runs on, the keeper kills it before the lock ends
		c.suspend(false)
	}
}

// spareDaemons narrows the job to its background processes and their descendants, also for the keeper.
func (c *Child) spareDaemons() {
	c.tree.spareDaemons(c.markToEnd())
	c.keeper.tell("spare")
}

// markToEnd returns the mark of the strays that end with the job. Only watch may call it without mu.
func (c *Child) markToEnd() mark { return mark{variable: c.config.Mark, inSession: c.waits} }

// group returns the command's process group, or noGroup once that is gone. Only watch may call it without mu.
func (c *Child) group() int {
	if c.gone {
		return noGroup
	}
	return c.pgid
}
