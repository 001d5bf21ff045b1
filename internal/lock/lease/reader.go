package lease

import (
	"context"

	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/wire"
)

// To every other client, the readers of a key are a single holder: while a node has any of them, the key holds
// the marker wire.Readers. So a node has either readers or one writer, and since any two quorums share a node,
// a writer never holds the key beside a reader.

// The lease of a reader differs from other leases in two ways. Its token is one of a set of readers' tokens, so all its
// commands call the script share.lua. And the gate has a veto over the other nodes, because only it knows that a writer waits.

func (l *Lease) share() wire.Share {
	return wire.Share{Script: l.table.cfg.Scripts.Share, Key: l.storedKey(0), Token: l.Token()}
}

// awaitGate waits until the deadline for the gate's answer to a round that was won without the gate. A gate that
// fails or stays silent has no veto. If ctx ends or the nodes are shut down meanwhile, the round counts as lost.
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

// veto returns the failure of a round in which the gate has found that it is a writer's turn. The votes of the other
// nodes do not matter, so the failure reads as if only the gate had been asked.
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
