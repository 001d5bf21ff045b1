//go:build unix

package child

import (
	"os"
	"os/signal"
	"runtime"
	"slices"
	"syscall"
)

var notForwarded = []syscall.Signal{
	syscall.SIGKILL, syscall.SIGSTOP, // they cannot be caught
	syscall.SIGCHLD, syscall.SIGPIPE, // they are about our own children and output
	syscall.SIGTSTP, syscall.SIGCONT, syscall.SIGTTIN, syscall.SIGTTOU, // a Child forwards them itself

	// The runtimes of Go and C use these.
	syscall.SIGURG, syscall.SIGPROF, syscall.SIGILL, syscall.SIGTRAP, syscall.SIGBUS, syscall.SIGFPE, syscall.SIGSEGV,
	syscall.SIGSYS, 32, 33, 34,
}

// Forwarded returns the signals for the command. It leaves out HUP and INT if they were ignored from our start
// (nohup): the command must ignore them too, and would not if we caught them. Go keeps no other of these ignored.
func Forwarded() (signals []os.Signal) {
	last := syscall.Signal(31)
	if runtime.GOOS == "linux" {
		last = 64 // SIGRTMAX
	}
	for s := syscall.Signal(1); s <= last; s++ {
		if !slices.Contains(notForwarded, s) && !signal.Ignored(s) {
			signals = append(signals, s)
		}
	}
	return signals
}

// EndsWaitAtTerminal reports whether a signal that does not ask to end still interrupts a wait at a terminal.
func EndsWaitAtTerminal(s os.Signal) bool {
	return s == syscall.SIGHUP || s == syscall.SIGUSR1 || s == syscall.SIGUSR2
}

// controlSignals returns the signals of job control that are meant for the command. With a terminal, SIGTTIN and SIGTTOU
// may be about a neighbour in our process group, and the command must not continue before it has the terminal back.
func (t *terminal) controlSignals() []os.Signal {
	if t.fd >= 0 {
		return []os.Signal{syscall.SIGTSTP}
	}
	return []os.Signal{syscall.SIGTSTP, syscall.SIGCONT, syscall.SIGTTIN, syscall.SIGTTOU}
}
