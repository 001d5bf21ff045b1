package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// maxRedirections ends a command that two servers pass back and forth.
const maxRedirections = 8

// detour is the call for a command that was already taken from its owner, because a server has redirected it, or because its keys'
// names had to be checked. One member has it at a time, and the original call is answered once.
type detour struct {
	node.Call
	cluster *Cluster
	origin  *node.Call
	cmd     wire.Command
	since   time.Duration    // when the original was submitted, by the pulse
	answers chan node.Answer // gets the answer in place of the original's owner; may be nil

	from         *member // has redirected it last; may be nil
	to           wire.Redirection
	redirections int
}

func (c *Cluster) newDetour(origin *node.Call, cmd wire.Command) *detour {
	d := &detour{cluster: c, origin: origin, cmd: cmd, since: cmp.Or(origin.SubmittedAt(), c.Pulse.Now())}
	d.Owner, d.Key, d.Class, d.Deletes, d.Restores = d, origin.Key, origin.Class, origin.Deletes, origin.Restores
	return d
}

// args returns the command as it would be sent alone.
func (d *detour) args() []any {
	switch {
	case d.cmd.Args != nil:
		return d.cmd.Args
	case d.cmd.Own():
		return d.cmd.Set.Args()
	}
	return wire.ReleaseArgs(d.cluster.Release, []wire.Release{d.cmd.Release})
}

// leadsBack reports whether a server has answered MOVED with its own address.
func (d *detour) leadsBack() bool { return !d.to.IsAsk && d.to.Addr == d.from.addr }

// Origin returns the call whose command this is.
func (d *detour) Origin() *node.Call { return d.origin }

// FirstKey returns the first key of the command.
func (d *detour) FirstKey() string { return wire.FirstKey(d.args()) }

var (
	errWithdrawn = errors.New("withdrawn before it could be sent again")
	errDelayed   = errors.New("the command has waited too long for its way through the Cluster")
)

// Take returns the command, unless the original was dropped, so that it cannot follow its own rollback. A command that would do
// harm if it arrived late is not sent after the node timeout either.
func (d *detour) Take(*node.Call) (cmd wire.Command, wanted bool) {
	switch c := d.cluster; {
	case d.origin.IsDropped():
		d.Reject(errWithdrawn)
	case d.cmd.Late == wire.Harmful && c.Pulse.Now()-d.since >= c.Timeout:
		d.Reject(node.Broken(errDelayed))
	default:
		return d.cmd, true
	}
	return cmd, false
}

// Answer passes the answer on.
func (d *detour) Answer(_ *node.Call, a node.Answer) {
	a.Redirected = d.from != nil
	if d.answers == nil {
		d.origin.Owner.Answer(d.origin, a)
		return
	}
	a.Reply = a.Reply.Clone()
	d.answers <- a
}

// Redirect takes a command that the member's server has not run, because its slot is elsewhere.
func (m *member) Redirect(call *node.Call, cmd wire.Command, reply wire.Value) {
	c := m.cluster
	d, isDetour := call.Owner.(*detour)
	if !isDetour {
		d = c.newDetour(call, cmd)
	}
	to, ok := wire.ReadRedirection(reply, m.addr)
	d.from, d.to, d.Asks = m, to, false
	d.redirections++
	switch {
	case !ok || d.redirections > maxRedirections:
		d.Reject(m.blame(d.whyUnserved(reply.Text)))
		return
	case to.IsAsk && d.Class == node.Acquire && !m.Admits(): // a server that has restarted lacks every key
		d.Reject(m.blame(node.Broken(errUnknownTerm)))
		return
	}
	if t := c.routes.Load(); t == nil || c.Stopping() || !c.follow(t, d, false) {
		c.mu.Lock()
		c.waiting = append(c.waiting, &d.Call)
		c.mu.Unlock()
		c.wake()
	}
}

// whyUnserved returns the error for a command that no server takes. reply is the last redirection.
func (d *detour) whyUnserved(reply string) error {
	if d.NoAsking {
		return wire.ErrNoAsking
	}
	return fmt.Errorf("the servers disagree about who owns the slot, as they may during a failover (%.100q); "+
		"if that lasts, compare their CLUSTER NODES", reply)
}

var errImporting = errors.New("the cluster is moving the slot of this key to a new primary, which takes no lock before it owns a slot")

// follow sends a redirected command on, or rejects it. It returns false if the command must wait for a discovery. isCovered says
// that one has begun and ended since the redirection; only Run sets it.
func (c *Cluster) follow(t *topology, d *detour, isCovered bool) (isDone bool) {
	c.mu.Lock()
	target := c.members[d.to.Addr]
	c.mu.Unlock()
	switch owner := t.memberOf(d.to.Slot); {
	case !d.to.IsAsk && owner != d.from:
		target = owner
	case !d.to.IsAsk && !isCovered:
		return false
	case d.leadsBack() && d.redirections == 1: // the discovery has made the member dial again
		target = d.from
	case target != nil && target != d.from && target.Admits(): // also after MOVED, if the client's own map of slots is out of date
		reported, _ := target.known()
		c.Dates.Voted(d.to.Slot, reported.run)
	case !isCovered && (target == nil || d.Class == node.Acquire):
		return false
	case !d.to.IsAsk:
		d.Reject(d.from.blame(d.whyUnserved(fmt.Sprintf("MOVED %d %s", d.to.Slot, d.to.Addr))))
		return true
	case d.Class == node.Acquire: // the guard would not notice if that server restarted
		d.Reject(errImporting)
		return true
	case target == nil:
		target = c.memberAt(d.to.Addr)
		c.start(target.node)
	default:
		target.use()
	}
	d.Asks = d.to.IsAsk
	if err := target.submit(&d.Call, c.Clock()); err != nil {
		d.Reject(err)
	}
	return true
}

// sendAtStop ends the wait of all calls after Stop, when there are no more discoveries. A release or a hold goes where it was
// redirected to, on a connection of its own, because the member there may have exited. Without that, its key would stay for a TTL.
func (c *Cluster) sendAtStop() {
	c.mu.Lock()
	calls := c.waiting
	c.waiting = nil
	c.mu.Unlock()
	t, targets := c.topology.Load(), make(map[string]*member)
	for _, call := range calls {
		switch d, _ := call.Owner.(*detour); {
		case d != nil && d.from != nil && d.cmd.Late == wire.Useful:
			if targets[d.to.Addr] == nil {
				targets[d.to.Addr] = c.newMember(d.to.Addr)
			}
			d.Asks = d.to.IsAsk
			_ = targets[d.to.Addr].node.Submit(call, c.Clock()) // a new node refuses no release
		case t != nil && d == nil:
			c.dispatch(t, call)
		case !call.IsDropped():
			call.Reject(c.Closed)
		}
	}
	for _, m := range targets {
		m.node.Stop()
		c.start(m.node)
	}
}
