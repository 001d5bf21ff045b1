package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// staleFailure is the age from which a failed discovery rejects no call. Run would have repeated it, had this process not been frozen.
const staleFailure = 2 * time.Second

// Submit queues a call at the primary of its key, or returns why it cannot.
func (c *Cluster) Submit(call *node.Call, now clock.Instant) error {
	if c.needsName(call) {
		return c.submitWithName(call)
	}
	return c.submit(call, now)
}

// submit is Submit for a call whose key has a known name.
func (c *Cluster) submit(call *node.Call, now clock.Instant) error {
	m, err := c.route(call)
	if m == nil {
		return err
	}
	return m.submit(call, now)
}

// Carry is Submit for a small call of a caller that then waits.
func (c *Cluster) Carry(ctx context.Context, call *node.Call, now clock.Instant) error {
	if c.needsName(call) {
		return c.submitWithName(call)
	}
	m, err := c.route(call)
	switch {
	case m == nil:
		return err
	case !m.Admits():
		return m.submit(call, now)
	}
	defer m.checkAdmitted()
	return m.node.Carry(ctx, call, now)
}

// route returns the member for a call. If it returns none and no error, the call waits for a discovery.
func (c *Cluster) route(call *node.Call) (*member, error) {
	for !c.Stopping() {
		t := c.routes.Load()
		if t != nil {
			key := call.FirstKey()
			if m := c.ownerOf(t, key); !c.Client.hasLeft(t, m, key) {
				return m, nil
			}
		}
		if f := c.failure.Load(); f != nil && c.topology.Load() == nil && c.Clock().Since(f.at) < staleFailure {
			return nil, f.err
		}
		if c.await(call, t) {
			return nil, nil
		}
	}
	return nil, c.Closed
}

// await makes a call wait for a discovery, unless the routes are no longer t, or the Cluster is stopping.
func (c *Cluster) await(call *node.Call, t *topology) (waits bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.routes.Load() != t || c.Stopping() {
		return false
	}
	c.waiting = append(c.waiting, call)
	c.wake()
	return true
}

// ownerOf returns the member that owns a key's slot. For the key "", it returns any that works.
func (c *Cluster) ownerOf(t *topology, key string) *member {
	if key == "" {
		return t.working(0)
	}
	return t.memberOf(wire.Slot(c.naming().Name(key)))
}

func (m *member) submit(call *node.Call, now clock.Instant) error {
	if why := m.whyUnfit(); why != nil && !call.Asks {
		return why
	}
	defer m.checkAdmitted()
	return m.node.Submit(call, now)
}

// checkAdmitted follows a call or a debt for m. If m has lost its slots meanwhile, Run must pass that on.
func (m *member) checkAdmitted() {
	if !m.Admits() {
		m.cluster.wake()
	}
}

// dispatch sends a call that was accepted earlier to the owner of its slot, or rejects it.
func (c *Cluster) dispatch(t *topology, call *node.Call) {
	if call.IsDropped() {
		return
	}
	if err := c.ownerOf(t, call.FirstKey()).submit(call, c.Clock()); err != nil {
		call.Reject(err)
	}
}

// resume lets calls go on after a discovery, first those that have waited. The first covered of these have waited since before
// it began. err says why it has failed, if it has. t is then the former topology, which may be nil.
func (c *Cluster) resume(t *topology, covered int, err error) {
	var left []*node.Call
	for i := 0; ; i++ {
		c.mu.Lock()
		if i == len(c.waiting) {
			c.waiting = left
			c.routes.Store(t)
			c.mu.Unlock()
			return
		}
		call := c.waiting[i]
		c.mu.Unlock()
		if !c.resumeCall(t, call, i < covered, err) {
			left = append(left, call)
		}
	}
}

// resumeCall sends or rejects a call that has waited. It returns false if the call must wait for another discovery.
func (c *Cluster) resumeCall(t *topology, call *node.Call, isCovered bool, failure error) (isDone bool) {
	d, _ := call.Owner.(*detour)
	isRedirected := d != nil && d.from != nil
	hasLeft := t != nil && !isRedirected && c.Client.hasLeft(t, c.ownerOf(t, call.FirstKey()), call.FirstKey())
	needsSuccess := t == nil || isCovered && (hasLeft || isRedirected && call.Class == node.Acquire)
	switch {
	case call.IsDropped():
	case needsSuccess && failure != nil:
		call.Reject(failure)
	case isRedirected:
		return c.follow(t, d, isCovered)
	case hasLeft && !isCovered:
		return false
	default:
		c.dispatch(t, call)
	}
	return true
}

// rerouteCalls passes on the calls and debts of each member that is no primary, and rejects the calls for a primary that is unfit.
func (c *Cluster) rerouteCalls() {
	t := c.topology.Load()
	if t == nil {
		return
	}
	var debts []node.Debt
	if c.names.affixes.Load() != nil {
		debts = c.limbo.TakeDebts()
	}
	for _, m := range c.members {
		if !m.isOwner.Load() {
			debts = append(debts, m.node.TakeDebts()...)
		}
		if !m.isOwner.Load() || m.whyUnfit() != nil {
			for _, call := range m.node.Evict() {
				call.Asks = false // it goes to the owner now
				c.dispatch(t, call)
			}
		}
	}
	for _, d := range debts {
		c.Owe(d)
	}
}

// Owe resends a release or a hold to the primary of its key, until that confirms it or the key has expired.
func (c *Cluster) Owe(d node.Debt) { c.owe(d, (*node.Node).Owe) }

// OweAgain is Owe after a delay.
func (c *Cluster) OweAgain(d node.Debt) { c.owe(d, (*node.Node).OweAgain) }

func (c *Cluster) owe(d node.Debt, enter func(*node.Node, node.Debt)) {
	t := c.topology.Load()
	if t == nil || c.names.affixes.Load() == nil {
		enter(c.limbo, d)
		c.wake()
		return
	}
	m := c.ownerOf(t, d.FirstKey())
	enter(m.node, d)
	m.checkAdmitted()
}

// Ask queues a command outside any lock. One without a key goes to any primary that works.
func (c *Cluster) Ask(args []any, now clock.Instant, onReply func(reply wire.Value, err error)) error {
	return c.Submit(node.NewQuestion(c.Release, args, func(reply wire.Value, err error) {
		onReply(reply, c.Blame(wire.FirstKey(args), err))
	}), now)
}

// AskFirst is Ask for Hooks.Met. If the run has changed, no other call goes on before the answer.
func (c *Cluster) AskFirst(args []any, onReply func(reply wire.Value)) error {
	answered := make(chan struct{})
	c.mu.Lock()
	c.readings = append(c.readings, answered)
	c.mu.Unlock()
	m := c.ownerOf(c.topology.Load(), wire.FirstKey(args))
	m.node.AskAll([][]any{c.naming().Apply(args)}, func(replies []wire.Value, _ clock.Instant, err error) {
		if err != nil {
			replies = []wire.Value{{}}
		}
		onReply(replies[0])
		close(answered)
	})
	return nil
}

// Ping calls onReply once, with nil if a primary has answered. Each try may ask another primary.
func (c *Cluster) Ping(try int, onReply func(err error)) {
	args := node.KeyedPing(c.Prefix, try)
	call := node.NewPing(args, func(_ wire.Value, err error) { onReply(c.Blame(wire.FirstKey(args), err)) })
	if err := c.submit(call, c.Clock()); err != nil {
		call.Reject(err)
	}
}

// Blame names the primary of a key in err, if that is a timeout, a broken connection or a server's reply.
func (c *Cluster) Blame(key string, err error) error {
	isOfServer := errors.Is(err, wire.ErrNoAnswer) || errors.Is(err, wire.ErrTimedOut) || errors.Is(err, node.ErrBroken) || wire.IsReply(err)
	if errors.Is(err, wire.ErrNoAnswer) && c.InClient() {
		err = fmt.Errorf("%w, and acquires wait for the client, which they ask for their keys' names because it has hooks: "+
			"in bursts, use a URL or raise its PoolSize", err)
	}
	if t := c.topology.Load(); t != nil && isOfServer {
		return c.ownerOf(t, key).blame(err)
	}
	return err
}
