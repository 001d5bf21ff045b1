package contend

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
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

// nextInTurn decides how a waiter goes on after a failed round, if its key has no permits. It either changes via to pass
// the gate and returns nil, or returns the failure that ends the attempt.
func (c *gateCheck) nextInTurn(ctx context.Context, via *Route, f *lease.Failure) (final *lease.Failure) {
	if !c.mayBeDeadToken(via.Way, f) || !via.doubtsGate(f) {
		return f
	}
	passes, err := c.shouldPass(ctx, via.Route, f)
	if !passes {
		return f.WithCause(err)
	}
	via.Way = lease.PastGate
	return nil
}

// gateCheckTimeouts is after how many node timeouts an attempt begins no further step to check its gate.
const gateCheckTimeouts = 3

// gateCheck asks all nodes whether a gate is right, during one attempt.
type gateCheck struct {
	advisers *Advisers
	keys     []string // as stored
	owner    string
	permits  int
	asked    guard.Request
	by       nodeset.Deadline

	// refused has the permits that the other nodes refused after the gate had chosen them. Surveys leave them out.
	refused []int
}

func (a *Advisers) newGateCheck(q Request, keys []string, end clock.Instant) gateCheck {
	now, limit := a.Nodes.Now(), gateCheckTimeouts*a.Nodes.TimeoutFor(q.TTL)
	if end != (clock.Instant{}) {
		limit = min(limit, end.Left(now))
	}
	return gateCheck{
		advisers: a, keys: keys, owner: q.Owner, permits: q.Permits, asked: q.Request, by: a.Nodes.Deadline(now, limit),
	}
}

func (c *gateCheck) isOver() bool { return c.advisers.Nodes.Left(c.by) <= 0 }

// mayBeDeadToken reports whether a token at the gate has kept a round from the other nodes, and there is time to ask them.
func (c *gateCheck) mayBeDeadToken(way lease.Way, f *lease.Failure) bool {
	if f.Cause != nil || c.isOver() || c.advisers.Nodes.Len() == 1 {
		return false
	}
	return way.AsksGateFirst() && f.RefusedAtGate() && f.Gate.Holder != wire.Reserved
}

// shouldPass reports whether a waiter should ask all nodes in spite of the gate's refusal. The error, here and in the
// other methods, is that of ctx or ErrClosed.
func (c *gateCheck) shouldPass(ctx context.Context, via lease.Route, refusal *lease.Failure) (bool, error) {
	first, err := c.survey(ctx, via.Gate)
	if first == nil {
		return false, err
	}
	stuck, err := c.behindDeadTokens(ctx, via, refusal, first)
	if err != nil || c.isOver() {
		return false, err
	}
	return len(stuck) > 0 || c.mayHaveRecovered(first), nil
}

// survey asks all nodes which permits are free, in random order. It returns nil if all have been refused.
func (c *gateCheck) survey(ctx context.Context, gate int) (*nodeset.Vacancies, error) {
	permits := slices.DeleteFunc(c.shuffled(), func(permit int) bool { return slices.Contains(c.refused, permit) })
	if len(permits) == 0 {
		return nil, nil
	}
	return c.advisers.Nodes.FindVacancies(ctx, c.keys, permits, c.asked, gate)
}

func (c *gateCheck) shuffled() []int { return c.advisers.Nodes.Chance.Perm(c.owner, c.permits) }

// behindDeadTokens returns the permits that the first survey has found free on a quorum, but not at the gate. For a
// waiter, a second survey must find them behind the same token.
func (c *gateCheck) behindDeadTokens(
	ctx context.Context, via lease.Route, refusal *lease.Failure, first *nodeset.Vacancies,
) ([]int, error) {
	_, stuck := first.At(via.Gate)
	if len(stuck) == 0 || via.List == nil || c.isOver() {
		return stuck, nil
	}
	if waited, err := c.outwaitHandOver(ctx, via, refusal); !waited {
		return nil, err
	}
	second, err := c.survey(ctx, via.Gate)
	if second == nil {
		return nil, err
	}
	_, stuck = second.At(via.Gate)
	return slices.DeleteFunc(stuck, func(permit int) bool {
		return !slices.Equal(first.HoldersOf(via.Gate, permit), second.HoldersOf(via.Gate, permit))
	}), nil
}

// outwaitHandOver pauses for as long as a distant waiter may take from the gate to the other nodes. It returns false
// if the caller should not go on: the token at the gate expires sooner, or the caller is woken or cancelled.
func (c *gateCheck) outwaitHandOver(ctx context.Context, via lease.Route, refusal *lease.Failure) (bool, error) {
	nodes, gate := c.advisers.Nodes, refusal.Gate
	pause := min(c.advisers.lingerFor(c.asked.TTL)/2, nodes.Left(c.by))
	expiresSooner := gate.Timed && gate.Left < pause
	if expiresSooner && gate.Holder != wire.Reserved {
		return false, nil
	}
	select {
	case <-time.After(pause):
		return true, nil
	case <-via.List.Signal():
	case <-ctx.Done():
	case <-nodes.Context().Done():
	}
	return false, nodes.Err(ctx)
}

// mayHaveRecovered reports whether a node that has refused all acquires has answered a survey. That is another reason
// for a waiter to pass the gate: only an acquire shows that the node accepts them again, and a standby would never
// send it one.
func (c *gateCheck) mayHaveRecovered(v *nodeset.Vacancies) bool {
	return slices.ContainsFunc(c.advisers.Nodes.All(), func(n *nodeset.Node) bool {
		return v.HasVoted(n) && n.Stats().Refusing != nil
	})
}
