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
	gone    []int // clients that have given up
}

// watches makes h check the wake-ups for its key from now on. No client may wait for it twice.
func (c *checker) watches(h *handOvers) {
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
	h.gone = append(h.gone, client)
}

// wakes checks that no turn goes to a client that has given up, or is releasing the key. Such a client would
// pass it on, so the grants do not show this. check.mu is held.
func (h *handOvers) wakes(e execution, m wakeUp) {
	if slices.Contains(h.gone, m.client) || e.apart && e.client == m.client {
		h.check.violate(WaitersLeave, "%s woke client %d for %q, which waits no more", e.node.name, m.client, h.key)
	}
}

// takes checks a grant.
func (h *handOvers) takes(o *operation, client int) {
	h.check.mu.Lock()
	defer h.check.mu.Unlock()
	if slices.Index(h.waiting, client) > 0 {
		h.check.violate(InOrder, "%s got %q, but client %d had come before", o.name, h.key, h.waiting[0])
	}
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
