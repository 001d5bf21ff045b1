package guard

import (
	"slices"

	"github.com/redlock-go/redlock/internal/clock"
)

// Stamped takes an instant by which the Sentinels had made their latest failover, to the server with this code. That can only date
// the node's promotion earlier, and no earlier than the server itself does.
//
// The instant comes from a key's TTL, which a script that caps all TTLs would move back by years. So Stamped ignores an instant
// before the server's start.
func (g *Guard) Stamped(node int, code string, at clock.Instant) {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.Identity(node)
	if n.code != code || n.Unrecorded != nil || !n.earliest.Over(at) {
		return
	}
	nodes := slices.Clone(*g.nodes.Load())
	nodes[node].promoted = clock.Earlier(n.promoted, clock.Later(at, n.drawn))
	g.nodes.Store(&nodes)
}
