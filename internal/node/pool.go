package node

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/wire"
)

const (
	askPeriod   = 5 * time.Second // an idle node is asked something this often
	maxStuck    = 8               // with this many pipelines stuck in the client, no other one is tried …
	stuckFor    = 2 * time.Second // … and with fewer, none for this long
	maxPipeline = 1 << 12         // commands, about
	maxStale    = 8               // connections in a row that may break before the node counts as down
)

// Client is all a node needs of a client given to it.
type Client interface{ Pipeline() redis.Pipeliner }

// Over makes a node over a client that hides its connections. Any batch may use a new connection,
// and the server may have restarted before. So INFO follows each batch with a lock call, unless the
// node is Trusted.
func Over(o Options, client Client) *Node {
	n := newNode(o)
	n.carrier = &pool{node: n, client: client, greets: true, spreads: true}
	return n
}

// pool carries calls in pipelines of the client. It waits for one pipeline at a time, so calls
// about one key do not overtake each other. After a node timeout without an answer, the node gives
// up the pipeline. The client may sit on it for longer, and it may then arrive after later ones.
type pool struct {
	node   *Node
	client Client
	inside atomic.Int32           // pipelines still in the client
	group  sync.WaitGroup         // of their goroutines
	flight atomic.Pointer[flight] // the pipeline under way; written by the worker

	spreads bool          // the client may spread a pipeline over several connections, as to a cluster
	greets  bool          // the next pipeline tests the server, and loads the scripts
	told    bool          // Met has accepted the last reply to INFO
	askedAt time.Duration // when INFO was last sent
	breaks  int           // connections that broke since the last answer
	lastAt  time.Duration // when the last pipeline left
	gaveUp  time.Duration // when the last one was given up; long ago if a later one was answered
}

func (p *pool) inClient() bool   { return p.inside.Load() > 0 }
func (p *pool) connected() bool  { return p.node.contact.Load() != 0 }
func (p *pool) pending() bool    { return p.flight.Load() != nil }
func (p *pool) connecting() bool { return p.pending() }

func (p *pool) oldest() time.Duration {
	if f := p.flight.Load(); f != nil {
		return time.Duration(f.asked.Load())
	}
	return never
}

func (p *pool) turn(now time.Duration) {
	n := p.node
	if f := p.flight.Load(); f != nil {
		landed := f.landed.Load()
		if !landed && !f.isOvertaken() && now < p.limitOf(f) {
			if now >= p.scoutAt(f) {
				p.scout(f, now)
			}
			return
		}
		p.flight.Store(nil)
		n.Pulse.letGo()
		switch {
		case landed:
			p.land(f, now)
		case f.isOvertaken():
			p.gaveUp = -stuckFor
			p.lose(f, nil, true, errSilent, now)
		default:
			p.gaveUp = now
			p.lose(f, f.commands, false, fmt.Errorf("no answer within %v", n.Timeout), now)
		}
	}
	p.greets = n.forgot.Swap(false) || p.greets
	switch {
	case now < p.stuckUntil():
	case !n.ready() && (now < n.nextProbe(p.lastAt) || !n.mayConnect()):
	case !n.ready() || p.greets:
		// Beyond maxStale no idle connection is left to use up, and the server itself is down.
		knocks := p.breaks > 0 && p.breaks <= maxStale && p.inside.Load() < maxStuck
		p.fly(now, &flight{greets: true, asks: true, knocks: knocks})
	case !p.send(now) && now >= p.askAt():
		p.fly(now, &flight{asks: true})
	}
}

// askAt returns when to send INFO alone. Other answers do not put it off: they may come from a
// server that has restarted.
func (p *pool) askAt() time.Duration {
	if p.node.Trusted && !p.node.watched.Load() {
		return p.lastAt + askPeriod
	}
	return p.node.askAt(p.told, p.askedAt, p.askedAt, askPeriod)
}

// limitOf returns when to give up a pipeline. The first contact has more time, because it takes
// several round trips.
func (p *pool) limitOf(f *flight) time.Duration {
	if !p.connected() {
		return f.sent + contactTimeouts*p.node.Timeout
	}
	return time.Duration(f.asked.Load()) + p.node.Timeout
}

// stuckUntil returns when to send the next pipeline if the client still sits on an old one. The
// worker wakes up when the old one comes back.
func (p *pool) stuckUntil() time.Duration {
	switch stuck := p.inside.Load(); {
	case stuck == 0:
		return 0
	case !p.greets: // a later pipeline was answered
		return 0
	case p.node.watched.Load() && int(stuck) < maxTries:
		return min(p.lastAt+watchedProbe, p.gaveUp+stuckFor)
	case stuck >= maxStuck:
		return never
	}
	return p.gaveUp + stuckFor
}

func (p *pool) next(now time.Duration, queued bool) time.Duration {
	n := p.node
	f := p.flight.Load()
	switch {
	case f != nil && (f.landed.Load() || f.isOvertaken()):
		return now
	case f != nil:
		return min(p.limitOf(f), p.scoutAt(f))
	case now < p.stuckUntil():
		return p.stuckUntil()
	case n.fault != nil || !p.connected():
		return n.nextProbe(p.lastAt)
	case queued:
		return now
	}
	return min(p.askAt(), n.nextDebt(now))
}

// send starts a pipeline with the queued calls and due debts, if there are any.
func (p *pool) send(now time.Duration) bool {
	n := p.node
	f := &flight{asks: now >= p.askAt()}
	for len(f.commands) < maxPipeline && n.collect(now) {
		n.plan.make(n.batch)
		f.commands = append(f.commands, p.commands()...)
		n.plan.clear()
		clear(n.batch)
	}
	for _, c := range f.commands {
		f.asks = f.asks || c.calls[0].Class != Question && !n.Trusted
	}
	if len(f.commands) == 0 {
		return false
	}
	p.fly(now, f)
	return true
}

// land hands out the answers of a finished pipeline.
func (p *pool) land(f *flight, now time.Duration) {
	n := p.node
	if why := f.why(); why != nil {
		p.lose(f, f.commands, true, why, now)
		return
	}
	known := n.Trusted
	if f.asks {
		known = f.identify(p)
		p.told = known
	}
	if f.greets {
		p.greets = false
		n.callScripts(f.scripting)
		n.introduce()
		n.mend(now)
	}
	var broken []*command
	var cause error
	for _, c := range f.commands {
		reply, err := replyOf(c.Cmd, f.err)
		if err != nil && !wire.IsReply(err) {
			broken, cause = append(broken, c), err
			continue
		}
		p.hear(c, reply, err, known)
	}
	if cause != nil {
		p.lose(f, broken, true, cause, now)
		return
	}
	p.breaks, p.gaveUp = 0, -stuckFor
	n.measured(f.calls(), f.took)
}

// hear gives the reply of a command to its calls.
func (p *pool) hear(c *command, reply any, err error, known bool) {
	v, ok := wire.Of(reply)
	switch {
	case err != nil:
		v = wire.Value{Kind: wire.Failure, Text: err.Error()}
	case !ok:
		v = wire.Value{Kind: wire.Failure, Text: fmt.Sprintf("unexpected reply of type %T", reply)}
	}
	if !p.node.repeat(c.calls, v) {
		p.node.deliver(c.calls, v, known)
	}
}

// lose handles commands without an answer. If their connection broke, they are sent once more after
// the next greeting, because another connection may work.
func (p *pool) lose(f *flight, commands []*command, broke bool, why error, now time.Duration) {
	n := p.node
	n.ended.Add(1)
	why = wire.Explain(why)
	if calls := f.calls(); calls > 0 && n.Hooks.Sent != nil {
		n.Hooks.Sent(calls, now-f.sent, why)
	}
	err := why
	if broke {
		err = fmt.Errorf("%w: %w", ErrBroken, why)
	}
	for _, c := range commands {
		for _, call := range c.calls {
			call.fail(err)
		}
	}
	p.greets = true
	p.breaks++
	_, unfit := errors.AsType[*wire.Unfit](why)
	if !broke || unfit || p.breaks >= maxStale || !n.ready() {
		n.breakWith(why, now)
	}
}

// close gives up the pipeline under way, and waits until the client has come back.
func (p *pool) close(err error) {
	if f := p.flight.Swap(nil); f != nil {
		p.node.Pulse.letGo()
		for _, c := range f.commands {
			for _, call := range c.calls {
				call.fail(err)
			}
		}
	}
	p.group.Wait()
}
