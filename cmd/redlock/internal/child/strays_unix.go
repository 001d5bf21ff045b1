//go:build unix

package child

import (
	"syscall"
	"time"
)

const (
	noGroup   = -1 // stands for the command's group once that is gone
	sureLooks = 3  // in a row, because a single look misses a process at the moment of its start
)

// mark identifies the processes of a command by their environment. The zero value matches none.
type mark struct {
	variable  string // NAME=value
	inSession bool   // only processes in our session match, so daemons do not
}

// straysOf looks for the processes of a command outside its group.
type straysOf struct {
	mark  mark
	group int
	tree  *descendants
	looks int // without finding one, in a row
}

// areGone sends a signal to the strays; signal 0 does nothing to them. It reports whether enough
// looks in a row have found none.
func (s *straysOf) areGone(signal syscall.Signal) bool {
	if strays(s.mark, s.group, signal)+s.tree.signal(signal) == 0 {
		s.looks++
	} else {
		s.looks = 0
	}
	return s.looks >= sureLooks
}

// pauseAfter returns the pause after a look that took so long. A look may read the environment of every process, so a
// process that lingers would otherwise keep a processor busy.
func (s *straysOf) pauseAfter(look time.Duration) time.Duration {
	if s.looks > 0 { // the next looks only confirm the end
		return lookForGroup
	}
	return min(max(lookForGroup, 10*look), slowLook)
}
