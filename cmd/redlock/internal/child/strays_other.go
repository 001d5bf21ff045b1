//go:build unix && !linux

package child

import "syscall"

// strays finds none: there is no /proc to look at.
func strays(string, int, syscall.Signal) int { return 0 }
