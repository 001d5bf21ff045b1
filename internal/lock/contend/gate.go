package contend

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/wire"
)

// A caller that asks the gate first believes its refusal. But the gate is only one node, and may keep a dead token: one
// whose client has ended, or has released it on the other nodes. The key is then free on a quorum, and the remedy is
// always to pass the gate. Callers differ in how much proof they need first, because they risk different things:
//
//   - A waiter would take the turn of another. The token may be that of the waiter before it, on its way from the gate
//     to the other nodes, so two surveys must find it there, half a node timeout apart.
//   - A caller that wants a permit, and does not wait, has no time for that pause. One survey is enough.
//   - A reader takes no turn away, because the gate keeps its veto. One survey that finds no writer is enough (reader.go).
//   - Callers in a tie have just seen that the key has no holder, and no survey tells a dead token from a rival's.
//     Passing only risks another tie, so they do it at every fourth try (tie.go).
//
// For the same reason, the release of a held lock wakes the next waiter whatever the gate holds.

// nextInTurn decides how a waiter goes on after a failed round, if its key has no permits. It either changes the route
// to pass the gate and returns nil, or returns the failure that ends the attempt.
func (t *Attempt) nextInTurn(ctx context.Context, f *lease.Failure) (final *lease.Failure) {
	if !t.mayBeDeadToken(f) || !t.via.doubtsGate(f) {
		return f
	}
	passes, err := t.shouldPass(ctx, f)
	if !passes {
		return f.WithCause(err)
	}
	t.via.Way = lease.PastGate
	return nil
}

// gateCheckTimeouts is after how many node timeouts an attempt begins no further step to check its gate.
const gateCheckTimeouts = 3

// limitChecks sets the deadline for checking the gate.
func (t *Attempt) limitChecks() {
	nodes := t.advisers.Nodes
	now, limit := nodes.Now(), gateCheckTimeouts*nodes.TimeoutFor(t.request.TTL)
	if end := t.via.checkBy; end != (clock.Instant{}) {
		limit = min(limit, end.Left(now))
	}
	t.by = nodes.Deadline(now, limit)
}

func (t *Attempt) isOver() bool { return t.advisers.Nodes.Left(t.by) <= 0 }

// mayBeDeadToken reports whether a token at the gate has kept a round from the other nodes, and there is time to ask them.
func (t *Attempt) mayBeDeadToken(f *lease.Failure) bool {
	if f.Cause != nil || t.isOver() || t.advisers.Nodes.Len() == 1 {
		return false
	}
	return t.via.Way.AsksGateFirst() && f.RefusedAtGate() && f.Gate.Holder != wire.Reserved
}

// isGatesWord reports whether only the gate has refused, which proves nothing if the other nodes fail, because its token may
// be dead. Nodes that merely wait after a restart do not count, since they may well have the holder's token.
func (a *Advisers) isGatesWord(q Request, f *lease.Failure) bool {
	return f.Denied && !f.Tally.Blocked() && a.Nodes.QuorumIn(q.Request, a.Nodes.Now()) == 0
}

// shouldPass reports whether a waiter should ask all nodes in spite of the gate's refusal. The error, here and in the
// other methods, is that of ctx or ErrClosed.
func (t *Attempt) shouldPass(ctx context.Context, refusal *lease.Failure) (bool, error) {
	first, err := t.survey(ctx, t.shuffled(), t.via.Gate)
	if first == nil {
		return false, err
	}
	stuck, err := t.behindDeadTokens(ctx, refusal, first)
	if err != nil || t.isOver() {
		return false, err
	}
	return len(stuck) > 0 || t.mayHaveRecovered(first), nil
}

// survey asks all nodes which of these permits are free. It returns nil if all have been refused.
func (t *Attempt) survey(ctx context.Context, permits []int, gate int) (*nodeset.Vacancies, error) {
	permits = slices.DeleteFunc(permits, func(permit int) bool { return slices.Contains(t.refused, permit) })
	if len(permits) == 0 {
		return nil, nil
	}
	return t.advisers.Nodes.FindVacancies(ctx, t.keys, permits, t.request.Request, gate)
}

func (t *Attempt) shuffled() []int {
	return t.advisers.Nodes.Chance.Perm(t.request.Owner, t.request.Permits)
}

// behindDeadTokens returns the permits that the first survey has found free on a quorum, but not at the gate. For a
// waiter, a second survey must find them behind the same token.
func (t *Attempt) behindDeadTokens(ctx context.Context, refusal *lease.Failure, first *nodeset.Vacancies) ([]int, error) {
	_, stuck := first.At(t.via.Gate)
	if len(stuck) == 0 || t.via.List == nil || t.isOver() {
		return stuck, nil
	}
	if waited, err := t.outwaitHandOver(ctx, refusal); !waited {
		return nil, err
	}
	second, err := t.survey(ctx, t.shuffled(), t.via.Gate)
	if second == nil {
		return nil, err
	}
	_, stuck = second.At(t.via.Gate)
	return slices.DeleteFunc(stuck, func(permit int) bool {
		return !slices.Equal(first.HoldersOf(t.via.Gate, permit), second.HoldersOf(t.via.Gate, permit))
	}), nil
}

// outwaitHandOver pauses for as long as a distant waiter may take from the gate to the other nodes. It returns false
// if the caller should not go on: the token at the gate expires sooner, or the caller is woken or cancelled.
func (t *Attempt) outwaitHandOver(ctx context.Context, refusal *lease.Failure) (bool, error) {
	nodes, gate := t.advisers.Nodes, refusal.Gate
	pause := min(t.advisers.lingerFor(t.request.TTL)/2, nodes.Left(t.by))
	expiresSooner := gate.Timed && gate.Left < pause
	if expiresSooner && gate.Holder != wire.Reserved {
		return false, nil
	}
	select {
	case <-time.After(pause):
		return true, nil
	case <-t.via.List.Signal():
	case <-ctx.Done():
	case <-nodes.Context().Done():
	}
	return false, nodes.Err(ctx)
}

// mayHaveRecovered reports whether a node that has refused all acquires has answered a survey. That is another reason
// for a waiter to pass the gate: only an acquire shows that the node accepts them again, and a standby would never
// send it one.
func (t *Attempt) mayHaveRecovered(v *nodeset.Vacancies) bool {
	return slices.ContainsFunc(t.advisers.Nodes.All(), func(n *nodeset.Node) bool {
		return v.HasVoted(n) && n.Refusal() != nil
	})
}
