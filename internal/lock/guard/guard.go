package guard

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
)

// These are the reasons to withhold a vote that only the server can end.
var (
	ErrLoading = errors.New("it is still loading its data, and has no vote before it has finished")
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

	mu    sync.Mutex
	nodes atomic.Pointer[[]Identity] // read without mu, replaced under it
}

// New makes the guard of nodes with these names. opaque lists the nodes whose clients hide the end
// of their connections, and the Sentinel sets.
func New(s Settings, names []string, now clock.Instant, opaque ...int) *Guard {
	g := &Guard{Settings: s, names: names, opened: now, heard: make([]atomic.Int64, len(names))}
	g.slots = make([]slotdate.Book, len(names))
	nodes := make([]Identity, len(names))
	for _, i := range opaque {
		nodes[i].opaque = true
	}
	g.nodes.Store(&nodes)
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
		was = &Identity{opaque: was.opaque}
	}
	nodes[node] = was.told(s, g.lastHeard(node), sent, now)
	if n := &nodes[node]; g.Memory != nil && s.RunID != "" && !n.loading {
		if ready := g.Memory.earliest(s.RunID, n.ready); n.Runs == 1 { // a run that returns is a failover
			n.ready = ready
		}
	}
	started = nodes[node].Runs > was.Runs
	if started {
		g.allowForRejoin(&nodes[node], s, sent, g.slots[node].LatestLoad.Load())
	}
	if started || was.Runs == 0 {
		regroup(nodes, &nodes[node], now)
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
	if left > g.votesIn(n, r, now) {
		return fmt.Errorf("failed over %v ago, vote withheld for %v", clock.Rounded(now.Ago(n.promoted)), clock.Rounded(left))
	}
	text := "started %v ago and may have forgotten keys; its vote counts in %v"
	switch {
	case n.Replaced:
		text = "restarted or failed over %v ago, vote withheld for %v"
	case n.Runs > 1:
		text = "restarted %v ago, vote withheld for %v"
	}
	if left > Grace && (n.Replaced || n.Runs > 1 && len(g.names) == 1 && !g.Strict) {
		text += " (it may lack keys: use independent nodes, or accept that with GuardBrief)"
	}
	return fmt.Errorf(text, clock.Rounded(now.Ago(n.Started)), clock.Rounded(left))
}

// VotesIn returns how long a node is still too young to vote.
func (g *Guard) VotesIn(node int, r Request, now clock.Instant) time.Duration {
	if n := g.Identity(node); !g.Off && n.Runs > 0 {
		return max(0, g.pause(node, n, r, now))
	}
	return 0
}

// Opens returns when the last node of a common start gets, or got, its vote. Nodes that need longer
// than the Grace once they take commands are left out. While it is not clear whether a start was common, Opens assumes so.
// It also allows for settlesIn, and for the proof that a failover has lost nothing. Otherwise the result is long ago.
func (g *Guard) Opens(r Request, now clock.Instant) (opens clock.Instant) {
	nodes := *g.nodes.Load()
	for i := range nodes {
		n := &nodes[i]
		opens = clock.Later(opens, g.proofDue(i, r))
		switch left := g.pause(i, n, r, now); {
		case g.Off || n.Runs == 0:
		case g.Brief && !n.loading, left == g.settlesIn(n, r, now):
			opens = clock.Later(opens, now.Add(left))
		case !g.mayExcept(n):
		case n.Together && left <= Grace+max(0, n.ready.Ago(now)):
			opens = clock.Later(opens, now.Add(left))
		case g.StartedAlone(i):
		case n.Runs == 1: // the other nodes may be about to start
			opens = clock.Later(opens, now.Add(min(left, Grace-now.Ago(n.Started))))
		default: // … or about to be connected again
			opens = clock.Later(opens, now.Add(min(left, Grace-now.Ago(n.met))))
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

// StartedSince reports whether the node may have started, and lost its keys, after then.
func (g *Guard) StartedSince(node int, then clock.Instant) bool {
	n := g.Identity(node)
	return !g.Off && n.Runs > 0 && n.Started.Since(then) > 0
}

// StartedTogether reports whether all nodes have been met, and vote early for their common start.
func (g *Guard) StartedTogether() bool {
	return !slices.ContainsFunc(*g.nodes.Load(), func(n Identity) bool { return !n.Together || !g.mayExcept(&n) })
}
