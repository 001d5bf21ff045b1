package lease

import (
	"github.com/redlock-go/redlock/internal/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// NoGate stands for no node where a gate is expected.
const NoGate = waiting.NoGate

// Way says in which order an acquire asks the nodes, and whether the key's gate may keep a free key from it for the
// sake of a waiter. No way affects safety, because each needs a quorum.
type Way uint8

// These ways ask all nodes at the same time.
const (
	// Direct treats all nodes alike, and knows of no waiters. It is the plain Redlock.
	Direct Way = iota

	// OnItsTurn is for a waiter that the gate has woken.
	OnItsTurn

	// PastGate ignores turns, because the gate is wrong, or has let the caller through in the round before.
	PastGate

	// WithVeto is for a reader, which fails whatever the votes are if the gate finds it a writer's turn.
	WithVeto

	// Nested is for a reader inside another. It ignores turns, because the waiting writer waits for the outer one.
	Nested
)

// These ways ask the gate first, and the other nodes only if it does not refuse. So rivals do not split the votes.
const (
	// GateFirst respects turns: the gate refuses if an earlier waiter is in its list, or has the key reserved.
	GateFirst Way = Nested + 1 + iota

	// AfterYield is for a waiter that has waited out another's reservation. It goes before the list, or each frozen
	// waiter would cost one more reservation.
	AfterYield

	// Tiebreak ignores turns, like the direct round that has ended in the tie.
	Tiebreak
)

// AsksGateFirst reports whether the other nodes are asked only after the gate.
func (w Way) AsksGateFirst() bool { return w >= GateFirst }

// claim returns the right of the caller to the first of its permits at the gate.
func (w Way) claim() wire.Claim {
	switch w {
	case GateFirst, WithVeto:
		return wire.InTurn
	case AfterYield:
		return wire.Yielded
	default:
		return wire.Now
	}
}

// Route is a [Way] with what an acquire needs on it. The zero Route is direct.
type Route struct {
	Way Way

	// Gate is the node that keeps the waiting list. A direct route ignores it.
	Gate int

	// Permits are those that the gate chooses from, as given to [Lease.Init], or nil for a plain lock. There are several
	// only if the way asks the gate first.
	Permits []int

	// Places are those of the caller in this process's lines. A lease that begins keeps them until it ends.
	Places []*waiting.Place

	// List is the place with which the caller enters the waiting list at the gate, or nil if it does not wait.
	List *waiting.Place

	// Deaf tells the gate that the caller cannot hear wake-ups, and polls for its turn.
	Deaf bool

	// KnownHeld means that a survey has shown a holder. The gate then stores no token, and counts as refusing.
	KnownHeld bool

	// keepsDeadline denies the other nodes the timeout of their own that they usually get after the gate.
	keepsDeadline bool
}

// Again returns the route for repeating a round that has failed for a transient reason. The gate has had its say, and
// the time for both rounds is that of the first.
func (via Route) Again(isReader bool) Route {
	switch {
	case !via.Way.AsksGateFirst():
		// It does not wait for the gate anyway.
	case via.gateChooses():
		via.keepsDeadline = true
	case isReader && via.List == nil:
		via.Way = WithVeto
	default:
		via.Way = PastGate
	}
	return via
}

func (via Route) gateChooses() bool { return len(via.Permits) > 1 }
