package clock

import (
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

// lag is how far a reading of Go's clock is behind the performance counter, which has no steps.
type lag time.Duration

var (
	kernel32     = windows.NewLazySystemDLL("kernel32.dll")
	queryCounter = kernel32.NewProc("QueryPerformanceCounter").Addr()
	frequency    = query(kernel32.NewProc("QueryPerformanceFrequency").Addr()) // counts per second

	// Both clocks are read at the start, and later readings count from there.
	firstCount, firstTime = query(queryCounter), time.Now()
)

// query calls a function that stores one number. Neither of the two can fail since Windows XP.
func query(function uintptr) (n int64) {
	_, _, _ = syscall.SyscallN(function, uintptr(unsafe.Pointer(&n)))
	return n
}

func lagAt(now time.Time) lag {
	if now.Before(firstTime) { // the virtual time of testing/synctest, which begins in 2000
		return 0
	}
	counts := query(queryCounter) - firstCount
	seconds, rest := time.Duration(counts/frequency), time.Duration(counts%frequency)
	byCounter := seconds*time.Second + rest*time.Second/time.Duration(frequency) // in two parts, or it would overflow
	return lag(byCounter - now.Sub(firstTime))
}

func (l lag) duration() time.Duration { return time.Duration(l) }
