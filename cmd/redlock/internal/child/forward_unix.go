//go:build unix

package child

import (
	"fmt"
	"os"
	"syscall"
)

// Forward sends a signal to the group. A signal to end goes to all processes of the command, and Done waits for all of
// them. With [Config.SingleChild] only the command gets the signal, and the others get SIGTERM once the command has
// exited for any reason. While only background processes are left, a signal to end reaches them as SIGTERM. After Done,
// the signal only counts for [Child.Status], because its sender may have ended the background processes with it.
func (c *Child) Forward(s os.Signal) error {
	number := s.(syscall.Signal)
	ends := number == syscall.SIGTERM || number == syscall.SIGINT || number == syscall.SIGQUIT || number == syscall.SIGABRT
	if hasExited(c.pgid) { // so the signal is not for the command, whose status would hide what it cuts off
		<-c.reaped
	}
	switch {
	case c.config.SingleChild:
		return c.signalCommand(number)
	case ends:
		return c.end(number)
	}
	return c.signalGroup(number)
}

func (c *Child) signalGroup(s syscall.Signal) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s != syscall.SIGWINCH && s != syscall.SIGTSTP { // any other signal ends a process that has no handler
		c.noteCut(s)
	}
	return c.signal(s)
}

func (c *Child) signalCommand(s syscall.Signal) error {
	c.noteDescendants()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.exited {
		return nil
	}
	if err := syscall.Kill(c.pgid, s); err != nil {
		return fmt.Errorf("send %v to process %d: %w", s, c.pgid, err)
	}
	if s == syscall.SIGTERM && !c.suspended {
		return c.signal(syscall.SIGCONT) // the command may wait for a process that is stopped
	}
	return nil
}
