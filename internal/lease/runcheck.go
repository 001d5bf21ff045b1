package lease

import (
	"github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/round"
	"github.com/redlock-go/redlock/internal/wire"
)

// maxRunChecks is enough for one question that finds a new run, and one that is answered after the next greeting.
const maxRunChecks = 2

// runCheck asks a node who it is, before a release that has missed its token there counts as a loss. A client that
// hides its connections does not show a restart, and a key that went with one may be no loss (gap.go).
type runCheck struct {
	deletion *deletion
	node     int
	reply    answer // to the release
	asked    int    // how often so far
}

// needsRunCheck reports whether the caller of Release waits for an answer of node i that a restart could explain.
func (d *deletion) needsRunCheck(i int, reply *answer, identified bool) bool {
	l := d.lease
	if identified || reply.Outcome != wire.Missing || reply.vote != round.Refused || !l.nodes.Node(i).Opaque() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return d.caller != nil && !d.round.IsClosed() && !d.isHarmless(i, reply)
}

func (r *runCheck) ask() {
	l := r.deletion.lease
	r.asked++
	call := &node.Call{Owner: r, Class: node.Release, Key: l.onlyKey()}
	if l.nodes.Node(r.node).Submit(call, l.nodes.Now()) != nil {
		r.deletion.count(r.node, r.reply)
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
	r.deletion.count(r.node, r.reply)
}
