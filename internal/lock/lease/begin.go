package lease

import (
	"context"
	"fmt"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/wire"
)

// Grants is a won round of [Lease.Acquire] or [Lease.Swap].
type Grants struct {
	operation *operation

	// Outlast means that Swap has found a key with more time left than the lease's TTL, and has not shortened that time.
	Outlast bool
}

// Overrule declares the round lost for this cause. It takes the place of [Lease.Begin].
func (g Grants) Overrule(cause error) *Failure {
	x := g.operation
	x.lease.mu.Lock()
	x.round.Overrule(cause)
	x.lease.mu.Unlock()
	return x.kind.failure()
}

// Begin marks the lease as held, with a validity that ends at until. It fails if that instant has passed, or the nodes
// have been shut down.
//
// Normally Begin sends nothing. But if a connection that carried a grant has ended, a node has told of a flush, or the
// nodes have stored different fences, the grants are not enough. Failing would let a rival take the key, so Begin confirms
// the token in another round instead. The confirmation takes up to a node timeout, and stops when ctx ends.
func (l *Lease) Begin(ctx context.Context, grants Grants, until clock.Instant) *Failure {
	first := grants.operation
	if l.chooseFence(ctx, first.fences) {
		err := l.accept(first, until)
		if err == nil {
			first.retire()
			return nil
		}
		if err != round.ErrStale {
			return first.kind.failure()
		}
	}
	if first.cmd == resumeCmd {
		return l.confirm(ctx, resumeCmd, until)
	}
	return l.confirm(ctx, confirmCmd, until)
}

// confirm sends rounds of renewals that carry the fence until a round stands, and then begins the lease. It returns a
// failure once a round is not worth repeating, or the node timeout is over.
func (l *Lease) confirm(ctx context.Context, cmd *command, until clock.Instant) *Failure {
	by := l.nodes.Deadline(l.nodes.Now(), l.nodes.TimeoutFor(l.ttl))
	for {
		l.mu.Lock()
		e := l.newExtension(cmd, l.nodes.Now(), l.ttl, wire.Extends)
		l.mu.Unlock()
		e.round.Run(ctx, by)
		if e.round.Won() && l.accept(&e.operation, until) == nil {
			return nil
		}
		if e.shouldRepeat(by) {
			continue
		}
		f := e.failure()
		if cmd == confirmCmd && f.Cause == nil && f.Has(ErrMissing) {
			f.Transient = true // some nodes have lost the token, so the key may be free there and a new acquire may succeed
		}
		return f
	}
}

// accept begins the lease after a won round. If it cannot, it marks the round as lost and returns the cause.
func (l *Lease) accept(x *operation, until clock.Instant) (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.nodes.Now()
	l.until = until // needs no cap for MaxHold, which is never shorter than the TTL
	switch {
	case until.Over(now):
		err = fmt.Errorf("answered after %v of a %v ttl", clock.Rounded(now.Since(l.start)), l.ttl)
	// The lease enters the table before its votes are checked, so that no restart of a node is missed: an earlier restart
	// voids the node's vote, and a later one starts a restore, which finds the lease in the table.
	case !l.table.add(l):
		err = nodeset.ErrClosed
	case !x.stands(now), x.cmd.effect == takes && x.hasMissedNotice():
		l.table.remove(l)
		err = round.ErrStale
	}
	if err != nil {
		x.round.Overrule(err)
		return err
	}
	l.planRenewal(l.start, l.ttl)
	l.stage = held
	l.startTimer(now)
	if x.hasMissedNotice() { // to confirm once more could go on for ever, if a distant node keeps flushing
		l.table.spawn(func() { l.table.recheckTokens(l.table.checkTokens([]*Lease{l})) })
	}
	if len(l.places) > 0 {
		l.table.cfg.Lines.Hold(l.places, l.Token(), l.Permit())
	}
	if x.cmd != resumeCmd || l.isReplacement() {
		x.healMissing()
	}
	return nil
}
