package guard

import (
	"cmp"

	"github.com/redlock-go/redlock/internal/transport/eviction"
)

// Barred returns why a node has no vote on an acquire until its operator acts, or nil. Renewals and releases go on.
func (g *Guard) Barred(node int, r Request) error {
	if g.Off {
		return nil
	}
	// A node that has told its run_id before is still asked, because the INFO that goes with the acquire may be answered again.
	if why := g.Denial(node); why != nil && g.Identity(node).Runs == 0 {
		return why
	}
	return g.memory[node].Danger(g.Prefix, r.Key)
}

// BarredInPart is Barred for the keys of any one primary of a Cluster.
func (g *Guard) BarredInPart(node int) error {
	return cmp.Or(g.Denial(node), g.memory[node].AnyDanger())
}

// SetDenial records that the node refuses a command without which its restarts would go unnoticed. A nil why ends that.
func (g *Guard) SetDenial(node int, why error) { g.denials[node].Store(&why) }

// Denial returns the latest reason that SetDenial has got.
func (g *Guard) Denial(node int) error {
	if why := g.denials[node].Load(); why != nil {
		return *why
	}
	return nil
}

// Memory returns the book in which a node's transport notes how full its servers are.
func (g *Guard) Memory(node int) *eviction.Book { return &g.memory[node] }
