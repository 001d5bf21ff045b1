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
// old, although A lacks the locks of B. But the Sentinels have a new config-epoch then, and they have sent A another REPLICAOF NO ONE.
// The stamp's name has both numbers, because each can recur: the epoch if the Sentinels lose their files, and A's count of that
// command after CONFIG RESETSTAT.

// readStamp tells the guard the age of the stamp of the node's latest failover, or else stores one. An error dates nothing.
// It calls next once, and the node answers what next asks after the stamp.
func (s *Set) readStamp(n *Node, next func()) {
	id := n.Identity()
	code, epoch := id.Code(), int64(0)
	if n.Sentinels != nil {
		epoch = n.Sentinels.Epoch()
	}
	if epoch <= 0 || id.Unrecorded != nil { // the guard needs the record too
		next()
		return
	}
	n.Query([]any{"info", "commandstats"}, s.Pulse.Now(), func(stats wire.Value, _ bool, err error) {
		if err == nil && stats.Err() == nil {
			s.readStampAt(n, s.cfg.Prefix+wire.StampKey(code, epoch, wire.PromotionCalls(stats.Text)), code, epoch)
		}
		next()
	})
}

func (s *Set) readStampAt(n *Node, key, code string, epoch int64) {
	life := wire.StampLife.Milliseconds()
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
