package node

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/wire"
)

// A member is a node for one server of a Cluster. It connects, sends and times out like any other, but its Router decides who the
// server is, and whether its replies count.

// Router is the Cluster, as one of its members sees it. The member calls it on its own goroutines, and it must not block.
type Router interface {
	OwnKey() string      // a key that the server would serve, for a greeting
	Naming() wire.Naming // how keys are named on the server
	Dials()              // the member has begun to dial, so its server may be in trouble

	// Greeted gets who the server is, after all answers of the former connection and before any of the new one.
	Greeted(id wire.Identity, sentAt clock.Instant)

	// Probe returns the commands that ask the server who it is, and the function for their replies.
	Probe(depth Depth) (commands [][]any, onReply func(replies []wire.Value, sentAt clock.Instant))

	// Admits reports whether the server may get calls. If not, they stay in the queue until [Node.Wake] or [Node.Evict].
	Admits() bool

	// One of these gets the reply to each call in place of the call's Owner. After a redirection, cmd has not run.
	Answer(c *Call, a Answer)
	Redirect(c *Call, cmd wire.Command, reply wire.Value)
}

// Depth is how much a probe asks.
type Depth uint8

// These are the depths.
const (
	RunAndRole Depth = iota // a failover leaves sockets open, so the run alone would not do
	WithMemory
	WithCounts // it precedes acquires, and is repeated if they go on for [CountsPeriod]
)

// CountsPeriod is for how long a probe covers a member's acquires.
const CountsPeriod = watchedProbe

// Link is the connection of a member that has brought a reply.
type Link struct {
	ended *atomic.Uint32
	was   uint32
}

// HasEnded reports whether the connection has ended or stalled since the command was sent. It is false for the zero Link.
func (l Link) HasEnded() bool { return l.ended != nil && l.ended.Load() != l.was }

var asking = []any{"asking"}

// routerOf returns the Router that gets the reply to r, or nil.
func (n *Node) routerOf(r *request) Router {
	if r.own || r.call.isLocal {
		return nil
	}
	return n.Router
}

// vetsServer reports whether the node itself finds out if its server may have lost keys.
func (n *Node) vetsServer() bool { return !n.Trusted && n.Router == nil }

func (n *Node) naming() wire.Naming {
	if n.Router == nil {
		return wire.Naming{}
	}
	return n.Router.Naming()
}

// holdsBack reports whether the worker may send only the calls that [Call.mayPass]. After Stop, no discovery will admit the
// server, and only releases and holds are left.
func (w *worker) holdsBack() bool { return w.Router != nil && !w.Router.Admits() && !w.stopped() }

// mayPass reports whether a call may go to a server that is not admitted. The target of an ASK may be a new primary, which
// no discovery finds while it has no slot, although held keys have moved there.
func (c *Call) mayPass() bool { return c.isLocal || c.Asks && c.Class != Acquire }

// needsCounts reports whether a member must probe its server ahead of these calls.
func (c *conn) needsCounts(calls []*Call, now pulse.Moment) bool {
	if c.node.Router == nil || c.node.Trusted || c.askedCounts != (clock.Instant{}) && now.Clock.Since(c.askedCounts) < CountsPeriod {
		return false
	}
	return len(calls) == maxChunk || slices.ContainsFunc(calls, (*Call).isAcquire) // a full chunk may not be the last
}

// probeMember is the part of [conn.askInfo] for a member.
func (c *conn) probeMember(calls []*Call, now pulse.Moment) {
	depth := RunAndRole
	switch {
	case c.needsCounts(calls, now):
		depth, c.askedCounts, c.askedRole = WithCounts, now.Clock, now.Clock
	case c.untilRole(now) <= 0:
		depth, c.askedRole = WithMemory, now.Clock
	}
	commands, onReply := c.node.Router.Probe(depth)
	collect := gather(len(commands), func(replies []wire.Value, err error) {
		if err == nil {
			onReply(replies, now.Clock)
			c.probeWrites()
		}
		c.endInfo(now.Clock)
	})
	for i, args := range commands {
		c.out.addOwn(args, collect(i))
	}
}

// gather returns the functions for the answers to n commands, of which the last to be called calls done.
func gather(n int, done func(replies []wire.Value, err error)) func(i int) func(Answer) {
	replies, errs := make([]wire.Value, n), make([]error, n)
	var answered atomic.Int32
	return func(i int) func(Answer) {
		return func(a Answer) {
			replies[i], errs[i] = a.Reply.Clone(), a.Err
			if int(answered.Add(1)) == n {
				done(replies, cmp.Or(errs...))
			}
		}
	}
}

// AskAll sends commands in one batch, ahead of all queued calls and with their keys as they are. The server need not be admitted.
// onReply is called once, perhaps before AskAll returns, with the replies and when the commands were sent, or with an error.
func (n *Node) AskAll(commands [][]any, onReply func(replies []wire.Value, sent clock.Instant, err error)) {
	now := n.Clock()
	sent := now
	collect := gather(len(commands), func(replies []wire.Value, err error) { onReply(replies, sent, err) })
	calls := make([]*Call, len(commands))
	for i, args := range commands {
		q := newQuestion(args, collect(i))
		q.isFirst, q.isLocal, q.at = true, true, n.Pulse.Touch(now)
		q.onTake = func() { sent = n.Clock() }
		calls[i] = &q.Call
	}
	n.mu.Lock()
	err := n.whyClosed(now)
	if err == nil {
		n.queue.urgent.insert(calls...)
	}
	n.mu.Unlock()
	if err != nil {
		onReply(nil, now, err)
	}
	n.rouse()
}

// Wake makes a member look at its queue again, because its Router may now admit the server.
func (n *Node) Wake() { n.rouse() }

// Evict takes the calls from a member that wait for its server to be admitted, in their order.
func (n *Node) Evict() []*Call {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.queue.takeIf(nil, n.queue.len(), func(c *Call) bool { return !c.mayPass() })
}

// TakeDebts takes a member's debts, so that another can pay them. Those that are on their way return to this member if they fail.
func (n *Node) TakeDebts() (debts []Debt) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range [...]*ledger{&n.ledger, &n.holds} {
		debts = slices.Concat(debts, l.owed, l.repeats, l.refused)
		l.owed, l.repeats, l.refused = nil, nil, nil
	}
	return debts
}

var errReplaced = errors.New("another server has taken its place")

// Redial makes a member give up its connection, so that the open calls fail with [ErrBroken], and dial at once.
func (n *Node) Redial() {
	n.redials.Store(true)
	n.rouse()
}

func (w *worker) leaveServer(now pulse.Moment) {
	w.redials.Store(false)
	w.dialAt = now.Clock
	if w.conn != nil {
		w.conn.fail(errReplaced)
	}
}
