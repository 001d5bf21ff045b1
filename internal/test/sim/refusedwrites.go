package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
)

const (
	probeSize    = 8                      // what a node that refuses everything gets at a time
	firstBurst   = 512                    // how many debts of one kind it refuses before that
	restorePause = 100 * time.Millisecond // between two probes of a restore

	fewestArrears = 64 // of one kind
)

// refusedWrites is the state of an episode in which a locker owes commands to a node that refuses writes.
type refusedWrites struct {
	*episode
	node     *node
	restarts bool // the node restarts without its keys just before it begins to refuse

	locks       []string // keys that the locker holds
	early, late []string // keys of jobs that finish before the fault, and during it

	mu       sync.Mutex
	commands int      // about keys, since the last reset
	stored   []string // the keys that the node has accepted, in order
}

// refusedWrites gives a quiet plan plain locks that need no renewal, and at least three nodes.
func (p *plan) refusedWrites(rng *rand.Rand) {
	p.nodes, p.permits, p.unlimited, p.ttl = max(3, p.nodes), 1, true, 10*time.Minute
	p.equip(rng)
}

// refusedWrites lets a locker finish many jobs with MinHold, and release many readers, while a node is full, loads its
// data or has other tokens under the keys. Then the locker is idle, and at last the node recovers.
func (e *episode) refusedWrites() {
	e.connect()
	a := &refusedWrites{episode: e, node: choose(e.rng, e.nodes...), restarts: chance(e.rng, 0.5)}
	many := func() int { return fewestArrears + e.rng.IntN(fewestArrears) }
	a.locks, a.late = keysNamed("lock", 1+e.rng.IntN(32)), keysNamed("late", many())
	if a.restarts {
		a.early = keysNamed("early", many())
	}
	a.runJobs(a.early)
	for _, key := range a.locks {
		e.take(e.holder, []string{key}, e.ttl)
	}
	pages := keysNamed("page", choose(e.rng, 0, many()))
	readers := a.takeReaders(pages)

	w := &weather{world: e.world, rng: e.rng}
	a.bringFault(w)
	a.runJobs(a.late)
	for _, o := range readers {
		e.calls.release(o)
	}
	a.checkTraffic()
	a.checkJobsRunOnce()

	w.clearUp()
	time.Sleep(a.catchingUp())
	a.checkNode(slices.Concat(a.locks, a.early, a.late, pages))
	a.checkOrder()
	a.checkJobsRunOnce()
}

func keysNamed(name string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprintf("%s%d.", name, i))
	}
	return keys
}

func (a *refusedWrites) runJobs(keys []string) {
	for _, key := range keys {
		o := a.try(a.holder, []string{key}, a.ttl, redlock.MinHold(time.Hour))
		a.check.expect(o != nil, TickRuns, "the job %q did not run", key)
		if o != nil {
			a.calls.release(o)
		}
	}
}

func (a *refusedWrites) takeReaders(keys []string) (readers []*operation) {
	for _, key := range keys {
		if o := a.takeShared(a.holder, key, a.ttl); o != nil {
			readers = append(readers, o)
		}
	}
	return readers
}

// bringFault makes the node refuse writes, and watches it from then on.
func (a *refusedWrites) bringFault(w *weather) {
	i, lacking := a.node.id, a.late
	if a.restarts {
		a.log.add("episode", "node %d restarts without its data", i)
		a.node.crash(false)
		a.restart(i, false)
		lacking = slices.Concat(a.locks, a.early, a.late)
	}
	w.bring(choose(a.rng, w.fill(i), w.load(i), w.litter(i, lacking...)), forever)
	a.observe(a.note)
}

func (a *refusedWrites) note(x execution) {
	if x.node != a.node || x.client != a.holder.id || x.keys == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.commands++
	if x.before[0] == "" && x.after[0] != "" {
		a.stored = append(a.stored, x.keys[0])
	}
}

// checkTraffic counts the commands that the node gets after the first burst. Holds and releases each have one probe
// in two node timeouts, or in 400 ms if that is less. A restore has one for held locks and one for holds, with up to two
// commands for a key.
func (a *refusedWrites) checkTraffic() {
	period := 2 * a.plan.timeout()
	time.Sleep(time.Second + firstBurst/fewestArrears*stretched(period+2*a.batch(), -maxLag))
	a.mu.Lock()
	a.commands = 0
	a.mu.Unlock()

	window := 3 * period
	time.Sleep(window)
	most := 2 * probeSize * int(1+window/min(period, 400*time.Millisecond))
	if a.restarts {
		most += 2 * 2 * probeSize * int(1+window/restorePause)
	}
	a.mu.Lock()
	commands := a.commands
	a.mu.Unlock()
	a.check.expect(commands <= most, TrafficIsBounded, "%s got %d commands in %v, of at most %d",
		a.node.name, commands, window, most)
}

// checkJobsRunOnce lets another machine start some of the finished jobs.
func (a *refusedWrites) checkJobsRunOnce() {
	for range 4 {
		key := choose(a.rng, slices.Concat(a.early, a.late)...)
		o := a.try(a.rival, []string{key}, a.ttl, redlock.MinHold(time.Hour))
		a.check.expect(o == nil, TickRunsOnce, "the job %q ran again", key)
	}
	a.breathe()
}

// catchingUp is how long a node that has recovered may lack something:
//
//	probeMax         the locker asks a node again that counts as down
//	2 node timeouts  the next probe is due
//	2 node timeouts  so is the last debt that was refused
//	12 batches       each is four times as large as the one before, for locks, holds and releases
func (a *refusedWrites) catchingUp() time.Duration {
	return stretched(probeMax+4*a.plan.timeout(), -maxLag) + 12*a.batch()
}

// checkNode checks that the node agrees with another on these keys.
func (a *refusedWrites) checkNode(keys []string) {
	other := a.nodes[(a.node.id+1)%a.plan.nodes]
	wrong := slices.DeleteFunc(keys, func(key string) bool { return a.node.value(key) == other.value(key) })
	a.check.expect(len(wrong) == 0, NodeCatchesUp, "%s is still behind with %q", a.node.name, wrong)
}

// checkOrder checks that the restore has sent held locks before holds. The node may have recovered just in time for
// a probe of holds.
func (a *refusedWrites) checkOrder() {
	a.mu.Lock()
	stored := slices.Clone(a.stored)
	a.mu.Unlock()
	holds, ahead := 0, 0
	for _, key := range stored {
		if slices.Contains(a.early, key) {
			holds++
		} else if slices.Contains(a.locks, key) {
			ahead = holds
		}
	}
	a.check.expect(ahead <= probeSize, LocksGoFirst, "%s got %d holds before a held lock", a.node.name, ahead)
}
