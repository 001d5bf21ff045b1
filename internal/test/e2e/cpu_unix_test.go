//go:build unix

package e2e

import (
	"syscall"
	"time"
)

// cpuTime returns the CPU time that this process has used, without its servers.
func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
