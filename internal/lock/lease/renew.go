package lease

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// Renewal reports a renewal to the Observer. It has the fields of redlock.RenewalInfo.
type Renewal struct {
	Key     string
	Elapsed time.Duration
	Late    time.Duration // how long after it was due an automatic renewal began
	Until   time.Time
	Nodes   int
	Err     error
}

// renewalState is what a lease knows of its renewals. Lease.mu guards all fields except position.
type renewalState struct {
	auto     bool          // the lease is renewed automatically; never changes after Init
	final    bool          // the latest renewal lasts until the end of MaxHold, so no more are planned
	queued   bool          // an automatic renewal is due, but waits for the pacer, which limits concurrent renewals
	running  bool          // a renewal is under way; renewals of one lease do not overlap
	position int32         // the lease's position in the queue of due renewals; only package pacer uses this field
	failures int           // how many renewals in a row have failed
	next     clock.Instant // when the next automatic renewal is due
	err      error         // the error of the last renewal; nil if that renewal succeeded
	done     chan struct{} // closed when the running renewal ends; nil if no caller is waiting
}

// Renew sets the TTL to ttl on the nodes that have the token, and moves Until if a quorum has confirmed the TTL. If
// refusals rule out a quorum, the lease is lost; after other failures it stays held, and Renew tries again for up to
// patience. redlock.Lock.Renew has the whole contract.
func (l *Lease) Renew(ctx context.Context, ttl, patience time.Duration) error {
	if err := l.awaitTurn(ctx); err != nil {
		return err
	}
	begin := l.nodes.Now()
	result := l.renew(ctx, ttl, l.limitPatience(patience, ttl, begin))
	if result.Err != nil && ctx.Err() == nil && l.Err() == nil {
		l.table.outage.note(begin, l.nodes.Now())
	}
	l.table.cfg.Observer.RenewalDone(ctx, result)
	return result.Err
}

// awaitTurn waits until no other renewal is running, and then marks the caller's renewal as running. It fails if ctx
// or the lease has ended. Two concurrent renewals could reach the nodes in different orders, and the lease would
// trust the longer TTL.
func (l *Lease) awaitTurn(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		l.checkTime(l.nodes.Now())
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("redlock: renew %s: %w", keyname.List(l.Keys()), ctx.Err())
		case l.stage != held:
			return l.err
		case !l.renewal.running:
			l.leavePacer()
			l.renewal.running = true
			return nil
		case l.renewal.done == nil:
			l.renewal.done = make(chan struct{})
		}
		done := l.renewal.done
		l.mu.Unlock()
		select {
		case <-done:
		case <-ctx.Done():
		}
		l.mu.Lock()
	}
}

// renew makes one try, and further tries that end within patience. The caller has set l.renewal.running, and renew clears it.
func (l *Lease) renew(ctx context.Context, ttl, patience time.Duration) Renewal {
	l.nodes.Pulse.Hold()
	defer l.nodes.Pulse.LetGo()
	begin := l.nodes.Now()
	by, end := l.nodes.Deadline(begin, l.nodes.TimeoutFor(ttl)), l.nodes.Deadline(begin, patience)
	e := l.tryRenewal(ctx, ttl, by)
	// A busy process stretches the pulse, but not the validity that the patience must spare.
	for pause := leastPause; l.nodes.Now().Since(begin) < patience && e.awaitRetry(ctx, pause, end); pause = min(2*pause, mostPause) {
		by.At = min(l.nodes.Pulse.Now()+by.Timeout, end.At)
		next := l.tryRenewal(ctx, ttl, by)
		// The end of the patience can cut the last try short. Its timeout would hide why the tries before it have failed.
		if isCutShort := !next.round.Won() && l.nodes.Left(end) <= 0 && ctx.Err() == nil && l.Err() == nil; !isCutShort {
			e = next
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	now, state := l.nodes.Now(), &l.renewal
	elapsed := now.Latency(begin)
	if e.round.Won() {
		state.failures, state.err = 0, nil
	} else {
		cfg := &l.table.cfg
		delay := waiting.Backoff(cfg.BackoffBase, cfg.BackoffMax, state.failures, l.nodes.Chance.Float64(""))
		state.next = now.Add(min(delay, max(time.Millisecond, l.until.Left(now)/4))) // leave time for more retries
		state.failures++
		state.err = l.userError(e.failure().After(elapsed))
	}
	if state.done != nil {
		close(state.done)
	}
	state.running, state.done = false, nil
	l.setTimer(now)
	return Renewal{Key: l.Key(), Elapsed: elapsed, Until: l.until.Time(), Nodes: l.countHolders(), Err: state.err}
}

// tryRenewal runs rounds until a round is won, a lost round is not worth repeating, or the deadline is over. It returns the last.
func (l *Lease) tryRenewal(ctx context.Context, ttl time.Duration, by nodeset.Deadline) (e *extension) {
	// A node that has lost the key is healed and asked again. Healing may fail every time, so the number of rounds is limited.
	for range 1 + 2*l.nodes.Len() {
		e = l.newRenewal(ttl)
		e.caller = ctx
		e.round.Run(ctx, by)
		l.applyRenewal(e)
		if !e.shouldRepeat(by) {
			break
		}
	}
	return e
}

// newRenewal makes a round of a renewal. The nodes must not keep the key beyond MaxHold, so the last renewal before
// MaxHold ends has a shorter TTL.
func (l *Lease) newRenewal(ttl time.Duration) *extension {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.nodes.Now() // the validity counts from here, so read the clock before anything is sent
	if l.maxHold > 0 {
		ttl = min(ttl, max(l.table.cfg.MinTTL, wholeMillis(l.maxHoldEnd().Left(now))))
	}
	cmd, mode := renewCmd, wire.Extends
	if ttl < l.longest || l.resumed && ttl < l.table.cfg.MaxTTL {
		cmd, mode = shortenCmd, wire.Resets
	}
	l.checkTime(now)
	e := l.newExtension(cmd, now, ttl, mode)
	if l.stage != held {
		e.round.Cancel(l.err)
		l.withdraw()
		return e
	}
	l.longest = max(l.longest, ttl)
	l.renewal.final = false
	// If ttl is less than the key has left, a node may shorten the key's TTL before we hear of it. So lower l.until before sending.
	l.until = clock.Earlier(l.until, l.table.cfg.Drift.Until(now, ttl))
	l.setTimer(now)
	return e
}

// applyRenewal applies a finished round to the lease. A won round counts as lost if the lease has ended or its votes are stale.
func (l *Lease) applyRenewal(e *extension) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r, now := &e.round, l.nodes.Now()
	l.checkTime(now) // even a won round cannot save a lease whose validity has ended meanwhile
	if !r.Won() {
		l.checkKnownGaps()
	} else if isSound := l.checkGaps(); isSound {
		l.forgetGaps()
	}
	switch {
	case l.nodes.IsClosed(): // the Locker is closing, but may not have ended this lease yet
		l.beginClose()
		r.Overrule(cmp.Or(l.err, nodeset.ErrClosed))
		return
	case l.stage != held:
		r.Overrule(cmp.Or(r.Cause(), l.err))
		return
	case r.Tally().Blocked():
		l.end(dropped, l.userError(e.failure()))
		return
	case r.Won() && !e.stands(now):
		r.Overrule(round.ErrStale)
	case r.Won():
		l.extendValidity(r.Start(), e.quorumTTL())
	}
	e.healMissing()
}

// extendValidity moves l.until after a quorum has confirmed ttl in a round that began at start. The caller holds l.mu.
func (l *Lease) extendValidity(start clock.Instant, ttl time.Duration) {
	l.until = clock.Later(l.until, l.table.cfg.Drift.Until(start, ttl)) // the validity from earlier rounds may last longer
	if l.maxHold > 0 {
		l.until = clock.Earlier(l.until, l.maxHoldEnd())
		l.renewal.final = wholeMillis(l.maxHoldEnd().Left(start)) <= ttl
	}
	l.planRenewal(start, min(l.ttl, ttl))
}

type extension struct {
	operation
	outlasts bool // a key had more time left than the round's TTL; guarded by lease.mu
}

// newExtension makes a round. The caller holds l.mu.
func (l *Lease) newExtension(cmd *command, start clock.Instant, ttl time.Duration, mode wire.Mode) *extension {
	e := new(extension)
	e.begin(l, e, cmd, start, ttl)
	e.args = l.renewArgs(l.token, l.former, ttl, mode)
	return e
}

// quorumTTL returns how long a quorum is sure to keep the key after a won round. That can be less than the round's TTL, because
// an earlier renewal with a shorter TTL may still reach a node on a broken connection. The caller holds lease.mu.
func (e *extension) quorumTTL() time.Duration {
	trusted := make([]time.Duration, 0, 9) // the constant capacity avoids a heap allocation
	for i, p := range e.lease.on {
		if e.round.Vote(i) == round.Granted {
			trusted = append(trusted, p.trustedTTL(e.ttl))
		}
	}
	slices.Sort(trusted)
	return trusted[len(trusted)-e.lease.nodes.Quorum]
}

// Take returns the command to send to a node. If the node's vote is withheld, it fails the call instead.
func (e *extension) Take(c *node.Call) (cmd wire.Command, wanted bool) {
	if why := e.withheld(int(c.Index)); why != nil {
		e.Answer(c, node.Answer{Err: why, Unsent: true})
		return cmd, false
	}
	return wire.Command{Args: e.args, Late: e.cmd.late}, e.depart(int(c.Index))
}

// Answer counts the vote of a node. It also checks the key's remaining TTL, to notice if our clock has fallen behind the node's.
func (e *extension) Answer(c *node.Call, from node.Answer) {
	i, l := int(c.Index), e.lease
	reply := e.read(i, e.cmd, &from)
	e.checkGrant(i, &reply, from.Known)

	l.mu.Lock()
	if e.cmd.op == OpRenew && reply.Outcome == wire.Missing && l.forgot(i) {
		// After a restart a missing key is not a refusal: the node is healed and asked again.
		reply.vote, reply.err = round.Retry, errForgot
	}
	if l.resumed && reply.vote == round.Granted {
		l.longest = max(l.longest, min(reply.Left, l.table.cfg.MaxTTL))
	}
	loss := e.noteLostTime(i, &reply)
	if !e.record(i, &reply, listDuty{}) {
		e.healLate(i, reply.err)
	} else if reply.vote == round.Granted && reply.Left > e.ttl {
		e.outlasts = true
	}
	complete := e.round.IsComplete()
	l.mu.Unlock()

	l.table.judgeLostTime(loss, complete)
}
