package nodeset

import (
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// Identify passes on a node's reply to INFO, as its worker does.
func (s *Set) Identify(i int, reply string, sent clock.Instant) (told bool) {
	told, _ = s.identify(s.nodes[i], wire.ReadInfo(reply), sent)
	return told
}
