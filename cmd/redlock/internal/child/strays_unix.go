//go:build unix

package child

import "syscall"

// straysOf looks for the processes of a command outside its group.
type straysOf struct {
	mark  string
	group int
	tree  *descendants
	looks int // without finding one, in a row
}

// areGone sends a signal to the strays; signal 0 does nothing to them. It reports whether three
// looks in a row have found none: a single look misses a process at the moment of its start.
func (s *straysOf) areGone(signal syscall.Signal) bool {
	if strays(s.mark, s.group, signal)+s.tree.signal(signal) == 0 {
		s.looks++
	} else {
		s.looks = 0
	}
	return s.looks >= 3
}
