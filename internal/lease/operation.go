package lease

import (
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
	"github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/nodeset"
	"github.com/redlock-go/redlock/internal/round"
	"github.com/redlock-go/redlock/internal/wire"
)

// operation is one round of a lease, with what all its kinds have in common. Each kind is the node.Owner of its
// calls, so the nodes call its Take and then its Answer on their goroutines, even after the round was closed.
type operation struct {
	lease *Lease
	round round.Round
	kind  kind       // what this is a part of
	pool  *sync.Pool // of that kind; nil if it is not reused
	cmd   *command
	args  []any         // nil for commands that are encoded when they are sent
	ttl   time.Duration // 0 for a release without MinHold

	caller context.Context // see Context; set before the first send

	// Guarded by lease.mu.
	fences  fenceTally // of the grants that were counted
	loss    *timeLoss  // nil while all nodes have kept time
	heals   bool       // healMissing has been called
	lacking []int      // nodes that may need healing, by answers between the verdict and healMissing
	retired bool       // the caller no longer uses it
}

// kind is an *acquisition, *extension or *deletion.
type kind interface {
	node.Owner
	failure() *Failure
}

// begin starts the round. Calls of the former one that are still queued are withdrawn, because they must not
// overtake the new ones. The caller holds l.mu.
func (x *operation) begin(l *Lease, k kind, cmd *command, start clock.Instant, ttl time.Duration) {
	x.lease, x.kind = l, k
	x.cmd, x.ttl = cmd, ttl
	isRelease := cmd.op == OpRelease
	l.table.rounds.Begin(&x.round, round.Spec{
		Mutex: &l.mu, Owner: k, Start: start, MustArrive: isRelease,
		Class: cmd.class, Key: l.onlyKey(), Deletes: cmd.effect == deletes,
	})
	l.withdraw()
	if !isRelease {
		l.latest = x
	}
}

// onlyKey returns the key of a lease that has one, whatever its permits, and otherwise node.AnyKey.
func (l *Lease) onlyKey() string {
	key := wire.KeyOf(l.storedKey(0))
	for i := 1; i < len(l.keys); i++ {
		if wire.KeyOf(l.storedKey(i)) != key {
			return node.AnyKey
		}
	}
	return key
}

// Context returns the ctx of the application's call that has begun the round, or nil.
func (x *operation) Context() context.Context { return x.caller }

// withdraw stops the calls of the latest round that have not been sent. The caller holds l.mu.
func (l *Lease) withdraw() {
	if l.latest != nil {
		l.latest.round.Withdraw()
		l.latest = nil
	}
}

// depart notes that call i, which may store the token, is about to be sent. It returns false if the round was
// withdrawn. Both happen under the mutex, so a release either sees the call or stops it.
func (x *operation) depart(i int) bool {
	l := x.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	if !x.round.Depart(i) {
		return false
	}
	l.on[i].open++
	return true
}

// withheld returns why node i has no vote in this round, or nil if it has one.
func (x *operation) withheld(i int) (why error) {
	l, g := x.lease, x.lease.nodes.Guard
	request := guard.Request{TTL: x.ttl, MinHold: l.minHold}
	switch {
	case x.cmd == resumeCmd && g.StartedSince(i, l.start): // it continues a lease, so age does not matter
		why = errRestartedInCall
	case x.cmd.op == OpAcquire && g.Withheld(i, request, x.round.Start()) != nil: // for old nodes this saves the clock
		if young := g.Withheld(i, request, l.nodes.Now()); young != nil {
			why = nodeset.WithheldError{Reason: young}
		}
	}
	if why == nil {
		return g.SameServer(i)
	}
	l.table.cfg.Observer.VoteWithheld(l.nodes.Node(i).Name, wire.KeyOf(l.storedKey(0)), why)
	return why
}

// read interprets what node i has answered to cmd.
func (x *operation) read(i int, cmd *command, from *node.Answer) answer {
	if from.Known {
		x.lease.nodes.Guard.Heard(i, x.round.Start())
	}
	return cmd.answerTo(from, len(x.lease.keys))
}

// checkGrant turns a grant for an acquire into a failure if node i may have restarted too recently.
func (x *operation) checkGrant(i int, a *answer, identified bool) {
	if a.vote != round.Granted || x.cmd.class != node.Acquire {
		return
	}
	switch {
	case !identified:
		a.err = errUnidentified
	case x.round.IsStale(i): // a restart may have been noticed since the call left
		a.err = x.withheld(i)
	}
	if a.err != nil {
		a.vote = round.Failed
	}
}

// record takes the outcome of call i: always for the lease, and for the round while that is open. It reports
// whether the vote was counted. If the node is owed a release, that serves the waiting list as list says. The
// caller holds lease.mu.
func (x *operation) record(i int, a *answer, list listDuty) (counted bool) {
	l := x.lease
	owed := l.learn(i, &event{
		effect: x.cmd.effect, delivery: a.delivery, outcome: a.Outcome, open: x.round.HasDeparted(i),
		set: x.round.Start().Since(l.start), ttl: x.ttl, intercepted: a.intercepted,
	})
	l.owe(i, owed, list)

	counted = x.round.Record(i, a.vote, a.err)
	if counted && a.vote == round.Granted {
		x.fences.add(a.Fence)
	}
	if l.latest == x && x.round.IsComplete() {
		l.latest = nil // or the lease would keep the round in memory
	}
	return counted
}

// A client that hides its connections does not show a restart, so its vote on an acquire counts only for a moment.
const (
	// restartTime is less than a server needs to restart and to get the key of another holder back. That holder
	// could otherwise leave this lease a node whose vote comes later.
	restartTime = 10 * time.Millisecond

	// loneVoteTime applies to a single node, where there is no later vote. A restart after its vote is like one after
	// the grant, provided that the holder asks the node again as soon as if it had held the lock since.
	loneVoteTime = node.WatchedPeriod
)

// stands reports whether a quorum of the grants of a won round still counts. The caller holds lease.mu.
func (x *operation) stands(now clock.Instant) bool {
	nodes, voteTime := x.lease.nodes, restartTime
	if nodes.Len() == 1 {
		voteTime = loneVoteTime
	}
	trustOpaque := x.cmd.effect != takes || now.Since(x.round.Start()) <= voteTime || nodes.Guard.Off
	return x.round.Stands(trustOpaque)
}

// shouldRepeat reports whether a closed round is worth repeating, and time is left for that.
func (x *operation) shouldRepeat(by nodeset.Deadline) bool {
	return x.round.IsWorthRepeating() && x.lease.nodes.Left(by) > 0
}

// failure describes a round that is closed and not won.
func (x *operation) failure() *Failure {
	l, r := x.lease, &x.round
	elapsed := l.nodes.Now().Since(r.Start())
	f := &Failure{
		Op: x.cmd.op, TTL: x.ttl, Elapsed: elapsed, Tally: r.Tally(), Reasons: make([]error, l.nodes.Len()),
		Cause: r.Cause(), Denied: r.Tally().Blocked(), Transient: r.IsWorthRepeating(),
		Key: l.storedKey(0), RoundTime: elapsed,
	}
	for i := range f.Reasons {
		f.Reasons[i] = r.Reason(i)
	}
	return f
}

// userError returns a failure as users get it.
func (l *Lease) userError(f *Failure) error { return l.table.cfg.Error(l.Keys(), f) }

// retire ends the caller's use of a closed round. It goes to the pool once all its calls have ended.
func (x *operation) retire() {
	l := x.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	x.retired = true
	x.recycle()
}

// recycle puts a round into its pool if nothing refers to it any more. From then on another lease may use it,
// so the caller, who holds lease.mu, must not touch x again.
func (x *operation) recycle() {
	if x.retired && x.pool != nil && x.round.IsComplete() {
		x.caller = nil
		x.pool.Put(x.kind)
	}
}
