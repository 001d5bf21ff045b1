package lease

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// operation is one round of a lease, and holds the state that all kinds of round have in common. Each kind is the
// node.Owner of its calls, so the nodes call the kind's Take and then its Answer on their own goroutines, even after
// the round was closed.
type operation struct {
	lease *Lease
	round round.Round
	kind  kind       // the acquisition, extension or deletion that embeds this operation
	pool  *sync.Pool // the pool to which kind is returned; nil if kind is not reused
	cmd   *command
	args  []any         // the command's arguments; nil if they are built only when a call is sent
	ttl   time.Duration // the TTL that the command sets; 0 for a release that leaves no hold

	notices uint32 // of the table, when the round began

	caller context.Context // the caller's ctx, whose values the client's hooks may read; set before the first send

	// Guarded by lease.mu.
	fences  fenceTally // the fences of the grants that were counted
	loss    *timeLoss  // the nodes on which the key had less TTL left than drift explains; nil if there are none
	heals   bool       // [operation.healMissing] has run, so a node that answers from now on is healed at once
	lacking []int      // nodes that reported a missing token after the round was won, and wait for healMissing
	retired bool       // the caller no longer uses the operation
}

// kind is an *acquisition, *extension or *deletion.
type kind interface {
	node.Owner
	failure() *Failure
}

// begin starts the round. It withdraws the calls of the previous round that are still queued, because they must not
// overtake the new calls. The caller holds l.mu.
func (x *operation) begin(l *Lease, k kind, cmd *command, start clock.Instant, ttl time.Duration) {
	x.lease, x.kind = l, k
	x.cmd, x.ttl, x.notices = cmd, ttl, l.table.notices.Load()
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

// onlyKey returns the key of the lease if there is only one, counting all permits of a key as that key. For a lease
// with several keys it returns node.AnyKey.
func (l *Lease) onlyKey() string {
	key := wire.KeyOf(l.storedKey(0))
	for i := 1; i < len(l.keys); i++ {
		if wire.KeyOf(l.storedKey(i)) != key {
			return node.AnyKey
		}
	}
	return key
}

// FirstKey returns the first key of the lease, as stored.
func (x *operation) FirstKey() string { return x.lease.storedKey(0) }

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
// withdrawn. The check and the note both happen under the mutex, so a release either sees the call or stops it.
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

// withheld returns why node i has no vote in this round, or nil if the node may vote.
func (x *operation) withheld(i int) (why error) {
	l, g := x.lease, x.lease.nodes.Guard
	switch {
	case x.cmd.op == OpAcquire:
		request := guard.Request{TTL: x.ttl, MinHold: l.minHold, Key: l.keyName(0)}
		standing := g.Judge(i, request, x.round.Start())
		if standing.IsPause() { // the node was too young to vote when the round began, but may be old enough by now
			standing = g.Judge(i, request, l.nodes.Now())
		}
		if why = standing.Err(); !standing.IsWithheld() || standing.Reason == guard.Flushed { // a flush must raise no alert
			return why
		}
	case x.cmd == resumeCmd && g.StartedSince(i, l.start): // Resume continues a lease, so earlier restarts do not matter
		why = errRestartedInCall
	default:
		return g.SameServer(i)
	}
	l.table.cfg.Observer.VoteWithheld(l.nodes.Node(i).Name, wire.KeyOf(l.storedKey(0)), why)
	return why
}

func (x *operation) read(i int, cmd *command, from *node.Answer) answer {
	x.round.NoteLink(i, from.Via)
	if from.Known && !x.lease.nodes.Node(i).IsCluster() { // one primary must not vouch for the others
		x.lease.nodes.Guard.Heard(i, x.round.Start())
	}
	return cmd.answerTo(from, len(x.lease.keys))
}

// checkGrant turns a grant for an acquire into a failure if node i may have lost keys too recently, or is about to evict.
func (x *operation) checkGrant(i int, a *answer, identified bool) {
	if a.vote != round.Granted || x.cmd.class != node.Acquire {
		return
	}
	switch {
	case !identified:
		a.err = cmp.Or(x.lease.nodes.Guard.Denial(i), errUnidentified)
	case x.round.IsStale(i): // the node has disconnected or restarted since the call was sent, so check its age again
		a.err = x.withheld(i)
	case x.hasMissedNotice(): // the key may be free only because of a flush
		a.err = x.withheld(i)
	case x.lease.nodes.Node(i).IsCluster(): // the call may have followed a slot that has lost its date, so check again
		a.err = x.withheld(i)
	case x.lease.nodes.Guard.Memory(i).MayEvict(): // the server may have told how full it is just before this reply
		a.err = x.withheld(i)
	}
	if a.err != nil {
		a.vote = round.Failed
	}
}

// record stores the outcome of call i in the lease, and counts the vote if the round is still open. It reports
// whether the vote was counted. If the node is now owed a release, list says what that release must do for the
// waiting list. The caller holds lease.mu.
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
		l.latest = nil // otherwise the lease would keep the round in memory
	}
	return counted
}

// Behind a go-redis client that hides its connections, a node may restart unnoticed and forget its vote. So the node's
// vote on an acquire counts only for this long after the start of the round.
const (
	// restartTime is too short for this sequence: a node votes for this lease, restarts, and is healed by another
	// holder of the key; then a second node loses that holder's token, and votes for this lease too. The lease would
	// count both votes, although the first node now has the other holder's token.
	restartTime = 10 * time.Millisecond

	// loneVoteTime replaces restartTime if there is only one node, because then no vote comes later. A restart after
	// the vote is no worse than a restart while the lock is held, provided that it is noticed as quickly. So the limit is
	// the interval at which a holder checks the node for restarts.
	loneVoteTime = node.WatchedPeriod
)

// stands reports whether a quorum of the grants of a won round still counts. The caller holds lease.mu.
func (x *operation) stands(now clock.Instant) bool {
	nodes, voteTime, age := x.lease.nodes, restartTime, now.Since(x.round.Start())
	if nodes.Len() == 1 {
		voteTime = loneVoteTime
	} else if age > nodes.Pulse.Allow(max(guard.Grace, nodes.Timeout())) {
		return false // the pulse has stretched the round, so a machine that has voted may have rebooted without a word
	}
	trustOpaque := x.cmd.effect != takes || age <= voteTime || nodes.Guard.Off
	return x.round.Stands(trustOpaque)
}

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

func (l *Lease) userError(f *Failure) error { return l.table.cfg.Error(l.Keys(), f) }

// retire ends the caller's use of a closed round. The round goes back to its pool once all its calls have ended.
func (x *operation) retire() {
	l := x.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	x.retired = true
	x.recycle()
}

// recycle puts a round into its pool if nothing refers to the round any more. Another lease may then use the round,
// so the caller must not touch x again. The caller holds lease.mu.
func (x *operation) recycle() {
	if x.retired && x.pool != nil && x.round.IsComplete() {
		x.caller = nil
		x.pool.Put(x.kind)
	}
}
