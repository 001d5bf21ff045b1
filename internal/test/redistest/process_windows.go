package redistest

import (
	"errors"
	"os"
	"syscall"
)

var errNoSuspend = errors.New("pause and resume are not supported on Windows")

const canSuspend = false

func suspend(*os.Process) error { return errNoSuspend }

func resume(*os.Process) error { return errNoSuspend }

// processAttributes gives the child its own process group. So a Ctrl-C in the console reaches only
// us, and the load still finds its servers while it releases its locks.
func processAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
}
