package cluster

import (
	"cmp"
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/transport/node"
)

const (
	urgentPause  = 5 * time.Millisecond   // between two discoveries while a call waits, or a member has met an unknown run
	troublePause = 250 * time.Millisecond // between two discoveries or glances while a primary is in trouble
	codePause    = time.Second            // between two discoveries for the Cluster's code

	// refreshPause is how often a healthy Cluster is discovered again. Slots move between shards unannounced, and a move is dated
	// when a discovery sees it. If only the next failover revealed an old move, the move would look new and pause the slot.
	refreshPause = 30 * time.Second

	never = time.Duration(math.MaxInt64)
)

// Config says how to reach a Cluster.
type Config struct {
	node.Options                                  // Dates, Memory and Explain must be set
	Seeds        []string                         // servers that are asked while no primary is known
	Settings     func(addr string) *redis.Options // for connections to one server, tuned for locks and with a Dialer
	Client       *Client                          // the application's, or nil

	// LogPrimary is Hooks.Log for one of several primaries.
	LogPrimary func(addr string, err error, down time.Duration)
}

// Cluster routes calls to the primaries of a Redis Cluster, and poses as one server. It is safe for concurrent use.
type Cluster struct {
	Config
	names      names
	promotions promotions
	refusals   refusals

	topology atomic.Pointer[topology] // from the latest discovery that has succeeded, or nil
	routes   atomic.Pointer[topology] // the same, but nil while calls are held back
	failure  atomic.Pointer[failure]  // of the latest discovery, or nil
	unfit    atomic.Pointer[error]    // from the latest call of Hooks.Met
	isKnown  atomic.Bool              // Hooks.Met has accepted the latest identity

	isIntroduced    atomic.Bool
	takesOneSection atomic.Bool // a primary has refused an INFO with two sections
	hasNews         atomic.Bool // there is something to tell Hooks.Met
	wantsCode       atomic.Bool // see RefreshRole

	isWatched, isWatching atomic.Bool // what Watch was told, and what the members were
	watchTimer            *time.Timer // calls watchOwners

	limbo *node.Node // never runs, and keeps the debts that cannot be routed yet

	ctx     context.Context // ends at Stop
	stop    context.CancelFunc
	group   sync.WaitGroup // the goroutines that end with ctx
	wakeups chan struct{}  // 1 place
	exited  chan struct{}

	mu       sync.Mutex
	members  map[string]*member // by address; only Run changes it, so Run reads it without mu
	waiting  []*node.Call       // for a discovery, in their order
	readings []chan struct{}    // one for each call of AskFirst, closed at its answer

	// These belong to Run.
	nodes               []*node.Node // all that may still be running
	discovered, glanced clock.Instant
	failures            int // discoveries in a row
	reported            node.Reports
	wasDown             bool
}

type failure struct {
	err       error
	since, at clock.Instant // of the first failure in a row, and of the latest
}

// New makes a Cluster. It does nothing before Run.
func New(cfg Config) *Cluster {
	cfg.Names = cmp.Or(cfg.Names, new(pipeline.Names))
	c := &Cluster{
		Config: cfg, members: make(map[string]*member), limbo: node.Open(cfg.Options, nil),
		wakeups: make(chan struct{}, 1), exited: make(chan struct{}),
	}
	c.names.firstLane = newLane()
	c.watchTimer = time.AfterFunc(never, c.watchOwners)
	c.ctx, c.stop = context.WithCancel(context.Background())
	c.promotions.dates, c.promotions.dating = make(map[string]handshake.Promotion), make(map[string]chan struct{})
	if cfg.Client == nil {
		c.names.affixes.Store(&affixes{isFixed: true})
	}
	return c
}

// Run finds the primaries, and follows them until Stop. It returns nil.
func (c *Cluster) Run() error {
	defer close(c.exited)
	defer c.end()
	c.Client.warmUp(c.ctx)
	c.discover()
	timer := time.NewTimer(never)
	defer timer.Stop()
	for !c.Stopping() {
		c.tell()
		wait := min(c.tidy(), c.report())
		untilDiscovery, untilGlance := c.untilDiscovery(), c.untilGlance()
		switch {
		case untilDiscovery <= 0:
			c.discover()
		case untilGlance <= 0:
			c.glance()
		default:
			timer.Reset(min(wait, untilDiscovery, untilGlance))
			select {
			case <-timer.C:
			case <-c.wakeups:
			}
		}
	}
	return nil
}

// wake makes Run take another turn. It never blocks.
func (c *Cluster) wake() {
	select {
	case c.wakeups <- struct{}{}:
	default:
	}
}

func (c *Cluster) untilDiscovery() time.Duration {
	pause := refreshPause
	switch t := c.topology.Load(); {
	case c.isAwaited():
		pause = urgentPause
	case t == nil:
		pause = max(troublePause, c.RetryDelay(c.failures))
	case c.failure.Load() != nil, t.has((*primary).mayBeBack):
		pause = troublePause
	case c.wantsCode.Load():
		pause = codePause
	}
	return pause - c.Clock().Since(c.discovered)
}

// isAwaited reports whether calls or votes wait for a discovery, or a member has met a server that none has judged.
func (c *Cluster) isAwaited() bool {
	for _, m := range c.members {
		if m.needsDiscovery() {
			return true
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.waiting) > 0
}

func (c *Cluster) untilGlance() time.Duration {
	if t := c.topology.Load(); t == nil || !t.has((*primary).mayBeReplaced) {
		return never
	}
	return troublePause - c.Clock().Since(c.glanced)
}

// RefreshRole makes the Cluster ask its primaries for their codes, as soon as the latest answers are a second old. If the date of
// a promotion is provisional, it then tries the record again.
func (c *Cluster) RefreshRole() {
	c.promotions.isDue.Store(true)
	c.wantsCode.Store(true)
	c.wake()
}

// Watch says whether a restart of any primary must be noticed at once. All are watched, because a held key may have moved. But
// the probe ahead of an acquire has just seen its primary, so the others need not be asked for a lock that is held only briefly.
func (c *Cluster) Watch(on bool) {
	c.isWatched.Store(on)
	if on {
		c.watchTimer.Reset(node.CountsPeriod)
	} else if c.watchTimer.Stop(); c.isWatching.Load() {
		c.watchOwners()
	}
}

// watchOwners passes the state of Watch to the members.
func (c *Cluster) watchOwners() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isWatching.Store(true) // first, so that a concurrent Watch(false) is not lost
	on := c.isWatched.Load()
	for _, m := range c.members {
		m.node.Watch(on && m.isOwner.Load())
	}
	c.isWatching.Store(on)
}

// Stop refuses new calls, and allows the members two node timeouts to finish queued calls and debts. It does not wait.
func (c *Cluster) Stop() {
	c.stop()
	c.wake()
}

// Stopping reports whether Stop has been called.
func (c *Cluster) Stopping() bool { return c.ctx.Err() != nil }

// Exited returns a channel that is closed when Run ends.
func (c *Cluster) Exited() <-chan struct{} { return c.exited }

// end stops the members, and waits for all goroutines.
func (c *Cluster) end() {
	c.watchTimer.Stop()
	c.sendAtStop()
	c.rerouteCalls()
	for _, m := range c.members {
		m.releaseVotes(c.Clock(), c.Closed)
		m.stop()
	}
	c.introduce()
	for exited := 0; exited < len(c.nodes); c.sendAtStop() {
		select {
		case <-c.nodes[exited].Exited():
			exited++
		case <-c.wakeups:
		}
	}
	c.group.Wait()
	c.names.asking.Wait()
}

func (c *Cluster) introduce() {
	if !c.isIntroduced.Swap(true) {
		c.Hooks.Introduced()
	}
}

// Introduced reports whether the first discovery is over, successful or not.
func (c *Cluster) Introduced() bool { return c.isIntroduced.Load() }

// IsCluster returns true.
func (*Cluster) IsCluster() bool { return true }

// IsReplica returns false, because only primaries get calls.
func (*Cluster) IsReplica() bool { return false }

// Opaque returns false, because each member sees its connections end.
func (*Cluster) Opaque() bool { return false }

// Ended returns 0. A connection that ends voids only its own votes, by [node.Answer.Via].
func (*Cluster) Ended() uint32 { return 0 }

// InClient reports whether a question to the application's client has not come back.
func (c *Cluster) InClient() bool { return c.names.open.Load() > 0 }

// LatestRunID returns the run of the server that the Cluster poses as, or "".
func (c *Cluster) LatestRunID() string {
	if t := c.topology.Load(); t != nil {
		return t.run
	}
	return ""
}
