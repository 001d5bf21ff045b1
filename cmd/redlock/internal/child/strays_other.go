//go:build unix && !linux

package child

import "syscall"

// strays finds none: there is no /proc to look at.
func strays(string, int, syscall.Signal) int { return 0 }

// descendants finds none either.
type descendants struct{}

func (*descendants) follow(int, int)           {}
func (*descendants) forgetOrphans()            {}
func (*descendants) note()                     {}
func (*descendants) signal(syscall.Signal) int { return 0 }
func (*descendants) askOrphans(string)         {}

func adoptOrphans() bool { return false }
