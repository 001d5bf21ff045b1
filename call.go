package redlock

import (
	"cmp"
	"errors"
	"time"

	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// operation is one kind of command and the strict reading of its reply.
type operation struct {
	name    string
	sets    bool      // may put the token on a node
	deletes bool      // takes it away
	ends    bool      // the lock is over: only the node timeout cuts the call short
	mode    wire.Mode // of a renewal; if it heals a node that lost the token, the answer is no grant
	guarded bool      // the restart guard may withhold a grant
	blocked error     // class of the error when refusals alone prevent a quorum
	read    func(reply wire.Value, keys int) wire.Result
}

var (
	acquireOp    = &operation{name: "acquire", sets: true, guarded: true, blocked: ErrHeld, read: readSet}
	acquireAllOp = &operation{name: "acquire", sets: true, guarded: true, blocked: ErrHeld, read: wire.ReadAcquire}
	renewOp      = &operation{name: "renew", sets: true, mode: wire.Heals, blocked: ErrLost, read: readRenewal}
	keepOp       = &operation{name: "release", ends: true, blocked: ErrLost, read: readRenewal} // with MinHold
	releaseOp    = &operation{name: "release", deletes: true, ends: true, blocked: ErrLost, read: wire.ReadReleases}
	resumeOp     = &operation{
		name: "resume", sets: true, mode: wire.Extends, guarded: true, blocked: ErrLost, read: readRenewal,
	}
	confirmOp = &operation{ // the second round of an acquire
		name: "acquire", sets: true, mode: wire.Heals, guarded: true, blocked: ErrHeld, read: readRenewal,
	}
)

func readSet(v wire.Value, _ int) wire.Result     { return wire.ReadSet(v) }
func readRenewal(v wire.Value, _ int) wire.Result { return wire.ReadRenewal(v) }

// acquires reports whether the operation is the first round of an acquire.
func (op *operation) acquires() bool { return op == acquireOp || op == acquireAllOp }

// shortens reports whether the command may shorten the remaining life of a key.
func (op *operation) shortens() bool { return !op.acquires() && !op.deletes && op.mode != wire.Extends }

// class returns the priority of the call in a node's queue.
func (op *operation) class() remote.Class {
	switch {
	case op.deletes:
		return remote.Release
	case op.guarded:
		return remote.Acquire
	}
	return remote.Renew
}

// call is one command of a round, on its way to one node.
type call struct {
	remote.Call
	skip  bool   // not to be sent; set before the round is launched
	vote  vote   // guarded by the round's claim.mu, as is the next
	epoch uint32 // of the node, when the call was sent
}

// opOf returns the operation of call i. The second copy of a plain SET uses the script, because the
// script recognises its own token.
func (r *round) opOf(i int, again bool) *operation {
	if r.op == acquireOp && (again || r.isGate(i)) {
		return acquireAllOp
	}
	return r.op
}

// Take returns the command of a call just before its node sends it. It returns nothing if the token
// is no longer wanted, or if a later round sets it: the later one must not be overtaken.
func (r *round) Take(rc *remote.Call, again bool) (cmd wire.Command, wanted bool) {
	i, c := int(rc.Index), r.claim
	switch {
	case r.op.deletes && len(c.keys) == 1:
		release := wire.Release{Key: c.keys[0], Token: c.token, Listed: r.isGate(i), Channel: r.parting.leaves()}
		return wire.Command{Release: release}, true
	case r.op.deletes:
		return wire.Command{Args: wire.ReleaseAllArgs(releaseScript, c.keys, c.token)}, true
	case r.entry != nil && r.isGate(i):
		cmd.Args = r.entry.args
	case r.op == acquireOp && again:
		cmd.Args = wire.AcquireArgs(acquireScript, c.keys, c.token, r.ttl, "", 0, wire.Listing{})
	case r.op == acquireOp:
		cmd.Set = wire.Set{Key: c.keys[0], Token: c.token, TTL: r.ttl}
	default:
		cmd.Args = r.args
	}
	if !r.op.sets {
		return cmd, true
	}
	// A node without a vote gets no token: it would only be in the way of a holder that restores its own.
	switch why := c.nodes[i].withheld(r); {
	case why == nil:
	case r.isGate(i) && r.entry.list != nil:
		r.entry.withheld, cmd.Args = why, wire.AcquireArgs(acquireScript, c.keys, c.token, 0, "", 0, r.entry.at)
	case again: // the node reports the first copy as broken
		return cmd, false
	default:
		r.answer(i, unsent(why))
		return cmd, false
	}
	return cmd, r.sends(i)
}

// sends notes that call i is about to set the token. It returns false if that is no longer wanted.
func (r *round) sends(i int) bool {
	c := r.claim
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended || c.newest != r {
		return false
	}
	r.calls[i].epoch = c.nodes[i].epoch()
	if c.spots[i].place == absent {
		c.spots[i].place = maybe
	}
	return true
}

// Answer receives the outcome of a call from its node.
func (r *round) Answer(rc *remote.Call, a remote.Answer) {
	i := int(rc.Index)
	n := r.claim.nodes[i]
	switch {
	case a.Unsent:
		r.answer(i, unsent(a.Err))
		return
	case a.Err != nil:
		r.answer(i, answer{vote: failed, place: maybe, err: cmp.Or(n.withheld(r), a.Err), unanswered: true})
		return
	case a.Known:
		n.guard.Heard(i, r.start)
	}
	out := r.opOf(i, a.Twice).answered(a.Reply, len(r.claim.keys))
	out.twice = a.Twice
	switch {
	case !r.op.guarded || out.vote != granted:
	case r.isGate(i) && r.entry.withheld != nil:
		out.vote, out.place, out.err = failed, maybe, r.entry.withheld
	case !a.Known:
		out.vote, out.err = failed, errAnew
	default:
		if out.err = n.withheld(r); out.err != nil { // its restart was noticed after the command had left
			out.vote = failed
		}
	}
	r.answer(i, out)
}

// Reasons why a node did not grant, in addition to the errors of the client library.
var (
	errOtherToken = errors.New("holds another token")
	errMissing    = errors.New("did not have the key")
	errHealed     = errors.New("had lost the key; set again")
	errUnheard    = errors.New("not heard before the decision")
	errUnasked    = errors.New("not asked before the decision") // the gate came first
	errFirstCopy  = errors.New("sent twice, and the second copy may have found what the first one did")
	errVotesEnded = errors.New("nodes may have restarted since they voted")
	errAnew       = errors.New("connected anew, and has not told whether it restarted")
	errRestored   = errors.New("had lost the key in a restart; set again")

	errRestartedInCall = errors.New("restarted during the call, and may have forgotten another holder")
)

// answer is the outcome of a call.
type answer struct {
	vote       vote
	place      place // where the token stands on that node now
	err        error // nil only for a grant
	unsent     bool  // the command never left: place says nothing
	unanswered bool  // no reply: the command may have run, or may still run
	twice      bool  // sent twice: this is the answer to the second copy; the first may have run, or may still run

	timed bool          // a renewal, or a refusal at the gate, found the key with an expiry …
	left  time.Duration // … that far away

	woke    bool   // a release woke a waiter
	since   int64  // when this process entered the gate's list, in µs by the node's clock; 0: it is not there
	blocked int    // index of the first key that is not free …
	holder  string // … and the token there, "" if it is not known
	fence   int64  // the number of a grant
}

func unsent(err error) answer { return answer{vote: failed, err: err, unsent: true} }

// mayArrive reports whether a copy of the command may still reach the node.
func (a answer) mayArrive() bool { return a.unanswered || a.twice }

// answered reads the reply to a command for the given number of keys.
func (op *operation) answered(v wire.Value, keys int) answer {
	if err := v.Err(); err != nil {
		return answer{vote: failed, place: maybe, err: wire.Explain(err)}
	}
	r := op.read(v, keys)
	a := answer{
		timed: r.Timed, left: r.Left, woke: r.Woke, since: r.Since,
		blocked: r.Blocked, holder: r.Holder, fence: r.Fence,
	}
	switch r.Outcome {
	case wire.Done:
		a.vote, a.place = granted, present
		if op.deletes {
			a.place = absent
		}
	case wire.Healed:
		a.vote, a.place, a.err = refused, present, errHealed
		if op == confirmOp { // nobody else holds the key there
			a.vote = failed
		}
	case wire.Missing:
		a.vote, a.place, a.err = refused, absent, errMissing
	case wire.OtherToken:
		a.vote, a.place, a.err = refused, absent, errOtherToken
	default:
		return answer{vote: failed, place: maybe, err: wire.Unexpected(v, op.name)}
	}
	if keys > 1 && a.vote == refused && r.Outcome != wire.Healed && op != acquireAllOp && !op.deletes {
		a.place = maybe // under the other keys
	}
	return a
}
