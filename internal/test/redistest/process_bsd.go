//go:build unix && !linux

package redistest

import "syscall"

// processAttributes gives the child its own process group. So a Ctrl-C on the terminal reaches only
// us, and the load still finds its servers while it releases its locks.
func processAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true}
}
