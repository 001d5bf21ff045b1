package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

const (
	maxChunk = 512     // calls taken from the queue at a time; so also releases in one command
	maxBytes = 1 << 20 // of one write, about
)

// slot is a call whose command was sent. Slots are in the order of the replies.
type slot struct {
	call  *Call
	sent  time.Duration
	more  int32 // this many following slots share its command
	batch int32 // in the last slot of a batch: how many calls it had, -1 if all were the node's own
}

// plan is a batch as commands. Releases come first; those of a single key share one command. In
// this command, releases with a waiting list come last, because an undo before them may have freed
// the key. The other calls follow. Releases may safely overtake them: a command for a released
// token is dropped, and other tokens only gain by it.
type plan struct {
	releases []wire.Release
	waking   []wire.Release // the releases with a waiting list
	freeing  []*Call        // the calls of releases, and then of waking
	wakers   []*Call
	wide     []wire.Command // releases of several keys: first of all, for the wake-ups behind them
	widely   []*Call
	cmds     []wire.Command // of the other calls
	calls    []*Call
}

// make fills the plan from calls. It drops calls nobody wants any more.
func (p *plan) make(calls []*Call) {
	p.releases, p.waking, p.freeing, p.wakers = p.releases[:0], p.waking[:0], p.freeing[:0], p.wakers[:0]
	p.cmds, p.calls, p.wide, p.widely = p.cmds[:0], p.calls[:0], p.wide[:0], p.widely[:0]
	for _, c := range calls {
		cmd, wanted := c.Owner.Take(c)
		switch {
		case !wanted:
		case cmd.Args != nil && c.Class == Release:
			c.wide = true
			p.wide, p.widely = append(p.wide, cmd), append(p.widely, c)
		case cmd.Own():
			p.cmds, p.calls = append(p.cmds, cmd), append(p.calls, c)
		case cmd.Release.Listed:
			p.waking, p.wakers = append(p.waking, cmd.Release), append(p.wakers, c)
		default:
			p.releases, p.freeing = append(p.releases, cmd.Release), append(p.freeing, c)
		}
	}
	p.releases, p.freeing = append(p.releases, p.waking...), append(p.freeing, p.wakers...)
}

// clear forgets the calls. They would otherwise stay in memory until the next batch.
func (p *plan) clear() {
	clear(p.releases)
	clear(p.waking)
	clear(p.freeing)
	clear(p.wakers)
	clear(p.wide)
	clear(p.widely)
	clear(p.cmds)
	clear(p.calls)
}

// encode appends the commands to b and their calls to slots.
func (p *plan) encode(b []byte, slots []slot, n *Node, single bool) ([]byte, []slot) {
	for i, c := range p.widely {
		b = wire.AppendCommand(b, n.spell(p.wide[i].Args, c))
		slots = append(slots, slot{call: c})
	}
	if single {
		for i, c := range p.freeing {
			b = n.appendReleases(b, p.releases[i:i+1], c)
			slots = append(slots, slot{call: c})
		}
	} else if len(p.freeing) > 0 {
		b = n.appendReleases(b, p.releases, p.freeing...)
		first := len(slots)
		for _, c := range p.freeing {
			slots = append(slots, slot{call: c})
		}
		slots[first].more = int32(len(p.freeing) - 1)
	}
	for i, c := range p.calls {
		if args := p.cmds[i].Args; args != nil {
			p.cmds[i].Args = n.spell(args, c)
		}
		b = p.cmds[i].Append(b)
		slots = append(slots, slot{call: c})
	}
	return b, slots
}

func (n *Node) appendReleases(b []byte, releases []wire.Release, calls ...*Call) []byte {
	if n.mayEval(calls...) {
		return wire.AppendCommand(b, n.spell(wire.ReleaseArgs(nil, n.Release, releases), calls...))
	}
	return wire.AppendReleases(b, n.Release, releases) // without a list of arguments
}
