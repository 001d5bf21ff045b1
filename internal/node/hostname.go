package node

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/address"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// A host name can move to another server while the former one stays up, and then clients that connect later lock
// elsewhere. So the node looks the name up again, beside its other work. A missing address alone proves nothing,
// because a load balancer lists other addresses all the time.

const (
	lookUpPeriod = 5 * time.Second

	// minAbsences is how many answers in a row must lack the address. Each move pauses locks like a failover, and a name
	// may alternate between servers, so the number doubles with each move until the node has stayed for settledAfter.
	minAbsences  = 2
	settledAfter = time.Hour
)

var errNameMoved = errors.New("the host name leads to another server")

// followName ends c once the name by which it was dialed has left its address and leads to another primary. A failed
// look-up or trial connection changes nothing. followName returns when ctx ends.
func (n *Node) followName(ctx context.Context, c *conn) {
	begin, absences, use := n.Clock(), 0, n.clientsUse()
	for clock.Sleep(ctx, lookUpPeriod) {
		if n.Clock().Since(begin) >= settledAfter {
			n.nameMoves.Store(0)
		}
		formerUse := use
		use = n.clientsUse()
		isListed, err := c.socket.Origin.IsListed(ctx)
		switch {
		case isListed, use != formerUse: // a client that the application uses decides where the node goes (track.go)
			absences = 0
		case err == nil:
			absences++
			if absences >= minAbsences<<n.nameMoves.Load() && n.leadsToAnotherPrimary(ctx, c) {
				n.nameMoves.Add(1)
				c.fail(errNameMoved)
				n.Hooks.Moved(c.socket.Origin.Host)
				return
			}
		}
	}
}

func (n *Node) clientsUse() poolCounts {
	if n.tracker == nil {
		return poolCounts{}
	}
	return countsOf(n.tracker.client)
}

// leadsToAnotherPrimary reports whether a new connection meets a working primary that is not the server of c.
func (n *Node) leadsToAnotherPrimary(ctx context.Context, c *conn) bool {
	trial, err := n.connect(ctx, address.ConnectLimit)
	if err != nil {
		return false
	}
	trial.hangUp()
	isLoading := wire.InfoField(trial.greeting.Identity.Persistence.Text, "loading") == "1"
	return trial.runID() != c.runID() && !trial.greeting.Identity.IsReplica() && !isLoading
}
