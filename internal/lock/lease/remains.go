package lease

import "time"

// MayBeOnQuorum reports whether a quorum of the nodes may have the token, now or later.
func (l *Lease) MayBeOnQuorum() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for _, p := range l.on {
		if p.mayHold() {
			n++
		}
	}
	return n >= l.nodes.Quorum
}

// MinHold returns how long after its start the lease keeps its keys even if it is released.
func (l *Lease) MinHold() time.Duration { return l.minHold }
