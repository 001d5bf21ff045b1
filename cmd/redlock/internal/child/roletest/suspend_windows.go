package roletest

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/windows"
)

// Suspend stops all threads of a process, as Resource Monitor does, until resume is called.
func Suspend(t *testing.T, p *os.Process) (resume func()) {
	t.Helper()
	call := func(name string) {
		require.NoError(t, p.WithHandle(func(process uintptr) {
			status, _, _ := windows.NewLazySystemDLL("ntdll.dll").NewProc(name).Call(process)
			require.Zero(t, status, name)
		}))
	}
	call("NtSuspendProcess")
	return func() { call("NtResumeProcess") }
}
