package lease

import (
	"context"

	"github.com/redlock-go/redlock/internal/nodeset"
	"github.com/redlock-go/redlock/internal/round"
	"github.com/redlock-go/redlock/internal/wire"
)

// The lease of a reader differs from others in two ways. Its token is one of a set, so all its commands call the
// share script. And only the gate knows that a writer waits, so the gate has a veto over the other nodes.

// share returns the maker of a reader's commands.
func (l *Lease) share() wire.Share {
	return wire.Share{Script: l.table.cfg.Scripts.Share, Key: l.storedKey(0), Token: l.Token()}
}

// awaitGate follows a round that was won before the gate had answered, and waits for that answer until the
// deadline. A gate that fails or stays silent has no veto. The end of ctx and the shutdown of the nodes overrule
// the round.
func (a *acquisition) awaitGate(ctx context.Context, by nodeset.Deadline) {
	l := a.lease
	result, err := nodeset.Receive(ctx, l.nodes, by, a.gate.late)
	l.mu.Lock()
	defer l.mu.Unlock()
	a.gate.result = result
	if err != nil {
		a.round.Overrule(err)
	}
}

// veto returns the failure of a round in which it was a writer's turn. The votes of the other nodes do not matter,
// so it is that of a round in which only the gate was asked.
func (a *acquisition) veto() *Failure {
	f := a.failure()
	f.Transient = false
	f.Tally = round.Tally{Nodes: f.Tally.Nodes, Quorum: f.Tally.Quorum, Refused: 1}
	for i := range f.Reasons {
		f.Reasons[i] = round.ErrNotAsked
	}
	f.Reasons[a.gate.node] = ErrOtherToken
	return f
}
