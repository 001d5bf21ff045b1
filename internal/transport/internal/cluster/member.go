package cluster

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// keepTime is for how long a member that is no primary, or a spare, stays connected after its last use. A former primary
// must last for proofLimit.
const keepTime = 10 * time.Second

// member is the server at one address: a primary, or for a while a seed, a replica, a former primary or the target of an ASK. It is
// the [node.Router] of its node.
type member struct {
	cluster  *Cluster
	addr     string
	settings *redis.Options
	node     *node.Node
	trust    trust
	lane     *lane // for inquiries through the application's client

	key       atomic.Pointer[string] // see OwnKey
	isOwner   atomic.Bool            // the topology gives it slots
	isSuspect atomic.Bool            // since the latest glance, it has fallen silent or has said that the Cluster is down
	usedAt    atomic.Pointer[clock.Instant]

	// spare asks the server if node gets no answer. That may be due to a lost packet, or to a write that waits because the server
	// pauses writes. Such a primary has kept its keys, so it must not count as down. Only Run sets spare, and it may be nil.
	spare atomic.Pointer[node.Node]

	subscriber struct {
		sync.Mutex
		client *redis.Client // nil until a listener needs it
	}

	// These belong to Run.
	spareUsedAt clock.Instant
	redialedAt  clock.Instant
	namedAt     clock.Instant // a map that was asked for then has named it as a primary
	soughtAt    clock.Instant // when the failover was seen whose proof it was last asked for
	loading     sighting
}

// memberAt returns the member for an address, which it starts if there is none. Only Run calls it.
func (c *Cluster) memberAt(addr string) *member {
	m := c.members[addr]
	if m == nil {
		m = c.newMember(addr)
		c.mu.Lock()
		c.members[addr] = m
		c.mu.Unlock()
	}
	m.use()
	return m
}

var errNoAddress = errors.New(`the Cluster has lost its address: look for "noaddr" in CLUSTER NODES, and give its slots to a primary`)

func (c *Cluster) newMember(addr string) *member {
	m := &member{cluster: c, addr: addr, settings: c.Settings(addr), lane: newLane()}
	m.key.Store(new(""))
	if addr == wire.NoAddress {
		m.settings.Dialer = func(context.Context, string, string) (net.Conn, error) { return nil, errNoAddress }
	}
	o := c.quietOptions()
	o.Router, o.Hooks.Paid, o.Hooks.Sent = m, c.Hooks.Paid, c.Hooks.Sent
	o.Hooks.Changed = func(error, time.Duration) { c.wake() }
	o.Hooks.Down = c.wake
	o.Hooks.Log = m.log
	o.Hooks.Flushed = func(isCertain bool) {
		if reported, _ := m.known(); !reported.isReplica {
			c.Hooks.Flushed(isCertain)
		}
	}
	o.Explain = func(err error) error { return m.blame(c.Explain(err)) }
	m.node = node.Open(o, m.settings)
	return m
}

// quietOptions returns the options for a node whose events concern nobody.
func (c *Cluster) quietOptions() node.Options {
	o, ignore := c.Options, func(error, time.Duration) {}
	o.Memory = nil
	o.Hooks = node.Hooks{
		Met:     func(wire.Identity, clock.Instant) (bool, error) { return true, nil },
		Changed: ignore, Log: ignore, Introduced: func() {}, Down: func() {}, Moved: func(string) {},
	}
	return o
}

// start runs a node, unless it is running.
func (c *Cluster) start(n *node.Node) {
	if !slices.Contains(c.nodes, n) {
		c.nodes = append(c.nodes, n)
		go func() { _ = n.Run() }() // [Cluster.end] waits for it
	}
}

func (m *member) use() { m.usedAt.Store(new(m.cluster.Clock())) }

// useSpare returns the spare, which it starts if there is none.
func (m *member) useSpare() *node.Node {
	c := m.cluster
	if m.spare.Load() == nil {
		o := c.quietOptions()
		o.Trusted, o.OnlyAsks = true, true
		m.spare.Store(node.Open(o, m.settings))
		c.start(m.spare.Load())
	}
	m.spareUsedAt = c.Clock()
	return m.spare.Load()
}

func (m *member) stopSpare() {
	if spare := m.spare.Swap(nil); spare != nil {
		spare.Stop()
	}
}

func (m *member) stop() {
	m.node.Stop()
	m.stopSpare()
	m.subscriber.Lock()
	defer m.subscriber.Unlock()
	if client := m.subscriber.client; client != nil {
		m.cluster.group.Go(func() { _ = client.Close() }) // it may wait for a dial
	}
}

// tidy passes on what waits for a server in vain, and stops the nodes that are no longer needed. It returns when to call it again.
func (c *Cluster) tidy() (wait time.Duration) {
	c.rerouteCalls()
	now, wait := c.Clock(), never
	for addr, m := range c.members {
		if now.Since(m.spareUsedAt) >= keepTime {
			m.stopSpare()
		}
		if m.spare.Load() != nil || !m.isOwner.Load() { // a payment that fails at a former primary is owed there again
			wait = troublePause
		}
		if !m.isOwner.Load() && now.Since(*m.usedAt.Load()) >= keepTime {
			c.mu.Lock()
			delete(c.members, addr)
			c.mu.Unlock()
			m.stop()
		}
	}
	c.nodes = slices.DeleteFunc(c.nodes, func(n *node.Node) bool {
		select {
		case <-n.Exited():
			return true
		default:
			return false
		}
	})
	return wait
}

// ask sends commands outside any lock, and waits for their replies.
func (m *member) ask(ctx context.Context, commands ...[]any) ([]wire.Value, error) {
	type result struct {
		replies []wire.Value
		err     error
	}
	n, results := m.node, make(chan result, 1)
	if spare := m.spare.Load(); spare != nil && (n.Fault() != nil || !n.Introduced()) {
		n = spare
	}
	n.AskAll(commands, func(replies []wire.Value, _ clock.Instant, err error) { results <- result{replies, err} })
	select {
	case r := <-results:
		return r.replies, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// blame names the member in an error, if it is a primary.
func (m *member) blame(err error) error {
	if _, isNamed := errors.AsType[*wire.ShardError](err); err == nil || isNamed || !m.isOwner.Load() {
		return err
	}
	return &wire.ShardError{Addr: m.addr, Err: err}
}

func (m *member) log(err error, down time.Duration) {
	if t := m.cluster.topology.Load(); m.isOwner.Load() && t != nil && len(t.primaries) > 1 {
		if named, ok := errors.AsType[*wire.ShardError](err); ok {
			err = named.Err
		}
		m.cluster.LogPrimary(m.addr, err, down)
	}
}

// OwnKey returns a key in one of the server's slots, so that a greeting waits while the server pauses its writes, and
// the node stays down. It returns "" before a map has named the server.
func (m *member) OwnKey() string { return *m.key.Load() }

// Naming returns how keys are named on all members.
func (m *member) Naming() wire.Naming { return m.cluster.naming() }

// Dials notes that the server may be gone.
func (m *member) Dials() {
	if m.node.Introduced() {
		m.suspect()
	}
}

func (m *member) suspect() {
	if !m.isSuspect.Swap(true) {
		m.cluster.wake()
	}
}

var errNoPrimary = errors.New("no primary of the Cluster is known")

// Subscriber returns a client for a subscription to a channel. Any server hears all that is published in the Cluster, so the
// channel only spreads the subscriptions.
func (c *Cluster) Subscriber(channel string) (*redis.Client, error) {
	t := c.topology.Load()
	if t == nil {
		return nil, errNoPrimary
	}
	m := t.working(wire.Slot(channel))
	m.subscriber.Lock()
	defer m.subscriber.Unlock()
	if m.node.Stopping() {
		return nil, c.Closed
	}
	if m.subscriber.client == nil {
		m.subscriber.client = handshake.NewSubscriber(m.settings)
	}
	return m.subscriber.client, nil
}
