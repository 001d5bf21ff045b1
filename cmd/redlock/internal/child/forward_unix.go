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
// Forward does nothing, like Terminate and Kill.
func (c *Child) Forward(s os.Signal) error {
	number := s.(syscall.Signal)
	ends := number == syscall.SIGTERM || number == syscall.SIGINT || number == syscall.SIGQUIT || number == syscall.SIGABRT
	switch {
	case c.single:
		return c.signalCommand(number)
	case ends:
		return c.end(number)
	}
	return c.signalGroup(number)
}

func (c *Child) signalGroup(s syscall.Signal) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waits && !c.ending && EndsWaitAtTerminal(s) {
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
