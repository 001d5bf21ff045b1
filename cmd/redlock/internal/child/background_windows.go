package child

import (
	"errors"
	"path/filepath"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

// beginWait decides what becomes of the other processes when the command has ended, and reports whether they are awaited.
func (c *Child) beginWait() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.ending || c.config.SingleChild:
	case c.config.Close:
		pids, _ := c.others()
		c.left = setLimits(c.job, 0) == nil && len(pids) > 0
	default:
		c.waits = true
	}
	return c.waits
}

// awaitBackground waits until the job object is empty. Once somebody wants the processes to end, they have the grace.
func (c *Child) awaitBackground() {
	quiet := time.After(quietWait)
	var killAt time.Time
	for pause := time.Millisecond; ; pause = min(2*pause, slowLook) {
		pids, err := c.others()
		if err != nil { // we would never learn of their end
			_ = c.Kill()
			return
		}
		if len(pids) == 0 {
			return
		}
		c.mu.Lock()
		c.waited = true
		ending := c.ending
		c.mu.Unlock()
		switch {
		case !ending || c.config.Grace == 0:
		case killAt.IsZero():
			killAt = time.Now().Add(c.config.Grace)
		case time.Now().After(killAt):
			_ = c.Kill() // and again until they are gone
		}
		select {
		case <-quiet:
			if c.config.OnWait != nil && !ending {
				c.config.OnWait(namesOf(pids))
			}
		case <-time.After(pause):
		}
	}
}

// noteEnding records that a signal is about to end the job. After a wait, the signal counts even if no process is left,
// because the end of the console or the session reaches them all at once. It is called with mu held.
func (c *Child) noteEnding(s syscall.Signal) {
	switch {
	case c.ending:
	case c.waited:
		c.cutBy = s
	case c.waits && !c.ended:
		if pids, err := c.others(); err != nil || len(pids) > 0 {
			c.cutBy = s
		}
	}
	c.ending = true
}

// others returns the first processes in the job object, apart from the command.
func (c *Child) others() (pids []int, err error) {
	var list struct { // JOBOBJECT_BASIC_PROCESS_ID_LIST
		assigned, listed uint32
		pids             [64]uintptr
	}
	var pinner runtime.Pinner // the call takes the address as a number, so the list must not move with the stack
	pinner.Pin(&list)
	defer pinner.Unpin()
	err = windows.QueryInformationJobObject(c.job, windows.JobObjectBasicProcessIdList,
		uintptr(unsafe.Pointer(&list)), uint32(unsafe.Sizeof(list)), nil)
	if errors.Is(err, windows.ERROR_MORE_DATA) && list.listed > 0 {
		err = nil
	}
	for _, pid := range list.pids[:list.listed] {
		if int(pid) != c.cmd.Process.Pid {
			pids = append(pids, int(pid))
		}
	}
	return pids, err
}

func namesOf(pids []int) (names []string) {
	for _, pid := range pids {
		names = append(names, processName(programOf(pid), pid))
	}
	return names
}

func programOf(pid int) string {
	const unknown = "a process"
	process, err := windows.OpenProcess(windows.PROCESS_QUERY_LIMITED_INFORMATION, false, uint32(pid))
	if err != nil {
		return unknown
	}
	defer func() { _ = windows.CloseHandle(process) }()
	var path [windows.MAX_PATH]uint16
	size := uint32(len(path))
	if windows.QueryFullProcessImageName(process, 0, &path[0], &size) != nil {
		return unknown
	}
	return filepath.Base(windows.UTF16ToString(path[:size]))
}
