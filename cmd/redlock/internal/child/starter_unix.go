//go:build unix

package child

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"
)

// A process group has no id until its first process exists, and a command must not run before the
// keeper has that id. So the process begins as the starter, which is this program again:
//
//	lock-starter SOCKET PATH ARGV…
//
// It waits for one byte on the socket and then becomes the command. If that fails, it answers with
// the errno. If the socket ends first, we are gone and the command never runs.
const starterName = "lock-starter"

// Only init is sure to run on the first thread, and exec from any other drops the death signal.
func init() {
	if len(os.Args) < 4 || os.Args[0] != starterName {
		return
	}
	fd, _ := strconv.Atoi(os.Args[1])
	syscall.CloseOnExec(fd)
	socket := os.NewFile(uintptr(fd), starterName)
	if _, err := socket.Read(make([]byte, 1)); err == nil {
		failure := syscall.Exec(os.Args[2], os.Args[3:], os.Environ()) // it returns only if it fails
		errno, _ := errors.AsType[syscall.Errno](failure)
		_, _ = socket.Write([]byte{byte(errno)})
	}
	os.Exit(ExitCannotExecute)
}

// startAnnounced is [startOwn], except that the command does not run until announce has returned.
// self is the path of this program.
func startAnnounced(cmd *exec.Cmd, self string, announce func(pid int)) error {
	if cmd.Err != nil {
		return cmd.Err
	}
	// The starter inherits its end under the same number. ExtraFiles would replace descriptor 3,
	// which our caller may have opened for the command.
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return os.NewSyscallError("socketpair", err)
	}
	syscall.CloseOnExec(ends[0])
	_ = syscall.SetNonblock(ends[0], true) // for deadlines
	socket := os.NewFile(uintptr(ends[0]), starterName)
	defer func() { _ = socket.Close() }()

	starter := through(cmd, self, append([]string{starterName, strconv.Itoa(ends[1]), cmd.Path}, cmd.Args...))
	err = startOwn(starter)
	_ = syscall.Close(ends[1])
	if err != nil {
		return err
	}
	announce(starter.Process.Pid)
	if errno := letRun(starter.Process, socket); errno != 0 {
		_ = starter.Wait() // errno says more
		disown(starter.Process.Pid)
		return &fs.PathError{Op: "exec", Path: cmd.Path, Err: errno}
	}
	cmd.Process = starter.Process
	return nil
}

// letRun lets the starter become the command, and waits for the result. If a signal ends the
// starter, that counts as the end of the command.
func letRun(starter *os.Process, socket *os.File) syscall.Errno {
	errno := []byte{0}
	_, _ = socket.Write(errno)
	for {
		_ = socket.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := socket.Read(errno); !errors.Is(err, os.ErrDeadlineExceeded) {
			return syscall.Errno(errno[0])
		}
		_ = starter.Signal(syscall.SIGCONT) // it may have the terminal, where Ctrl-Z would block us both
	}
}
