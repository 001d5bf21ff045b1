package child

import (
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// reapOrphans waits for all dead orphans.
func reapOrphans() {
	for {
		switch pid := endedChild(); {
		case pid == 0:
			return
		case !reap(pid): // one of our own hides those behind it, until somebody has waited for it
			time.Sleep(time.Millisecond)
		}
	}
}

// reap waits for a dead process, unless it is one of our own.
func reap(pid int) bool {
	family.Lock()
	defer family.Unlock()
	if family.pids[pid] {
		return false
	}
	_, _ = syscall.Wait4(pid, nil, syscall.WNOHANG, nil)
	return true
}

// endedChild returns a zombie below us, 0 if there is none.
func endedChild() int {
	var info unix.Siginfo
	if err := unix.Waitid(unix.P_ALL, 0, &info, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil); err != nil {
		return 0
	}
	// The process is the first field of a union. It stands behind three numbers, aligned like a
	// pointer.
	const align = unsafe.Sizeof(uintptr(0))
	offset := (unsafe.Offsetof(info.Code) + unsafe.Sizeof(info.Code) + align - 1) &^ (align - 1)
	return int(*(*int32)(unsafe.Add(unsafe.Pointer(&info), offset)))
}

// hasExited reports whether a child of ours has ended, and has not been waited for.
func hasExited(pid int) bool {
	var info unix.Siginfo
	return unix.Waitid(unix.P_PID, pid, &info, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil) == nil && info.Signo != 0
}

func isOwn(pid int) bool {
	family.Lock()
	defer family.Unlock()
	return family.pids[pid]
}
