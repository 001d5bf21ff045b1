package guard

import "github.com/redlock-go/redlock/internal/transport/eviction"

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
