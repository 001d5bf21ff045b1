package nodeset

import (
	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/clock"
)

// Identify passes on a node's reply to INFO, as its worker does.
func (s *Set) Identify(i int, reply string, sent clock.Instant) (told bool) {
	told, _ = s.identify(s.nodes[i], reply, nil, sent)
	return told
}

// CheckTarget returns node i as package check sees it.
func (s *Set) CheckTarget(i int) check.Node { return checkTarget{set: s, node: s.nodes[i]} }
