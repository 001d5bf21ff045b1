package lease

import (
	"context"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// maxRunChecks is how often a runCheck sends INFO at most. A reply with a new run_id only triggers a new greeting, and
// the greeting records the restart. So the check sends a second INFO, whose reply arrives after that greeting.
const maxRunChecks = 2

// runCheck asks a node for its run_id after a release has found no token there, before the missing token counts as a
// loss. A client that hides its connections does not show a restart, and a socket that has just shown a new run still
// brings replies before the guard knows that run. A key that has vanished in a restart does not always mean a loss (gap.go).
// If the node does not answer in time, the missing token counts.
type runCheck struct {
	lease    *Lease
	deletion *deletion // the release round; another lease may reuse it once reply has been counted
	node     int
	reply    answer // the node's reply to the release
	asked    int    // how often the node has been asked so far
	counted  atomic.Bool
}

// newRunCheck returns a check for node i if a restart could explain the node's reply, and the caller of Release is
// still waiting for the round. Otherwise it returns nil.
func (d *deletion) newRunCheck(i int, reply *answer, identified bool) *runCheck {
	l := d.lease
	if identified || reply.Outcome != wire.Missing {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if d.caller == nil || d.round.IsClosed() || d.confirms(i, reply.Outcome) {
		return nil
	}
	r := &runCheck{lease: l, deletion: d, node: i, reply: *reply}
	d.checks = append(d.checks, r)
	return r
}

// runWithChecks is like [round.Round.Run], but before it closes the round, it counts the replies that are still
// waiting for a [runCheck].
func (d *deletion) runWithChecks(by nodeset.Deadline) {
	l := d.lease
	d.round.SendAll()
	d.round.AwaitVerdict(context.Background(), by, func(r *round.Round) bool { return r.Tally().Decided() }, round.NoNode)
	l.mu.Lock()
	for len(d.checks) > 0 {
		r := d.checks[0]
		d.checks = d.checks[1:]
		l.mu.Unlock()
		r.count()
		l.mu.Lock()
	}
	d.round.Close(by)
	l.mu.Unlock()
}

func (r *runCheck) ask() {
	l := r.lease
	r.asked++
	call := &node.Call{Owner: r, Class: node.Release, Key: l.onlyKey()}
	if l.nodes.Node(r.node).Submit(call, l.nodes.Now()) != nil {
		r.count()
	}
}

func (r *runCheck) FirstKey() string { return r.lease.storedKey(0) }

// Take returns INFO. Repeating the release instead could free a later lock that uses the same token.
func (r *runCheck) Take(*node.Call) (wire.Command, bool) {
	return wire.Command{Args: []any{"info", "server"}}, true
}

func (r *runCheck) Answer(_ *node.Call, from node.Answer) {
	if !from.Known && r.asked < maxRunChecks {
		r.ask()
		return
	}
	r.count()
}

func (r *runCheck) count() {
	if !r.counted.Swap(true) {
		r.deletion.count(r.node, r.reply)
	}
}
