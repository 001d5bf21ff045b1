package lease

import (
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// NoGate is the value of a gate's node index when there is no gate.
const NoGate = waiting.NoGate

// Way says in which order an acquire asks the nodes, and whether the key's gate may refuse a free key for the sake of
// a waiter. The way does not affect safety, because every way needs a quorum.
type Way uint8

// These ways ask all nodes at the same time.
const (
	// Direct treats all nodes alike, and knows of no waiters. It is the plain Redlock.
	Direct Way = iota

	// OnItsTurn is for a waiter that the gate has woken.
	OnItsTurn

	// PastGate ignores turns. It is used if the gate may be refusing only because of a dead token, or has already let the
	// caller through in the previous round.
	PastGate

	// WithVeto is for a reader. If the gate finds that it is a writer's turn, the acquire fails whatever the votes are.
	WithVeto

	// Nested is for a reader whose call is nested in the call of another reader. It ignores turns, because a waiting
	// writer is itself waiting for the outer reader.
	Nested
)

// These ways ask the gate first, and ask the other nodes only if the gate does not refuse, so that rivals do not
// split the votes.
const (
	// GateFirst respects turns: the gate refuses if an earlier waiter is in its list, or has the key reserved.
	GateFirst Way = Nested + 1 + iota

	// AfterYield is for a waiter that has waited for another waiter's reservation to expire. The waiter goes ahead of the
	// whole list, because otherwise the key would stay reserved and unused for each unresponsive waiter in turn.
	AfterYield

	// Tiebreak is for the round after a tie. The gate grants a free key to the first rival that asks, even if others wait.
	Tiebreak
)

// AsksGateFirst reports whether the other nodes are asked only after the gate.
func (w Way) AsksGateFirst() bool { return w >= GateFirst }

// claim tells the gate whether the caller may take a free key (or the first of Route.Permits) ahead of the waiters.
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

// Route is a [Way] together with the details that an acquire needs to follow the way. The zero Route is direct.
type Route struct {
	Way Way

	// Gate is the node that keeps the waiting list. A direct route ignores it.
	Gate int

	// Permits lists the permits that the gate chooses from, as given to [Lease.Init]. It is nil for a plain lock, and
	// has several elements only if the way asks the gate first.
	Permits []int

	// Places holds the caller's places in this process's lines. A lease that begins keeps these places until it ends.
	Places []*waiting.Place

	// List is the place with which the caller enters the waiting list at the gate, or nil if the caller does not wait.
	List *waiting.Place

	// Deaf tells the gate that the caller cannot hear wake-ups, and polls for its turn.
	Deaf bool

	// KnownHeld means that a survey has shown a holder. The gate then stores no token, and counts as refusing.
	KnownHeld bool

	// keepsDeadline makes the other nodes share the gate's deadline. Normally they get a new timeout after the gate.
	keepsDeadline bool
}

// Again returns how to ask the nodes when a round is repeated after a transient failure. The gate had its say in the first
// round, so the repeat waits for the gate only if the gate must choose a permit. Both rounds share the first round's deadline.
func (via Route) Again(isReader bool) Route {
	switch {
	case !via.Way.AsksGateFirst():
		// All nodes are already asked at the same time, so nothing changes.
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
