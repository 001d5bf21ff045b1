package nodeset

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/chance"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/transport"
	"github.com/redlock-go/redlock/internal/wire"
)

type Config struct {
	Quorum  int
	Timeout time.Duration // the node timeout
	Patient bool          // a round may take the whole TTL of its lock, instead of a part of it

	// UrgentTimeout is at most Timeout, and replaces Timeout in the waits that delay a holder's news of a lost lock.
	UrgentTimeout time.Duration

	LoneCalls int32 // see node.Options; only a single node ever lends its connection

	Guard   guard.Settings
	Scripts wire.Scripts
	Prefix  string               // the prefix of all keys
	Channel string               // the channel on which releases wake the waiters of this process
	Now     func() clock.Instant // reads a clock that keeps running while the machine is suspended
	Chance  chance.Source
	HooksOf func(n *Node) Hooks // is called once for each node, before n has anything but its name
}

// Hooks report what happens to one node. Each is called on the goroutine of the event, without a mutex held. Only Paid
// and Sent may be nil.
type Hooks struct {
	transport.Hooks // the Set overwrites the hooks Met, Introduced and Flushed with its own functions

	Started func(run int32) // the node has reported its first run_id, or a new run_id; run counts its runs
	Emptied func()          // the node may have been flushed; must not block

	MayEvict func() // a server of the node has a policy that evicts keys; called once, and must not block
}

// Set is the nodes of one Locker. Its exported fields are never reassigned.
type Set struct {
	Quorum int
	Guard  *guard.Guard  // knows which votes must not count
	Pulse  *pulse.Pulse  // the clock for timeouts; it stands still while this process is stopped or busy
	Chance chance.Source // for jitter

	// Workers is the group that Stop waits for. The owner of the Set starts each node's Run in it.
	Workers errgroup.Group

	cfg   Config
	nodes []*Node

	ctx    context.Context // Shutdown cancels ctx while it holds mu
	cancel context.CancelFunc

	connecting atomic.Int32                  // the number of nodes whose first connection is under way
	contacted  atomic.Pointer[chan struct{}] // closed and replaced whenever a first connection succeeds or fails

	mu    sync.Mutex
	calls int           // the number of calls between Enter and Leave
	idle  chan struct{} // closed when no calls are left after Shutdown
}

// New makes a Set. It does not connect, and calls no hook, before its workers are started.
func New(cfg Config, endpoints []transport.Endpoint) *Set {
	names := make([]string, len(endpoints))
	for i, e := range endpoints {
		names[i] = e.Name
	}
	s := &Set{
		Quorum: cfg.Quorum, Guard: guard.New(cfg.Guard, names, cfg.Now()), Pulse: pulse.New(cfg.Now),
		Chance: cfg.Chance, cfg: cfg, idle: make(chan struct{}),
	}
	s.Pulse.Yield = func() { cfg.Chance.Yield(chance.NoNode) }
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.connecting.Store(int32(len(endpoints)))
	s.contacted.Store(new(make(chan struct{})))
	for i, e := range endpoints {
		s.nodes = append(s.nodes, newNode(s, i, e))
	}
	return s
}

func (s *Set) Len() int { return len(s.nodes) }

func (s *Set) Node(i int) *Node { return s.nodes[i] }

// All returns the nodes in the order of their endpoints. The caller must not change the slice.
func (s *Set) All() []*Node { return s.nodes }

// Now reads the clock by which validity is measured.
func (s *Set) Now() clock.Instant { return s.cfg.Now() }
