package guard

import (
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/wire"
)

// pair finds the second names of servers, after news of one node. The name that was met first keeps
// the vote, so two names never count in one round.
func pair(nodes []Identity, news int) {
	for i := range nodes {
		n := &nodes[i]
		if i != news && n.twin == 0 {
			continue
		}
		n.twin = -1 // it is not its own first name
		n.twin = 1 + slices.IndexFunc(nodes, func(m Identity) bool { return m.twin == 0 && m.Runs > 0 && m.runID == n.runID })
	}
}

// SameServer returns an error if a node is a second name of a server. It has no vote of any kind.
func (g *Guard) SameServer(node int) error {
	if twin := g.Identity(node).twin; twin > 0 {
		return fmt.Errorf("%w as %s, so one of them votes: give the address of another server", wire.ErrDuplicate, g.names[twin-1])
	}
	return nil
}
