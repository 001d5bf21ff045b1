//go:build unix && !linux

package child

import "syscall"

// strays finds none: there is no /proc to look at.
func strays(mark, int, syscall.Signal) int { return 0 }

// descendants finds none either.
type descendants struct{}

func (*descendants) follow(int, int)                    {}
func (*descendants) spareDaemons(mark)                  {}
func (*descendants) doubtAdopter()                      {}
func (*descendants) note()                              {}
func (*descendants) signal(syscall.Signal) int          { return 0 }
func (*descendants) signalOrphans(mark, syscall.Signal) {}

func inSession(mark) []int { return nil }

func hasOrphanInSession() bool { return false }

func adoptOrphans() bool { return false }
