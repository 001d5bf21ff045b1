//go:build unix && !linux

package child

import "syscall"

func signalThatAsks() syscall.Signal { return syscall.SIGSTOP }
