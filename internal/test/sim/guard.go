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
	if c.declaredUntil.After(c.started) {
		c.declaredUntil = c.started
	}
}

// opens notes that a client has a new Locker, which has not met any node.
func (c *checker) opens(client int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.opened[client] = time.Now()
	c.firstRuns[client] = make(map[int]int)
}

// greets notes a greeting. Under GuardBrief the grace counts from it if the node may have loaded data, or if the Locker has
// met a former run of the node. c.mu and n.mu are held.
func (c *checker) greets(client int, n *node) {
	runs := c.firstRuns[client]
	if _, ok := runs[n.id]; !ok {
		runs[n.id] = n.restarts
	}
	if !n.modern || n.loaded > 0 || n.restarts > runs[n.id] {
		c.met[client] = time.Now()
	}
}

// pauseLeft returns how much longer than usual a call from begin on may take while a node is young. By default only
// the calls of a new Locker wait, and their wait limit then begins anew. Under GuardBrief, and for declared nodes, all
// calls wait for the grace period. The guard counts no time that the machine has slept.
func (c *checker) pauseLeft(l *locker, begin time.Time, wait time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.plan.strict || c.plan.unguarded {
		return 0
	}
	slept := stretched(l.machine.missed(), c.plan.lag())
	started := c.started.Add(uptimeGrain + slept)
	young := started.Add(stretched(c.plan.window(), c.plan.lag())).Sub(begin)
	var first time.Duration
	if !c.plan.brief {
		limit := c.opened[l.id].Add(stretched(longestPause, c.plan.lag()) + slept)
		first = max(0, min(young, limit.Sub(begin)))
	}
	if !c.isBrief(begin) {
		return first
	}
	if met := c.met[l.id].Add(slept); met.After(started) { // the node may have been loading or hidden until then
		started = met
	}
	return max(first, min(young, max(wait, started.Sub(begin))+grace))
}

// isBrief reports whether a call from begin on may find the nodes judged as under GuardBrief. c.mu is held.
func (c *checker) isBrief(begin time.Time) bool { return c.plan.brief || begin.Before(c.declaredUntil) }

// reserves notes that the keys of o must not be granted before the end of its MinHold.
func (c *checker) reserves(o *operation, end time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range o.keys {
		c.reserved[key] = end
	}
}

// overlooks allows a second holder beside o under GuardBrief or after a declaration, because o is about to miss the grace
// period after a restart. The other guards have no such excuse.
func (c *checker) overlooks(o *operation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isBrief(time.Now()) {
		return
	}
	c.unlist(o)
	c.overlooked = append(c.overlooked, o)
}

// stops notes that the process of o stands still from now on.
func (c *checker) stops(o *operation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	o.stopped = true
}

// overtakes notes the grant of o for each overlooked holder of its keys that has not begun to release. c.mu is held.
func (c *checker) overtakes(o *operation) {
	for _, h := range c.overlooked {
		sharesKey := slices.ContainsFunc(h.keys, func(key string) bool { return slices.Contains(o.keys, key) })
		if sharesKey && h.excludes(o) && h.released.IsZero() {
			h.rival = o.name
		}
	}
}

// confirms checks a release that a quorum has confirmed, without an error. No restart or broken connection excuses a rival.
func (c *checker) confirms(o *operation) {
	rival := c.rivalOf(o)
	c.expect(rival == "", ResultIsTrue, "%s was told that all went well, but %s has had %q", o.name, rival, o.keys)
}

func (c *checker) rivalOf(o *operation) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return o.rival
}

// unlist takes o off the holders of its keys. c.mu is held.
func (c *checker) unlist(o *operation) {
	for _, key := range o.keys {
		c.holders[key] = slices.DeleteFunc(c.holders[key], func(h *operation) bool { return h == o })
	}
}
