package child

import (
	"syscall"
	"unsafe"
)

// signalThatAsks returns the signal by which we stop to ask for the terminal. Unlike SIGSTOP, SIGTTIN tells
// an outer redlock what we want. It gets its default action here, which os/signal cannot restore.
func signalThatAsks() syscall.Signal {
	const sizeOfMask = 8
	var defaultAction [4]uint64
	_, _, errno := syscall.RawSyscall6(syscall.SYS_RT_SIGACTION,
		uintptr(syscall.SIGTTIN), uintptr(unsafe.Pointer(&defaultAction)), 0, sizeOfMask, 0, 0)
	if errno != 0 {
		return syscall.SIGSTOP
	}
	return syscall.SIGTTIN
}
