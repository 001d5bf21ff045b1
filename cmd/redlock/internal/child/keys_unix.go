//go:build unix

package child

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// The terminal sends Ctrl-C and Ctrl-\ only to its foreground, so while that is the command's process group, the script
// that has called us misses them. The command's exit status does not show them either, because it may have a handler.

// witnessScript waits for the end of its input, unless one of the two keys ends it with the number of the signal.
const witnessScript = `trap 'exit 2' INT; trap 'exit 3' QUIT; trap '' HUP TERM USR1 USR2; read -r line; exit 0`

// witness is a process in the command's group that notices those keys. A nil witness notices nothing.
type witness struct {
	shell *exec.Cmd
	input io.Closer
}

// startWitness returns nil on a system without a shell, or if the group is gone.
func startWitness(pgid int) *witness {
	shell := exec.Command("/bin/sh", "-c", witnessScript)
	shell.Env = []string{} // without the mark of an outer job
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: pgid}
	input, err := shell.StdinPipe()
	if err != nil || startOwn(shell) != nil {
		return nil
	}
	return &witness{shell, input}
}

// dismiss ends the witness, and returns the signal of the key that was pressed, or nil.
func (w *witness) dismiss() os.Signal {
	if w == nil {
		return nil
	}
	defer disown(w.shell.Process.Pid)
	_ = w.input.Close()
	_ = w.shell.Process.Signal(syscall.SIGCONT)
	defer time.AfterFunc(time.Second, func() { _ = w.shell.Process.Kill() }).Stop() // its group may be stopped again
	if err := w.shell.Wait(); err == nil || w.shell.ProcessState == nil {
		return nil
	}
	status := w.shell.ProcessState.Sys().(syscall.WaitStatus)
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGQUIT} {
		if status.ExitStatus() == int(s) || status.Signal() == s { // the latter if it had not set its traps yet
			return s
		}
	}
	return nil
}

// ignoresJobControl reports whether a process ignores TSTP and TTOU, as an interactive shell does. A key at its prompt only
// drops a line. The result is false unless Linux shows our pid namespace in /proc.
func ignoresJobControl(pid int) bool {
	const both = 1<<(syscall.SIGTSTP-1) | 1<<(syscall.SIGTTOU-1)
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "\nSigIgn:")
	var ignored uint64
	_, _ = fmt.Sscanf(rest, "%x", &ignored)
	return ignored&both == both && hasOwnProc()
}

// hasOwnProc reports whether /proc shows our pid namespace.
func hasOwnProc() bool {
	self, _ := os.Readlink("/proc/self")
	return self == strconv.Itoa(os.Getpid())
}

// isTimeout reports whether the command has ended as timeout(1) does at its limit. With -s INT, that program signals its
// own group, which a witness cannot tell from a key.
func isTimeout(status syscall.WaitStatus) bool {
	return status.ExitStatus() == 124 || status.Signal() == syscall.SIGKILL
}

// Key returns SIGINT or SIGQUIT if the command's group has got one of them in the foreground, or else nil. Call it after Done.
func (c *Child) Key() os.Signal { return c.key }

// PassKey sends a result of [Child.Key] to our own process group, as the terminal would have. We survive it.
func PassKey(key os.Signal) {
	signal.Notify(make(chan os.Signal, 1), key)
	_ = syscall.Kill(0, key.(syscall.Signal))
}

// DieOfInterrupt ends this process by SIGINT, because bash goes on with its script after any exit status. It returns if
// there is no terminal, and in the first process of a container, which the signal cannot end.
func DieOfInterrupt() {
	t := openTerminal()
	defer t.close()
	if t.fd >= 0 && os.Getpid() != 1 {
		signal.Reset(syscall.SIGINT)
		_ = syscall.Kill(os.Getpid(), syscall.SIGINT)
		time.Sleep(time.Second) // another thread may take the signal
	}
}
