package guard

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// rejoinDelay is how long a primary of a Redis Cluster refuses commands with keys after it has loaded its data. A
// holder cannot restore its keys meanwhile, and through a wrapper it cannot even see the restart.
const rejoinDelay = 2 * time.Second

// endsFirstContact reports whether a reply to INFO only adds primaries of a cluster that were too slow for the first
// one, and have not started since. That is not a failover, so the uptime tells the node's age, as it did then.
func (n *Identity) endsFirstContact(s Info, now clock.Instant) bool {
	return n.Runs == 1 && wire.Completes(n.runID, s.RunID) && now.Add(-s.AtLeast).Since(n.met) <= 0
}
