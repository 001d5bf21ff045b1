package lease

import (
	"context"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/nodeset"
	"github.com/redlock-go/redlock/internal/round"
	"github.com/redlock-go/redlock/internal/wire"
)

// maxRunChecks is enough for one question that finds a new run, and one that is answered after the next greeting.
const maxRunChecks = 2

// runCheck asks a node who it is, before a release that has missed its token there counts as a loss. A client that
// hides its connections does not show a restart, and a key that went with one may be no loss (gap.go). Without an
// answer in time, the miss counts.
type runCheck struct {
	lease    *Lease
	deletion *deletion // may be recycled once the reply is counted
	node     int
	reply    answer // to the release
	asked    int    // how often so far
	counted  atomic.Bool
}

// newRunCheck returns nil unless the caller of Release waits for an answer of node i that a restart could explain.
func (d *deletion) newRunCheck(i int, reply *answer, identified bool) *runCheck {
	l := d.lease
	if identified || reply.Outcome != wire.Missing || reply.vote != round.Refused || !l.nodes.Node(i).Opaque() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if d.caller == nil || d.round.IsClosed() || d.isHarmless(i, reply) {
		return nil
	}
	r := &runCheck{lease: l, deletion: d, node: i, reply: *reply}
	d.checks = append(d.checks, r)
	return r
}

// runWithChecks is [round.Round.Run], but counts the replies whose checks are still open before it closes the round.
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

// Take returns a command that changes nothing. A second release could free a later lock with the same value.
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
