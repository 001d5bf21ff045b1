package sim

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/seam"
)

// world is the nodes, lockers and links of a run.
type world struct {
	plan     plan
	settings Settings
	log      *eventLog
	check    *checker
	nodes    []*node
	wires    [][]*wire // by client and node
	lockers  []*locker
}

func newWorld(p plan, s Settings, log *eventLog) *world {
	w := &world{plan: p, settings: s, log: log, check: newChecker(p, log)}
	if p.young {
		w.check.starts()
	}
	rng := stream(p.seed, "nodes")
	for i := range p.rates {
		age := 24 * time.Hour
		if p.young {
			age = 0
		}
		clock := nodeClock{time.Now(), time.Duration(rng.Int64N(int64(time.Hour))), p.rates[i]}
		n := newNode(i, log, clock, age)
		n.modern = p.modern
		n.offersTracking = p.tracking
		n.observer = w.executed
		w.nodes = append(w.nodes, n)
	}
	for c := range p.lockers {
		wires := make([]*wire, len(p.rates))
		distance := time.Duration(0)
		if p.reach > 0 && chance(rng, 0.4) {
			distance = between(rng, 100*time.Microsecond, p.reach)
		}
		if p.distances != nil {
			distance = p.distances[c]
		}
		for i := range wires {
			wires[i] = newWire(p, log, c, i, distance)
		}
		w.wires = append(w.wires, wires)
		l := &locker{world: w, id: c, machine: machine{begin: time.Now(), ppm: p.lags[c]}}
		if p.fenced {
			l.machine.ahead = p.skews[c]
		}
		w.lockers = append(w.lockers, l)
	}
	return w
}

// mostLogged is the largest choice of permits of which the log also shows those that stay as they are.
const mostLogged = 10

// executed is called for each command that a node runs.
func (w *world) executed(e execution) {
	w.check.executed(e)
	if e.args[0] == "script" {
		w.wires[e.client][e.node.id].greeted.Store(time.Now().UnixNano())
	}
	if e.keys == nil {
		w.log.add(e.node.name, "%s from client %d", e.args[0], e.client)
	}
	for _, m := range e.wakes {
		if m.second {
			w.log.add(e.node.name, "tells client %d that it is second in %s", m.client, m.list)
		} else {
			w.log.add(e.node.name, "wakes client %d from %s", m.client, m.list)
		}
	}
	for i, key := range e.keys {
		if !e.apart && len(e.keys) > mostLogged && i > 0 && e.before[i] == e.after[i] {
			continue
		}
		token := w.check.alias(e.tokens[i])
		before, after := w.check.alias(e.before[i]), w.check.alias(e.after[i])
		reply := e.reply
		if list := reply.List; len(list) > 0 && e.apart && len(e.keys) > 1 {
			reply = list[i]
		} else if !e.apart && len(list) == 7 { // a refusal names the other token, which is random
			reply.List = slices.Clone(list)
			reply.List[3] = valueOf(w.check.alias(list[3].Text))
		}
		w.log.add(e.node.name, "%s %s %s: %v; %s → %s", e.args[0], key, token, reply, before, after)
	}
}

// observe also calls f for each command from now on, in place of an earlier f. The node's mutex is held meanwhile.
func (w *world) observe(f func(execution)) {
	for _, n := range w.nodes {
		n.mu.Lock()
		n.observer = func(e execution) {
			w.executed(e)
			f(e)
		}
		n.mu.Unlock()
	}
}

// eachDirection calls f for the links between a client and a node. anyone stands for all of them.
func (w *world) eachDirection(client, node int, upwards, downwards bool, f func(*link)) {
	for c, wires := range w.wires {
		for n, wire := range wires {
			if client != anyone && client != c || node != anyone && node != n {
				continue
			}
			if upwards {
				f(wire.up)
			}
			if downwards {
				f(wire.down)
			}
		}
	}
}

func (w *world) eachLink(client, node int, f func(*link)) {
	w.eachDirection(client, node, true, true, f)
}

// locker is one process that uses the library. It may close its Locker and open a new one.
type locker struct {
	*world
	id      int
	machine machine
	hook    keyHook // of its clients, if they are wrapped

	mu         sync.Mutex
	generation int
	current    *redlock.Locker
	firstNodes []*nodeset.Node // of all its Lockers so far
	clients    []redis.UniversalClient
	closing    bool
	dead       bool // cut off for good, and its locks forgotten
}

func (l *locker) owner() string { return fmt.Sprintf("c%d", l.id) }

func (l *locker) name() string { return fmt.Sprintf("c%d.%d", l.id, l.generation) }

// open makes the Locker and its clients. l.mu is held, or nobody else knows l.
func (l *locker) open() {
	l.check.opens(l.id)
	l.clients = nil
	for _, i := range l.plan.lists[l.id] {
		l.clients = append(l.clients, l.client(i))
	}
	clocks := seam.WithClocks(l.machine.Now, l.machine.Today).(redlock.Option)
	chance := seam.WithChance(timedChance{}).(redlock.Option)
	onPause := seam.OnPause(func(left time.Duration, _ string) {
		l.log.add(l.owner(), "waits %v for young nodes", left)
	}).(redlock.Option)
	options := []redlock.Option{redlock.WithOwner(l.owner()), clocks, chance, onPause}
	if l.id%4 != 3 { // few of its calls come in long rows
		options = append(options, seam.WithEagerLoans.(redlock.Option))
	}
	if l.plan.isTight() {
		options = append(options, seam.WithoutSlew.(redlock.Option))
	}
	if l.plan.nodeTimeout > 0 {
		options = append(options, redlock.WithNodeTimeout(l.plan.nodeTimeout))
	}
	if l.plan.backoffBase > 0 {
		options = append(options, redlock.WithBackoff(l.plan.backoffBase, l.plan.backoffMax))
	}
	options = append(options, guardOptions(l.plan, l.settings)...)
	if l.plan.fenced {
		options = append(options, redlock.WithFencing())
		if l.plan.ageing.life > 0 {
			options = append(options, redlock.WithFenceLife(l.plan.ageing.life))
		}
	}
	current, err := redlock.New(l.clients, options...)
	if err != nil {
		panic(err)
	}
	l.current = current
	l.firstNodes = append(l.firstNodes, seam.LayersOf(current).Nodes.Node(0))
}

// carried returns how many calls the callers of all Lockers have written and read themselves.
func (w *world) carried() (calls uint64) {
	for _, l := range w.lockers {
		l.mu.Lock()
		for _, n := range l.firstNodes {
			calls += n.Stats().Carried
		}
		l.mu.Unlock()
	}
	return calls
}

// address returns the address of node i in the locker's spelling. The choice of gates depends on
// it.
func (l *locker) address(i int) string {
	if l.plan.speller == l.id {
		return fmt.Sprintf("redis-%d:6379", i+1)
	}
	return fmt.Sprintf("10.0.0.%d:6379", i+1)
}

// close closes the Locker, and its clients after it.
func (l *locker) close() {
	l.mu.Lock()
	name := l.name()
	l.mu.Unlock()
	l.check.closes(name)
	l.log.add(name, "closed: %v", l.current.Close())
	for _, c := range l.clients {
		_ = c.Close()
	}
}

// reopen makes a new Locker after close. Some time must pass between the two, or both Lockers would
// send at the same instant.
func (l *locker) reopen() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closing = false
	l.generation++
	l.open()
}
