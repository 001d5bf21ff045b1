package guard

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/eviction"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// Guard keeps the identities of a locker's nodes.
type Guard struct {
	Settings
	names  []string
	opened clock.Instant
	heard  []atomic.Int64  // by node, since opened: when the latest answered command was sent
	slots  []slotdate.Book // by node; only a Cluster has dates

	memory  []eviction.Book                 // by node
	denials []atomic.Pointer[error]         // by node
	flushed []atomic.Pointer[clock.Instant] // by node: when its latest pause for a flush began

	mu    sync.Mutex
	nodes atomic.Pointer[[]Identity] // read without mu, replaced under it
}

// New makes the guard of nodes with these names.
func New(s Settings, names []string, now clock.Instant) *Guard {
	g := &Guard{Settings: s, names: names, opened: now, heard: make([]atomic.Int64, len(names))}
	g.slots, g.flushed = make([]slotdate.Book, len(names)), make([]atomic.Pointer[clock.Instant], len(names))
	g.memory, g.denials = make([]eviction.Book, len(names)), make([]atomic.Pointer[error], len(names))
	g.nodes.Store(new(make([]Identity, len(names))))
	return g
}

// Identity returns a snapshot of a node, which the caller must not change.
func (g *Guard) Identity(node int) *Identity { return &(*g.nodes.Load())[node] }

// Heard records that the present run of a node has answered a command sent at sent.
func (g *Guard) Heard(node int, sent clock.Instant) {
	if at := int64(sent.Since(g.opened)); at > g.heard[node].Load() {
		g.heard[node].Store(at)
	}
}

func (g *Guard) lastHeard(node int) clock.Instant {
	return g.opened.Add(time.Duration(g.heard[node].Load()))
}

// Met records who a node has said that it is, when it was asked at sent. started reports a new run_id.
func (g *Guard) Met(node int, s wire.Identity, sent, now clock.Instant) (started bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	nodes, was := slices.Clone(*g.nodes.Load()), g.Identity(node)
	if was.endsFirstContact(s, now) {
		s.AtLeast = min(s.AtLeast, now.Ago(was.Started)) // the youngest primary may be silent now
		was = new(Identity)
	}
	nodes[node] = was.told(s, g.lastHeard(node), sent, now)
	started = nodes[node].Runs > was.Runs
	if started {
		g.allowForRejoin(&nodes[node], s, sent, g.slots[node].LatestLoad.Load())
	}
	if started || was.Runs == 0 {
		pair(nodes, node)
	}
	g.nodes.Store(&nodes)
	if s.RunID != "" {
		g.Heard(node, sent)
	}
	return started
}

// Opens returns when the brief pauses end, or have ended, for which every call waits: those of Brief, of declared nodes and of
// flushes, and the wait for proof that a failover has lost nothing. Without such a pause, the result is long ago.
func (g *Guard) Opens(r Request, now clock.Instant) (opens clock.Instant) {
	for i := range g.names {
		opens = clock.Later(opens, clock.Later(g.proofDue(i, r), g.flushPauseEnd(i)))
		if n := g.Identity(i).atBest(); g.isBrief(&n, r) && !g.Strict && n.Runs > 0 && !n.loading {
			opens = clock.Later(opens, now.Add(g.pause(i, &n, r, now)))
		}
	}
	return opens
}

// StartedAlone reports whether another node is known to have no part in the start of this one.
func (g *Guard) StartedAlone(node int) bool {
	n := g.Identity(node)
	for i, m := range *g.nodes.Load() {
		if m.Silent || m.Runs > 0 && (n.isBefore(&m) || m.isBefore(n) && n.Started.Over(g.lastHeard(i))) {
			return true
		}
	}
	return false
}

// AwaitsNews reports whether an older node has not answered since this one started, and so may yet show that it started alone.
func (g *Guard) AwaitsNews(node int) bool {
	n := g.Identity(node)
	for i, m := range *g.nodes.Load() {
		if i != node && (m.Runs == 0 || m.isBefore(n)) && !n.Started.Over(g.lastHeard(i)) {
			return true
		}
	}
	return false
}

// StartedSince reports whether the node may have started, and lost its keys, after then.
func (g *Guard) StartedSince(node int, then clock.Instant) bool {
	n := g.Identity(node)
	return !g.Off && n.Runs > 0 && n.Started.Since(then) > 0
}

// HasElder reports whether another node may have been running when this one started, so that it can tell who held a key then.
func (g *Guard) HasElder(node int) bool {
	n := g.Identity(node)
	return slices.ContainsFunc(*g.nodes.Load(), func(m Identity) bool { return m.Runs == 0 || m.Silent || m.isBefore(n) })
}
