package sim

import (
	"slices"
	"time"

	words "github.com/redlock-go/redlock/internal/wire"
)

// handOvers checks how one key goes from holder to holder in the finale.
type handOvers struct {
	check *checker
	key   string
	limit time.Duration // the longest time that the key may stay free
	usual time.Duration // half of all hand-overs must be quicker; 0: not judged

	// Guarded by check.mu.
	free    time.Time // when the key became free, or will be free, on all nodes
	woken   bool      // it was released, so a waiter was woken
	took    []time.Duration
	waiting []int // clients in the order in which they came; nil: not judged
}

// plays makes h check its key from now on.
func (c *checker) plays(h *handOvers) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hands[words.ListName(h.key)] = h
}

// frees notes that the key is free from t on, because it was released or expires.
func (h *handOvers) frees(t time.Time, released bool) {
	h.check.mu.Lock()
	defer h.check.mu.Unlock()
	h.free, h.woken = t, released
}

// arrives notes that a client begins to wait.
func (h *handOvers) arrives(client int) {
	h.check.mu.Lock()
	defer h.check.mu.Unlock()
	h.waiting = append(h.waiting, client)
}

// leaves notes that a client has given up.
func (h *handOvers) leaves(client int) {
	h.check.mu.Lock()
	defer h.check.mu.Unlock()
	h.waiting = slices.DeleteFunc(h.waiting, func(c int) bool { return c == client })
}

// wakes checks that a wake-up goes to the first in line. Grants need not be in order, because
// another waiter's back-off may end while the key is free. check.mu is held.
func (h *handOvers) wakes(n *node, m wakeUp) {
	switch place := slices.Index(h.waiting, m.client); {
	case len(h.waiting) == 0 || place == 0:
	case place > 0:
		h.check.violate(InOrder, "%s woke client %d for %q, but client %d had come before",
			n.name, m.client, h.key, h.waiting[0])
	default:
		h.check.violate(InOrder, "%s woke client %d for %q, which waits no more, in place of client %d",
			n.name, m.client, h.key, h.waiting[0])
	}
}

// takes notes a grant.
func (h *handOvers) takes(o *operation, client int) {
	h.check.mu.Lock()
	defer h.check.mu.Unlock()
	h.waiting = slices.DeleteFunc(h.waiting, func(c int) bool { return c == client })
	took := time.Since(h.free)
	if took > h.limit {
		h.check.violate(KeyIsTaken, "%q was free for %v, more than %v, until %s got it", h.key, took, h.limit, o.name)
	}
	if h.woken {
		h.took = append(h.took, took)
	}
}

// nobody notes that no waiter gets the key.
func (h *handOvers) nobody() {
	h.check.mu.Lock()
	defer h.check.mu.Unlock()
	h.check.violate(KeyIsTaken, "%q has been free for %v, and no waiter gets it", h.key, time.Since(h.free))
}

// judge checks the median of the hand-overs.
func (h *handOvers) judge() {
	h.check.mu.Lock()
	defer h.check.mu.Unlock()
	slices.Sort(h.took)
	if len(h.took) < 3 || h.usual == 0 {
		return
	}
	if median := h.took[(len(h.took)-1)/2]; median > h.usual {
		h.check.violate(WakingWorks, "half of %d hand-overs of %q took more than %v: %v",
			len(h.took), h.key, h.usual, h.took)
	}
}

// lives checks that a lock that renews itself has not been lost.
func (c *checker) lives(o *operation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := o.lock.Err(); err != nil {
		c.violate(LocksLive, "%s lost %q: %v", o.name, o.keys, err)
	}
}
