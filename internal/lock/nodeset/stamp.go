package nodeset

import (
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

// Sentinels tell how long ago they have failed over, but that time begins anew whenever they are reset or restarted. Each reset
// would thus bring the pause back for new Lockers. So a call that the guard has refused leaves a stamp on the primary, whose age
// later Lockers read from its TTL.
//
// The server's own record would not do. If the Sentinels fail over from A to B and back, and A was never demoted, then A's record is
// old, although A lacks the locks of B. But the Sentinels have a new config-epoch then, which is a part of the stamp's name.

// readStamp tells the guard the age of the stamp of the node's latest failover, or else stores one. An error dates nothing.
func (s *Set) readStamp(n *Node) {
	id := n.Identity()
	if n.Sentinels == nil || id.Unrecorded != nil { // the guard needs the record too
		return
	}
	code, epoch := id.Code(), n.Sentinels.Epoch()
	if epoch <= 0 {
		return
	}
	key, life := s.cfg.Prefix+wire.StampKey(code, epoch), wire.StampLife.Milliseconds()
	n.Query([]any{"pttl", key}, s.Pulse.Now(), func(left wire.Value, _ bool, _ error) {
		const missing = -2
		switch {
		case left.Int == missing: // only then, because a server whose writes are paused would hold up the connection
			n.Query([]any{"set", key, "", "nx", "px", life}, s.Pulse.Now(), func(wire.Value, bool, error) {})
		case 0 < left.Int && left.Int <= life && n.Sentinels.Epoch() == epoch:
			age := time.Duration(life-left.Int-1) * time.Millisecond // the server rounds both times
			s.Guard.Stamped(n.Index, code, s.Now().Add(-age))
		}
	})
}
