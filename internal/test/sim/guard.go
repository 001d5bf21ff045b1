package sim

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock"
)

// guardOptions returns the options for the restart guard. It must know the largest TTL of all
// lockers.
func guardOptions(p plan, s Settings) []redlock.Option {
	mode := redlock.GuardAuto
	switch {
	case !s.Guard, p.unguarded:
		mode = redlock.GuardOff
	case p.strict:
		mode = redlock.GuardStrict
	case p.brief:
		mode = redlock.GuardBrief
	}
	if p.unlimited {
		return []redlock.Option{redlock.WithRestartGuard(mode)}
	}
	return []redlock.Option{redlock.WithRestartGuard(mode), redlock.WithMaxTTL(p.largestTTL())}
}

// starts notes that a node starts.
func (c *checker) starts() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.started = time.Now()
}

// graceLeft returns how much longer than usual a call from begin on may take while a node is young. It
// waits if the votes of a common start are due within the grace period, and its wait limit then
// begins anew. The guard counts no time that the machine has slept.
func (c *checker) graceLeft(l *locker, begin time.Time, wait time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.plan.strict || c.plan.unguarded {
		return 0
	}
	slept := stretched(l.machine.missed(), c.plan.lag())
	started := c.started.Add(uptimeGrain + slept)
	young := started.Add(stretched(c.plan.window(), c.plan.lag())).Sub(begin)
	if met := c.met[l.id].Add(slept); met.After(started) { // the node may have been loading until then
		started = met
	}
	return max(0, min(young, max(wait, started.Sub(begin))+grace))
}

// reserves notes that the keys of o must not be granted before the end of its MinHold.
func (c *checker) reserves(o *operation, end time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range o.keys {
		c.reserved[key] = end
	}
}

// overlooks allows a second holder beside o, which is about to meet a documented limit.
func (c *checker) overlooks(o *operation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unlist(o)
}

// unlist takes o off the holders of its keys. c.mu is held.
func (c *checker) unlist(o *operation) {
	for _, key := range o.keys {
		c.holders[key] = slices.DeleteFunc(c.holders[key], func(h *operation) bool { return h == o })
	}
}
