package child

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/windows"
)

// keeper is a process beside us. It kills the command when we stand still for too long. It reads
// lines from a pipe; only we write to it:
//
//	on 15000 86400   the command may go on for so many milliseconds from that time of systemMillis
//	job 412 388      its handle of our process, and our handle of the job object
//
// It is not needed when we are killed, because the job object ends with us. So the command may
// outlive its keeper.
type keeper struct {
	pipe  *os.File
	cmd   *exec.Cmd
	owner windows.Handle // of our process; valid only in the keeper
}

// startKeeper starts the keeper. The program has to call Keep.
func startKeeper(cmd *exec.Cmd) (*keeper, error) {
	k := &keeper{cmd: cmd}
	self := windows.CurrentProcess()
	if err := windows.DuplicateHandle(self, self, self, &k.owner, windows.PROCESS_DUP_HANDLE, true, 0); err != nil {
		return nil, err
	}
	defer func() { _ = windows.CloseHandle(k.owner) }()
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Close() }()
	mode := uint32(windows.PIPE_NOWAIT)
	if err := windows.SetNamedPipeHandleState(windows.Handle(w.Fd()), &mode, nil, nil); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	k.pipe, cmd.Stdin = w, r
	cmd.SysProcAttr = &syscall.SysProcAttr{
		CreationFlags:              windows.DETACHED_PROCESS, // no console, so no window and no Ctrl-C or Ctrl-Break
		AdditionalInheritedHandles: []syscall.Handle{syscall.Handle(k.owner)},
	}
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return k, nil
}

// announce tells the keeper which job object to terminate.
func (k *keeper) announce(job windows.Handle) {
	if k != nil {
		k.tell("job %d %d", k.owner, job)
	}
}

// tell never blocks, and drops a line only if the keeper is gone or has let the pipe fill up.
func (k *keeper) tell(format string, args ...any) {
	if k == nil {
		return
	}
	if pipe, err := k.pipe.SyscallConn(); err == nil {
		_ = pipe.Control(func(handle uintptr) { // File.Write would try again until there is room
			_, _ = windows.Write(windows.Handle(handle), fmt.Appendf(nil, format+"\n", args...))
		})
	}
}

// systemMillis reads a monotonic clock that all processes share.
func systemMillis() int64 { return windows.DurationSinceBoot().Milliseconds() }

// dismiss ends the keeper. It waits for that, because our caller may want to delete our directory or
// program file next, and Windows refuses while a process uses them.
func (k *keeper) dismiss() {
	if k == nil {
		return
	}
	_ = k.cmd.Process.Kill() // it may be gone
	_ = k.cmd.Wait()
	_ = k.pipe.Close()
}

// Keep is the keeper's work. It returns when we are gone.
func Keep(in io.Reader) { keep(in) }

// target is how the keeper finds the job object. It has no handle of its own until it kills, because
// the job ends with us only if we have the last one.
type target struct {
	owner windows.Handle // the process in which job is valid
	job   windows.Handle
}

func (t *target) learn(what, value string) {
	if what == "job" {
		_, _ = fmt.Sscan(value, &t.owner, &t.job)
	}
}

// watch does nothing, because the job object has all processes.
func (t *target) watch() {}

func (t *target) isKnown() bool { return t.job != 0 }

// kill ends all of the job.
func (t *target) kill() {
	var job windows.Handle
	err := windows.DuplicateHandle(t.owner, t.job, windows.CurrentProcess(), &job, 0, false,
		windows.DUPLICATE_SAME_ACCESS)
	if err != nil {
		return // the job has ended with its owner
	}
	_ = windows.TerminateJobObject(job, killedStatus)
	_ = windows.CloseHandle(job)
}

// ReapOrphans does nothing: Windows has no orphans to wait for.
func ReapOrphans() {}
