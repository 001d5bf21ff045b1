package redlock

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/count"
	"github.com/redlock-go/redlock/internal/lock/jobretry"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/wire"
)

// After a restart, the votes may not show that a call's work is under way or done. This file asks the nodes for such a run,
// so that the call is refused instead of repeating it. It leaves out calls with Permits, which one run does not refuse.

// nextRunDue is the last part of a hold, in which the next run of the work may be due.
const nextRunDue = time.Second

// findLostHold returns a refusal if a node has a hold that the other nodes may have lost in a restart, so that they would
// outvote it. If all nodes are older than the hold, or a quorum of old nodes lacks it, the votes decide, because a single node may
// keep a hold for too long.
func (l *Locker) findLostHold(ctx context.Context, q *request) *lease.Failure {
	if q.minHold <= nextRunDue || l.nodes.Len() == 1 {
		return nil
	}
	since, r := l.nodes.Now().Add(-q.minHold), q.forGuard()
	if l.nodes.HaveAllRunSince(since) {
		return nil
	}
	votesDecide := func(keys []nodeset.Readings, _ int) bool {
		showHolder := keys[0].OnQuorum(l.nodes.Quorum).Holds && l.nodes.QuorumIn(r, l.nodes.Now()) == 0
		return showHolder || l.nodes.HaveAllRunSince(since) || l.oldNodesWithoutHold(keys[0], since) >= l.nodes.Quorum
	}
	keys := l.readKeys(ctx, q, votesDecide)
	if keys == nil || votesDecide(keys, 0) {
		return nil
	}
	for i, hold := range keys[0].ByNode {
		lacksHold := func(key nodeset.Readings) bool { return key.ByNode[i].Token != hold.Token }
		mayHaveLostIt := func(n *nodeset.Node) bool { return n.Index != i && !l.nodes.HasRunSince(n.Index, since) }
		isOfThisWork := wire.IsReleased(hold.Token) && !slices.ContainsFunc(keys, lacksHold) // other work may share some keys
		if isOfThisWork && hold.Left > nextRunDue && slices.ContainsFunc(l.nodes.All(), mayHaveLostIt) {
			return l.refusalBy(hold, q, 0, keys[0]).WithCause(jobretry.ErrHasRun)
		}
	}
	return nil
}

// oldNodesWithoutHold counts the nodes that have answered without a hold, and have run since then.
func (l *Locker) oldNodesWithoutHold(key nodeset.Readings, since clock.Instant) int {
	return count.Where(l.nodes.All(), func(n *nodeset.Node) bool {
		r := key.ByNode[n.Index]
		return r.Answered && !wire.IsReleased(r.Token) && l.nodes.HasRunSince(n.Index, since)
	})
}

// findHolder returns a refusal if a quorum has one token in a key, whether or not these nodes may vote. A call that does not wait for
// a holder asks before it waits for a pause. Otherwise it would outwait a job that has restored its key, and run the job again.
func (l *Locker) findHolder(ctx context.Context, q *request) *lease.Failure {
	for k, key := range l.readKeys(ctx, q, nil) {
		if holder := key.OnQuorum(l.nodes.Quorum); holder.Holds && (!q.shared || holder.Token != wire.Readers) {
			return l.refusalBy(holder, q, k, key)
		}
	}
	return nil
}

// readKeys returns nil for a call with Permits, and if ctx or Close ends the call, which its next step notices. enough is that of
// [nodeset.Set.Inspect].
func (l *Locker) readKeys(ctx context.Context, q *request, enough func([]nodeset.Readings, int) bool) []nodeset.Readings {
	if q.permits > 1 {
		return nil
	}
	timeout := l.timeoutOf(q)
	if deadline, ok := ctx.Deadline(); ok { // a single slow node must leave the others time to vote
		timeout = min(timeout, time.Until(deadline)/2)
	}
	keys, _ := l.nodes.Inspect(ctx, l.leases.StoredKeys(q.keys), timeout, enough)
	return keys
}

// refusalBy returns the failure of an attempt that the nodes with the holder's token in stored key k have refused, and in
// which the gate has named the holder.
func (l *Locker) refusalBy(holder wire.Reading, q *request, k int, found nodeset.Readings) *lease.Failure {
	f := &lease.Failure{
		Op: lease.OpAcquire, TTL: q.ttl, Denied: true, Key: l.leases.StoredKeys(q.keys)[k],
		Gate:    &wire.Result{Outcome: wire.OtherToken, Holder: holder.Token, Timed: holder.Left >= 0, Left: holder.Left},
		Tally:   round.Tally{Nodes: l.nodes.Len(), Quorum: l.nodes.Quorum},
		Reasons: slices.Repeat([]error{round.ErrNotAsked}, l.nodes.Len()),
	}
	for i, r := range found.ByNode {
		if r.Holds && r.Token == holder.Token {
			f.Reasons[i] = lease.ErrOtherToken
			f.Tally.Refused++
		}
	}
	return f
}
