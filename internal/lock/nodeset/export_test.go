package nodeset

import (
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport"
	"github.com/redlock-go/redlock/internal/wire"
)

// Identify passes on a node's reply to INFO, as its worker does.
func (s *Set) Identify(i int, reply string, sent clock.Instant) (told bool) {
	told, _ = s.identify(s.nodes[i], wire.ReadInfo(reply), sent)
	return told
}

// IdentifyBy passes on a node's identity as if the node had these Sentinels.
func (s *Set) IdentifyBy(sentinels transport.Sentinels, i int, id wire.Identity) {
	n := &Node{guard: s.Guard, hooks: s.nodes[i].hooks}
	n.Node = s.nodes[i].Node
	n.Sentinels = sentinels
	_, _ = s.identify(n, id, s.Now())
}
