package cluster

import (
	"slices"

	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// A socket stays with the server that its address led to when it was dialed. But a managed service gives a primary's host name to
// the successor, and the former primary stays up. So a member dials again if its socket shows a server that the address should no
// longer lead to.

// redial makes the member's node or its spare connect again, unless one of them has just done so. The name may not have moved yet.
// And after each new connection, holders look for their tokens, which may be redirected in turn. Only Run calls redial.
func (m *member) redial(n *node.Node) {
	if now := m.cluster.Clock(); now.Since(m.redialedAt) >= troublePause {
		m.redialedAt = now
		n.Redial()
	}
}

// leaveWrongServers redials after each report that has come from the wrong server. t is the present topology, and may be nil.
func (q *topologyQuery) leaveWrongServers(t *topology) {
	for _, r := range q.reports {
		m := r.member
		isWrongOwner := r.hasAnswered && m.isOwner.Load() && (r.id.Role == wire.Replica || t.has(func(p *primary) bool {
			return p.member == m && (p.err == errTwin || m.isSuspect.Load() && q.isDeposed(p))
		}))
		// If the only primary fails over to an address whose socket is older than its name, no topology makes that member an owner.
		isReplicaOfItsAddress := r.id.Role == wire.Replica && len(rangesOf(r.slots, m.addr)) > 0
		if isWrongOwner || isReplicaOfItsAddress || r.err == errStranger || r.err == errNoSlots {
			m.redial(r.via)
		}
	}
}

// isDeposed reports whether most other servers give p's address to another primary. If p is parted from them, it goes on claiming
// its slots.
func (q *topologyQuery) isDeposed(p *primary) bool {
	var others, against int
	for addr, r := range q.reports {
		if r.err == nil && addr != p.addr {
			others++
			if slices.ContainsFunc(r.slots, p.isReplacedIn) {
				against++
			}
		}
	}
	return 2*against > others
}
