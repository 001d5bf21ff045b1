package contend

import (
	"context"

	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// beginReading chooses the order in which a reader asks the nodes. Readers do not compete with each other, so they normally
// ask all nodes at once, and the gate has a veto. But while a writer holds the key, a node that lacks its token would grant
// the reader, and could not be healed until the rollback. So a reader asks the gate first if it is waiting, or if readers of
// its Locker were refused recently. If that refusal came from a writer whose token the gate lacks, a survey checks for the
// writer before the gate is asked.
func (t *Attempt) beginReading(ctx context.Context) {
	t.readKey = t.advisers.Prefix + t.request.Key
	nodes, via, outer := t.advisers.Nodes, &t.via, t.request.Outer
	via.Places = nil // a reader's lock does not keep its place in the line, which the next readers need
	writer := t.advisers.Lines.Writer(t.readKey)
	if via.Way == lease.Direct {
		// Use the gate even if it is still connecting. Only it knows of waiting writers, which a new process would overtake.
		via.Gate = nodes.Gate(t.readKey, nodes.Now())
		via.Way = lease.GateFirst
		if writer == waiting.NoWriter {
			via.Way = lease.WithVeto
		}
	}
	switch {
	case outer != nil && outer.Err() == nil:
		via.Way = lease.Nested
	case writer == waiting.WriterPastGate && t.isHeldByWriter(ctx):
		via.Way = lease.GateFirst
		via.KnownHeld = true
	}
}

// nextForReader decides how a reader goes on after a failed round. If the gate's refusal may be due to a dead token, and a
// survey finds no writer, it prepares a round that asks all nodes, and returns nil. Otherwise it returns the failure that ends
// the attempt, and records for this Locker's next readers whether the gate or the other nodes have refused.
func (t *Attempt) nextForReader(ctx context.Context, f *lease.Failure) (final *lease.Failure) {
	if mayBeDeadWriter(t.via, f) && t.via.doubtsGate(f) {
		held := t.isHeldByWriter(ctx)
		if err := t.advisers.Nodes.Err(ctx); err != nil {
			f = f.WithCause(err)
		} else if !held {
			t.via.Route = lease.Route{Way: lease.WithVeto, Gate: t.via.Gate}
			return nil
		}
	}
	switch {
	case f.Tally.Failed > f.Tally.Nodes-f.Tally.Quorum && t.advisers.isGatesWord(t.request, f):
		f = new(*f)
		f.Denied = false
	case f.RefusedAtGate():
		t.advisers.Lines.NoteWriter(t.readKey, waiting.WriterAtGate)
	case f.Denied:
		t.advisers.Lines.NoteWriter(t.readKey, waiting.WriterPastGate)
	}
	return f
}

// isHeldByWriter reports whether a survey shows a writer that holds the key on a quorum. It is called only after a
// refusal, so with a single node it returns true without asking again.
func (t *Attempt) isHeldByWriter(ctx context.Context) bool {
	nodes := t.advisers.Nodes
	timeout := nodes.TimeoutFor(t.request.TTL)
	return nodes.Len() == 1 || nodes.AreHeld(ctx, []string{t.readKey}, wire.HolderOf(wire.Readers), timeout)
}

// mayBeDeadWriter reports whether a token at the gate has kept a reader from asking the other nodes, and the attempt is
// allowed to check whether that token is dead (gate.go).
func mayBeDeadWriter(via Route, f *lease.Failure) bool {
	if !via.Way.AsksGateFirst() || via.KnownHeld || via.doubtsGate == nil {
		return false
	}
	return f.Cause == nil && f.RefusedAtGate() && !f.IsWritersTurn()
}
