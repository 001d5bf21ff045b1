package guard

import (
	"fmt"
	"slices"
)

// pair marks servers with several names. It returns the nodes that are now a second name, or no
// longer one.
func pair(nodes []Identity) (changed []int) {
	for i := range nodes {
		n, was := &nodes[i], nodes[i].isSecond(i)
		same := func(m Identity) bool { return m.runID == n.runID }
		n.Server = 0
		if first := slices.IndexFunc(nodes, same); n.Runs > 0 && slices.ContainsFunc(nodes[first+1:], same) {
			n.Server = 1 + first
		}
		if n.isSecond(i) != was {
			changed = append(changed, i)
		}
	}
	return changed
}

// SameServer returns an error if a node is a second name of a server. Its votes do not count beside
// those of the first name. SameServer returns nil for the first name.
func (g *Guard) SameServer(node int) error {
	if n := g.Identity(node); n.isSecond(node) {
		return g.IsAlso(n.Server - 1)
	}
	return nil
}

// isSecond reports whether the server of a node has an earlier name.
func (n *Identity) isSecond(node int) bool { return n.Server > 0 && n.Server-1 != node }

// IsAlso returns the error for another name of the same server as node. Only one of the names
// votes.
func (g *Guard) IsAlso(node int) error {
	return fmt.Errorf("the same server as %s, so one of them votes: give the address of another server", g.names[node])
}

// HasTwins reports whether some names lead to one server.
func (g *Guard) HasTwins() bool { return g.twins.Load() }

// Name returns the name of a node.
func (g *Guard) Name(node int) string { return g.names[node] }
