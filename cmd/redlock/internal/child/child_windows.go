package child

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// Child is a running command in a job object, together with the processes it starts. They end with
// us, however we end. A process that Windows creates outside the job object,
// as it does for WMI, is out of reach: see docs/limits.md#windows. Safe for concurrent
// use.
type Child struct {
	cmd    *exec.Cmd
	keeper *keeper
	config Config
	over   chan struct{}
	left   bool // see LeftOthers; only wait writes it

	mu      sync.Mutex
	ended   bool
	ending  bool           // somebody wants the command to end
	waits   bool           // the command has ended by itself, and the other processes are awaited
	waited  bool           // that wait has found a process
	cutBy   syscall.Signal // what has ended that wait, or 0
	job     windows.Handle
	process windows.Handle // keeps the process id from being given to another one; both are closed when ended is set
}

// Start starts a command. After an error nothing is left running; NotStartedStatus gives its exit
// status.
func Start(config Config) (*Child, error) {
	var k *keeper
	if config.Keeper != nil {
		var err error
		if k, err = startKeeper(config.Keeper); err != nil {
			return nil, fmt.Errorf("start the process that ends the command if redlock is suspended: %w", err)
		}
		k.goOn(config.GoOn)
	}
	c, err := startInJob(config, k)
	if err != nil {
		k.dismiss()
	}
	return c, err
}

func startInJob(config Config, k *keeper) (*Child, error) {
	cmd := config.command()
	// Suspended, so it starts nothing before it is in the job.
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP | windows.CREATE_SUSPENDED}
	if err := keepLine(cmd); err != nil {
		return nil, err
	}
	job, err := newJob()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(err, windows.CloseHandle(job))
	}
	process, err := admit(job, uint32(cmd.Process.Pid), k)
	if err != nil {
		err = errors.Join(err, cmd.Process.Kill())
		_ = cmd.Wait() // it was killed
		return nil, errors.Join(err, windows.CloseHandle(job))
	}
	c := &Child{cmd: cmd, keeper: k, config: config, over: make(chan struct{}), job: job, process: process}
	go c.wait()
	return c, nil
}

// newJob returns a job object. Only we have its handle; closing it ends everything in the job.
func newJob() (windows.Handle, error) {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return 0, fmt.Errorf("create a job object: %w", err)
	}
	if err := setLimits(job, windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE); err != nil {
		return 0, errors.Join(fmt.Errorf("set the limits of a job object: %w", err), windows.CloseHandle(job))
	}
	return job, nil
}

func setLimits(job windows.Handle, flags uint32) error {
	limits := windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION{
		BasicLimitInformation: windows.JOBOBJECT_BASIC_LIMIT_INFORMATION{LimitFlags: flags},
	}
	_, err := windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits)))
	return err
}

// admit puts a suspended process into the job, tells the keeper, and has the process go on.
func admit(job windows.Handle, pid uint32, k *keeper) (windows.Handle, error) {
	process, err := windows.OpenProcess(windows.PROCESS_SET_QUOTA|windows.PROCESS_TERMINATE, false, pid)
	if err != nil {
		return 0, fmt.Errorf("open process %d: %w", pid, err)
	}
	if err = windows.AssignProcessToJobObject(job, process); err != nil {
		err = fmt.Errorf("put process %d into a job object: %w", pid, err)
	} else {
		k.announce(job)
		err = resume(pid)
	}
	if err != nil {
		return 0, errors.Join(err, windows.CloseHandle(process))
	}
	return process, nil
}

// resume wakes the threads of a suspended process: its own one, and any thread put into it by other
// programs.
func resume(pid uint32) error {
	snapshot, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPTHREAD, 0)
	if err != nil {
		return fmt.Errorf("list threads: %w", err)
	}
	defer func() { _ = windows.CloseHandle(snapshot) }()
	resumed := 0
	entry := windows.ThreadEntry32{Size: uint32(unsafe.Sizeof(windows.ThreadEntry32{}))}
	for err = windows.Thread32First(snapshot, &entry); err == nil; err = windows.Thread32Next(snapshot, &entry) {
		if entry.OwnerProcessID != pid {
			continue
		}
		if err := resumeThread(entry.ThreadID); err != nil {
			return fmt.Errorf("resume process %d: %w", pid, err)
		}
		resumed++
	}
	if resumed == 0 {
		return fmt.Errorf("resume process %d: no thread of it was found: %w", pid, err)
	}
	return nil
}

func resumeThread(id uint32) error {
	thread, err := windows.OpenThread(windows.THREAD_SUSPEND_RESUME, false, id)
	if err != nil {
		return err
	}
	_, err = windows.ResumeThread(thread)
	return errors.Join(err, windows.CloseHandle(thread))
}

func (c *Child) wait() {
	defer close(c.over)
	defer c.keeper.dismiss()
	_ = c.cmd.Wait() // status tells
	if c.beginWait() {
		c.awaitBackground()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	_ = windows.CloseHandle(c.process)
	_ = windows.CloseHandle(c.job) // ends the remaining processes, unless beginWait has let them go
}

// Forward sends a Ctrl-Break, whatever the signal: a separate process group does not hear Ctrl-C.
// It fails without a console. If only background processes are left, they are killed after [Config.Grace].
// After Done, the signal only counts for [Child.Status].
func (c *Child) Forward(s os.Signal) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.noteEnding(s.(syscall.Signal))
	if c.ended {
		return nil
	}
	if err := windows.GenerateConsoleCtrlEvent(windows.CTRL_BREAK_EVENT, uint32(c.cmd.Process.Pid)); err != nil {
		return fmt.Errorf("send Ctrl-Break to process group %d: %w", c.cmd.Process.Pid, err)
	}
	return nil
}

// Terminate asks the command, and the processes it has started, to end. It does not wait, and fails
// without a console.
func (c *Child) Terminate() error { return c.Forward(syscall.SIGTERM) }

// killedStatus is the exit code of the processes of a job that was killed.
const killedStatus = 1

// Kill ends all of the job. It does not wait: Done follows. May be called again.
func (c *Child) Kill() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return nil
	}
	c.noteEnding(syscall.SIGKILL)
	if err := windows.TerminateJobObject(c.job, killedStatus); err != nil {
		return fmt.Errorf("terminate the job object of process %d: %w", c.cmd.Process.Pid, err)
	}
	return nil
}

// Unkept is false: the command goes on if its keeper ends.
func (c *Child) Unkept() bool { return false }

// LeftOthers reports whether processes of the command run on because of [Config.Close]. Call it after Done.
func (c *Child) LeftOthers() bool { return c.left }

// StoppedOthers is always false, because an exit code does not show that the command was killed.
func (c *Child) StoppedOthers() bool { return false }

// Done is closed when the command and its background processes have ended. With [Config.Close], they run on instead. If the
// command was asked to end, or [Config.SingleChild] is set, they are being ended then.
func (c *Child) Done() <-chan struct{} { return c.over }

// Status is the command's exit code, 1 after Kill. If the command has succeeded, but signal n has cut off its background
// processes, it is 128+n. Call it after Done. A later [Child.Forward] can still change it.
func (c *Child) Status() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	status := c.cmd.ProcessState.ExitCode()
	if c.cutBy != 0 {
		return cutOff(status, c.cutBy)
	}
	return status
}

// Forwarded returns the signals for the command. Ctrl-C and Ctrl-Break arrive as the first one; the
// end of the console, of the session and of the system as the second.
func Forwarded() []os.Signal { return []os.Signal{os.Interrupt, syscall.SIGTERM} }

// InBackground reports false: a console has no background jobs.
func InBackground() bool { return false }

// EndsWaitAtTerminal is true, because Windows has no signal that a wait at a console should ignore.
func EndsWaitAtTerminal(os.Signal) bool { return true }

// Key returns nil: a console sends its keys to all its processes.
func (c *Child) Key() os.Signal { return nil }

// PassKey does nothing.
func PassKey(os.Signal) {}

// DieOfInterrupt does nothing.
func DieOfInterrupt() {}
