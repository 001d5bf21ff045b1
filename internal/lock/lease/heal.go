package lease

import (
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// healMissing stores the token again on the nodes that lacked it in this closed round, and lets healLate do the same
// for nodes that answer later. The healed nodes count from the next round on. The caller holds lease.mu.
func (x *operation) healMissing() {
	x.heals = true
	for i := range x.lease.on {
		if x.shouldHeal(x.round.Reason(i)) {
			x.lease.heal(i)
		}
	}
	if x.round.Won() {
		for _, i := range x.lacking {
			x.lease.heal(i)
		}
	}
}

// healLate handles an answer of node i that came after the round was decided. If the node needs healing, healLate heals the
// node, or notes it for healMissing. The caller holds lease.mu.
func (x *operation) healLate(i int, reason error) {
	lacksWonToken := x.round.Won() && x.shouldHeal(reason)
	switch {
	case !x.heals: // healMissing has not run yet, so leave the healing to it
		if lacksWonToken {
			x.lacking = append(x.lacking, i)
		}
	case lacksWonToken, reason == errForgot:
		x.lease.heal(i)
	}
}

// shouldHeal reports whether a node that failed for this reason should be healed. Healing after a lost round could
// hide the loss of the lease. So after a lost round, unless a restart explains the missing key, a node is healed only
// if a quorum has replied and no connection has broken.
func (x *operation) shouldHeal(reason error) bool {
	if x.round.Won() {
		return reason == ErrMissing || reason == ErrOtherToken || isTransient(reason)
	}
	if reason == errForgot {
		return true
	}
	tally := x.round.Tally()
	hasBroken := func(n *nodeset.Node) bool { return errors.Is(x.round.Reason(n.Index), node.ErrBroken) }
	lostConnection := slices.ContainsFunc(x.lease.nodes.All(), hasBroken)
	conclusive := x.round.Cause() == nil && !lostConnection && tally.Granted+tally.Refused >= tally.Quorum
	return reason == ErrMissing && conclusive
}

// healing is one try to store a token again on a node that lacks it, for the time that the lease has left. A healing
// never overwrites another token, does not extend the validity, and is not a vote. Once it is submitted, only its Take
// and Answer write its fields.
type healing struct {
	lease  *Lease
	node   int
	plain  bool     // send SET NX, which costs the server far less than the script
	owed   bool     // the healing is a debt in the node's ledger, and is entered there again if it fails
	of     *backlog // is told of the healing's progress, if the healing is a restore
	stored bool     // the result: the node has the token or the hold, or no longer needs either
	taken  bool     // the result: the node has another token

	retryIn time.Duration // the delay before a retry if the node has another token; 0 for no retry
	stage   stage         // Lease.stage when the command was sent, to notice if the lease has ended since
	until   clock.Instant // Lease.until at that time
	event   event
}

// Another token on a minority usually belongs to a rival's attempt, which is about to be rolled back. If that token
// left the lease with a bare quorum, the failure of one more node would lose the lease. So a healing is retried four
// times.
const (
	firstHealRetry = 32 * time.Millisecond
	lastHealRetry  = 256 * time.Millisecond
)

// heal gives the token back to node i. It never blocks.
func (l *Lease) heal(i int) { (&healing{lease: l, node: i, retryIn: firstHealRetry}).submit() }

func (h *healing) submit() {
	nodes := h.lease.nodes
	call := &node.Call{Owner: h, Class: node.Renew, Key: h.Key(), Restores: h.of != nil}
	if nodes.Node(h.node).Submit(call, nodes.Now()) != nil {
		h.end()
	}
}

// Key returns the lease's key, or node.AnyKey if the lease has several.
func (h *healing) Key() string { return h.lease.onlyKey() }

// FirstKey returns the first key of the lease, as stored.
func (h *healing) FirstKey() string { return h.lease.storedKey(0) }

// IsStored reports whether the node has the token or the hold, or no longer needs either. Call it after Answer.
func (h *healing) IsStored() bool { return h.stored }

func (h *healing) end() {
	if h.of != nil {
		h.of.open.Done()
	}
}

// Take returns the command to send. It declines, and sets h.stored, if the lease is by now neither held nor within its
// MinHold, or if the node is a second address of another node's server (Guard.SameServer).
func (h *healing) Take(*node.Call) (cmd wire.Command, wanted bool) {
	l, now := h.lease, h.lease.nodes.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	token, former := l.token, l.former
	left := l.until.Left(now)
	mode, effect, ttl := wire.Heals, takes, l.table.cfg.Drift.TTLFor(left)
	cmd.Late = wire.Blocking
	if l.repeats {
		cmd.Late = wire.Harmful
	}
	if l.stage == kept {
		token, former = l.holdToken(), l.token
		left = l.minHoldEnd().Left(now)
		mode, effect, ttl = wire.Holds, keeps, l.holdTTL(now)
		cmd.Late = keepCmd.late
	}
	hasEnded := l.stage != held && l.stage != kept
	if left <= 0 || hasEnded || l.nodes.Guard.SameServer(h.node) != nil {
		h.stored = true
		h.end()
		return cmd, false
	}
	l.on[h.node].open++
	h.stage, h.until = l.stage, l.until
	h.event = event{effect: effect, open: true, set: now.Since(l.start), ttl: ttl}
	if h.plain {
		cmd.Set = wire.Set{Key: l.keys[0], Token: token, TTL: ttl}
	} else {
		cmd.Args = l.renewArgs(token, former, ttl, mode)
	}
	return cmd, true
}

// Answer records the node's answer. If SET NX has found an existing key, or a new primary refuses writes, Answer submits the
// healing again with the script, because only the script tells whose token the key holds.
func (h *healing) Answer(_ *node.Call, from node.Answer) {
	l, e := h.lease, h.event
	e.intercepted = from.Intercepted
	switch {
	case from.Unsent:
		e.delivery = unsent
	case from.Err != nil:
		e.delivery = cutOff
	case !h.plain:
		e.outcome = wire.ReadRenewal(from.Reply).Outcome
	case wire.ReadSet(from.Reply).Outcome == wire.Done:
		e.outcome = wire.Healed
	}
	l.mu.Lock()
	if e.outcome == wire.Shown {
		e.ttl = wire.ReadRenewal(from.Reply).Left
		e.outcome = h.judgeShown(e.ttl)
	}
	h.judge(&e)
	if e.outcome == wire.Healed && l.stage == freed {
		// A command that was resent after NOSCRIPT or a redirection may have stored the token after the release.
		// Treat the healing as unanswered, so that the node is sent another release.
		e.delivery = cutOff
	}
	switch owed := l.learn(h.node, &e); owed {
	case releaseNow, releaseUntilExpiry, releaseAgain:
		l.owe(h.node, owed, listDuty{})
	case holdNow, holdAgain:
		if h.owed && !l.nodes.Node(h.node).Stopping() { // [Table.restore] retries its own healings, so they need no debt
			l.oweHold(h.node, owed)
		}
	}
	hasToken := e.outcome == wire.Done || e.outcome == wire.Healed
	h.stored = hasToken && l.stage == h.stage
	h.taken = e.outcome == wire.OtherToken
	mayRetry := h.retryIn > 0 && h.retryIn <= lastHealRetry
	if h.taken && l.stage == held && mayRetry {
		time.AfterFunc(h.retryIn, (&healing{lease: l, node: h.node, retryIn: 2 * h.retryIn}).submit)
	}
	l.mu.Unlock()
	if h.of != nil && from.Err == nil {
		h.of.noteAnswer()
	}
	mayShowKey := wire.RefusesWrites(from.Reply.Err()) && l.nodes.Guard.Identity(h.node).Replaced
	if h.plain && from.Err == nil && (from.Reply.Kind == wire.Nil || mayShowKey) {
		h.plain, h.event = false, event{}
		h.submit()
		return
	}
	h.end()
}

// judge records what the healing has shown about the time in which the node lacked the token. The caller holds lease.mu.
func (h *healing) judge(e *event) {
	l, now := h.lease, h.lease.nodes.Now()
	switch p := &l.on[h.node]; {
	case l.forgot(h.node):
		if e.outcome != wire.Unknown || e.delivery == cutOff {
			l.noteGap(h.node, e.outcome, now)
		}
	case e.effect == keeps && e.outcome == wire.Healed && !l.until.Over(now) && !l.holdMayBeOver(now):
		// The release was cut off, and its owed hold has found the key free. The repeated release will find that hold.
		p.lacked = true
	}
}

// judgeShown returns Done if a key that the node has refused to extend may last as long as was asked, and otherwise Unknown.
// The node has read its TTL at some instant of the round trip, so the lease relies only on the earliest, and may end that much
// sooner. The caller holds lease.mu.
func (h *healing) judgeShown(left time.Duration) wire.Outcome {
	l, now := h.lease, h.lease.nodes.Now()
	sent := l.start.Add(h.event.set)
	if left+now.Since(sent) < h.event.ttl || l.mayBeFormerPrimary(h.node) {
		return wire.Unknown
	}
	if wasRenewed := l.until.Since(h.until) > 0; l.stage == held && !wasRenewed {
		l.until = clock.Earlier(l.until, l.table.cfg.Drift.Until(sent, left))
		l.setTimer(now)
	}
	return wire.Done
}

// mayBeFormerPrimary reports whether node i may refuse writes because it has lost its replicas to a successor. That is so if
// it may have restarted rather than failed over, or if another run has come between it and the last that had the token.
// A Cluster can count as Replaced after a restart too, since its other primaries go on answering.
func (l *Lease) mayBeFormerPrimary(i int) bool {
	id, confirmed := l.nodes.Guard.Identity(i), l.start.Add(l.on[i].set)
	return !id.Replaced || id.Runs > l.on[i].run+1 || l.nodes.Node(i).IsCluster() && id.Booted.Since(confirmed) > 0
}
