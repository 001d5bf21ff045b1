//go:build unix

package child

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// terminal is our controlling terminal and its foreground: the process group that may read from it
// and gets its keys (Ctrl-C, Ctrl-Z). Without a terminal, fd is -1 and nothing has an effect.
// SIGTTOU must be ignored to change the foreground.
type terminal struct {
	fd   int
	lent bool // to a child's group
}

func openTerminal() *terminal {
	fd, err := syscall.Open("/dev/tty", syscall.O_RDWR|syscall.O_NOCTTY|syscall.O_CLOEXEC, 0)
	if err != nil {
		fd = -1
	}
	return &terminal{fd: fd}
}

// InBackground reports whether another process group has our terminal.
func InBackground() bool {
	t := openTerminal()
	defer t.close()
	return t.fd >= 0 && !t.isOurs()
}

func (t *terminal) close() {
	if t.fd >= 0 {
		_ = syscall.Close(t.fd)
	}
}

// foreground returns the process group in the foreground, 0 if there is none.
func (t *terminal) foreground() int {
	value, err := unix.IoctlGetInt(t.fd, unix.TIOCGPGRP)
	if err != nil {
		return 0
	}
	bits := uint64(value) // the kernel fills in half of it, which half depends on the byte order
	return int(int32(bits | bits>>32))
}

func (t *terminal) setForeground(pgid int) error {
	return unix.IoctlSetPointerInt(t.fd, unix.TIOCSPGRP, pgid)
}

func (t *terminal) isWith(pgid int) bool { return pgid > 0 && t.foreground() == pgid }

func (t *terminal) isOurs() bool { return t.isWith(ourGroup()) }

// lendTo brings a child's group to the foreground.
func (t *terminal) lendTo(pgid int) { t.lent = t.setForeground(pgid) == nil }

// takeBack brings us back to the foreground, and reports whether the child's group was there. If
// the child, or our shell while we were in the background, gave the terminal to somebody else, it
// leaves it there, unless that group is dead.
func (t *terminal) takeBack(pgid int) bool {
	if !t.lent {
		return false
	}
	now := t.foreground()
	if now != pgid && !isGone(now) {
		return false
	}
	t.lent = false
	return t.setForeground(ourGroup()) == nil
}

func ourGroup() int {
	pgid, _ := unix.Getpgid(0) // cannot fail
	return pgid
}

// isForeground reports whether a command gets the terminal from the beginning. It must be able to
// read from it, and be no part of a pipeline: another part may want the terminal too. Otherwise it
// gets the terminal when it asks. Under two nested runs that write to a pipe, a command that prompts can
// then hang, on macOS and BSD or under timeout.
func isForeground(stdin, stdout *os.File) bool {
	return term.IsTerminal(int(stdin.Fd())) && !isPipe(stdout)
}

func isPipe(file *os.File) bool {
	info, err := file.Stat()
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}
