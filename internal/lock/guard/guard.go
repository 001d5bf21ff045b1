package guard

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/eviction"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// These are the reasons to withhold a vote that only the server can end.
var (
	ErrLoading = fmt.Errorf("it is still %w, and has no vote before it has finished", wire.ErrLoading)
	ErrSilent  = errors.New("it told its run_id before and does not any more (INFO), so it may have restarted: " +
		"its votes count when it tells it again")
)

// Guard keeps the identities of a locker's nodes.
type Guard struct {
	Settings
	names  []string
	opened clock.Instant
	heard  []atomic.Int64  // by node, since opened: when the latest answered command was sent
	slots  []slotdate.Book // by node; only a Cluster has dates

	memory  []eviction.Book         // by node
	denials []atomic.Pointer[error] // by node

	mu    sync.Mutex
	nodes atomic.Pointer[[]Identity] // read without mu, replaced under it
}

// New makes the guard of nodes with these names.
func New(s Settings, names []string, now clock.Instant) *Guard {
	g := &Guard{Settings: s, names: names, opened: now, heard: make([]atomic.Int64, len(names))}
	g.slots = make([]slotdate.Book, len(names))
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

// Met records a node's reply to INFO, which was asked for at sent. started reports a new run_id.
func (g *Guard) Met(node int, s Info, sent, now clock.Instant) (started bool) {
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

// Withheld returns why a node has no vote on an acquire, or nil if it has one.
func (g *Guard) Withheld(node int, r Request, now clock.Instant) error {
	n := g.Identity(node)
	if g.Off || n.Runs == 0 {
		return nil
	}
	if n.Silent {
		return ErrSilent
	}
	left := g.pause(node, n, r, now)
	if left <= 0 {
		return nil
	}
	if n.loading {
		return ErrLoading
	}
	if g.IsSettling(node, r, now) {
		return fmt.Errorf("may have failed over %v ago, vote withheld for %v",
			clock.Rounded(max(0, now.Ago(n.promoted))), clock.Rounded(left))
	}
	text := "started %v ago and may have forgotten keys; its vote counts in %v"
	switch {
	case n.isCluster() && n.Runs > 1:
		text = "a primary of this Cluster restarted or failed over %v ago, vote withheld for %v"
	case n.isCluster():
		text = "a primary of this Cluster " + text
	case n.Replaced:
		text = "restarted or failed over %v ago, vote withheld for %v"
	case n.Runs > 1:
		text = "restarted %v ago, vote withheld for %v"
	}
	return fmt.Errorf(text, clock.Rounded(now.Ago(n.Started)), clock.Rounded(left))
}

// IsSettling reports whether a node has no vote on r because it may have failed over, and this Locker has not seen it change.
func (g *Guard) IsSettling(node int, r Request, now clock.Instant) bool {
	n := g.Identity(node)
	return g.VotesIn(node, r, now) > 0 && n.Runs == 1 && g.settlesIn(n, r, now) > g.votesIn(n, r, now)
}

// VotesIn returns how long a node is still too young to vote. Once it has its vote, the result is negative, and tells since when.
func (g *Guard) VotesIn(node int, r Request, now clock.Instant) time.Duration {
	if n := g.Identity(node); !g.Off && n.Runs > 0 {
		return g.pause(node, n, r, now)
	}
	return -oldest
}

// Opens returns when the brief pauses end, or have ended, for which every call waits: those of Brief and of declared nodes, and
// the wait for proof that a failover has lost nothing. Without such a pause, the result is long ago.
func (g *Guard) Opens(r Request, now clock.Instant) (opens clock.Instant) {
	for i := range g.names {
		opens = clock.Later(opens, g.proofDue(i, r))
		if n := g.Identity(i); g.isBrief(n, r) && !g.Strict && n.Runs > 0 && !n.loading {
			opens = clock.Later(opens, now.Add(g.pause(i, n, r, now)))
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
