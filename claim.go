package redlock

import (
	"cmp"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// place is the state of the token on a node.
type place uint8

const (
	absent place = iota // never sent there, or known to be gone
	maybe               // sent, but the answer is missing or unclear
	present
)

// claim is one token and its known state on every node. All rounds of a token share its mutex, so
// each round can use the results of earlier rounds.
type claim struct {
	*panel
	keys    []any // as stored, sorted; boxed once, as the token
	token   any
	former  any           // with Resume: the token that this one replaces wherever it is found; else nil
	begun   clock.Instant // when the first command was sent
	minHold time.Duration // 0 without it

	mu       sync.Mutex
	newest   *round        // the latest round that may set the token
	ended    bool          // queued commands that could set the token must not be sent any more
	freed    bool          // … and the nodes must delete the token: after an undo or a release, not after a loss
	ttl      time.Duration // the longest TTL asked for by this claim
	past     time.Duration // with Resume: the longest TTL that the former holder may have asked for
	outlasts bool          // with Resume: a key had more than the new TTL left, and kept it
	spots    []spot        // by node
	fences   []int64       // by node: the number of the latest grant; nil without fencing
}

// spot is the known state of a token on one node.
type spot struct {
	place place
	gap   wire.Outcome  // what a restore found there, if it came late
	run   int32         // the run of the node that last had the token
	late  time.Duration // the shortest TTL of the cut-off commands that may still arrive; 0 for none
	cut   time.Duration // the same for commands that can shorten the key's life: the node promises no more than this
	set   time.Duration // from begun to the first send of the command that set the key's present life …
	ttl   time.Duration // … of this length; 0 if not known
}

// holders counts the nodes known to hold the token. It counts a server with several names once. The
// caller holds c.mu.
func (c *claim) holders() int {
	n := 0
	for i, s := range c.spots {
		if s.place == present && !c.isCounted(i) {
			n++
		}
	}
	return n
}

// isCounted reports whether an earlier name of the same server has the token too.
func (c *claim) isCounted(i int) bool {
	if !c.guard.HasTwins() {
		return false
	}
	server := c.guard.Identity(i).Server
	for j, s := range c.spots[:i] {
		if server > 0 && s.place == present && c.guard.Identity(j).Server == server {
			return true
		}
	}
	return false
}

// learn updates the state of the token on node i from an answer. The caller holds c.mu.
func (c *claim) learn(r *round, i int, a answer) {
	s := &c.spots[i]
	switch {
	case !a.unsent:
		s.place, s.set, s.ttl = a.place, r.start.Since(c.begun), r.ttl
		switch {
		case a.vote == failed:
			s.ttl = 0 // the key may have got this life or not
		case r.op.mode == wire.Extends && a.left > r.ttl:
			s.ttl, c.outlasts = 0, true // the former holder's commands may still shorten it
		}
		if s.place == present {
			s.run = c.guard.Identity(i).Runs
		}
		if s.place == absent && c.newest != nil && c.newest != r {
			s.place = maybe // a later command may be on its way there
		}
		if a.vote == granted && a.fence > 0 && c.fences == nil {
			c.fences = make([]int64, len(c.spots))
		}
		if a.vote == granted && c.fences != nil {
			c.fences[i] = a.fence
		}
	case r.op == renewOp && s.place == present:
		s.place = maybe // as if it had not answered
	}
	if !a.mayArrive() || r.op.deletes {
		return
	}
	if s.late == 0 || r.ttl < s.late {
		s.late = r.ttl
	}
	if r.op.shortens() && (s.cut == 0 || r.ttl < s.cut) {
		s.cut = r.ttl
	}
}

// book records a release that node i must still get. Either the release did not reach the node, or
// a late command might undo it. The caller holds c.mu.
func (c *claim) book(r *round, i int, a answer) {
	late := c.spots[i].late > 0
	switch {
	case r.op.sets && a.mayArrive() && c.freed: // its release may have been recorded before this answer came
		c.owe(i, remote.Debt{Late: true, Expires: c.outlived(c.clock())})
	case r.op == keepOp && (a.vote == failed || a.place == maybe): // a key may live longer there than MinHold
		for _, key := range c.keys {
			for _, token := range []any{c.token, c.releasedToken()} {
				debt := remote.Debt{Key: key, Token: token, Expires: c.outlived(r.start), Late: true}
				c.nodes[i].OweLater(debt, r.start.Add(r.ttl))
			}
		}
	case !r.op.deletes:
	case a.vote == failed:
		c.owe(i, remote.Debt{
			Expires: c.outlived(r.start), Late: late, Listed: r.isGate(i), Channel: r.parting.leaves(),
		})
	case late:
		for _, key := range c.keys {
			c.nodes[i].OweAgain(remote.Debt{Key: key, Token: c.token, Expires: c.outlived(c.clock())})
		}
	}
}

// owe records the release of all keys of the claim as owed to node i.
func (c *claim) owe(i int, d remote.Debt) {
	d.Token = c.token
	for _, key := range c.keys {
		d.Key = key
		c.nodes[i].Owe(d)
	}
}

// releasedToken returns the token that keeps the keys for the rest of MinHold.
func (c *claim) releasedToken() any {
	return wire.Released(cmp.Or(ownerOf(c.token.(string)), "redlock"), c.token.(string))
}

// outlived returns when the key has expired on every node, even by a slow clock. This assumes that
// nothing is sent from now on. The caller holds c.mu.
func (c *claim) outlived(now clock.Instant) clock.Instant {
	ttl := max(c.ttl, c.past)
	return now.Add(ttl + c.drift.allowance(ttl))
}

// second corrects the answer to a second copy, because the first copy may have run. If a renewal
// finds its token, the first copy may have restored it a moment ago. If a release does not find it,
// the first copy may have freed the key, and somebody else may have it already. The caller holds
// c.mu.
func (c *claim) second(r *round, i int, a answer) answer {
	frees := r.op.ends && a.vote == refused && c.mayHaveFreed(r, i)
	switch was := c.spots[i].place; {
	case r.op.mode == wire.Heals && a.vote == granted && !c.isFirst(r, a):
		a.vote, a.err = failed, errFirstCopy
	case frees && was == present:
		a.vote, a.err = granted, nil
	case frees && was == maybe:
		a.vote, a.err = failed, errFirstCopy
	}
	return a
}

// mayHaveFreed reports whether the first copy of a release may have freed the keys on node i. With
// MinHold it frees them later. If the node has restarted since it was last heard to have the token,
// it may have lost them before.
func (c *claim) mayHaveFreed(r *round, i int) bool {
	return c.clock().Since(r.start) >= r.ttl-c.drift.allowance(r.ttl) && !c.forgot(i)
}

// isFirst reports whether the second copy of a renewal ran first. That is certain if the key's life
// was shorter or longer than the first copy could have set it. Then the token was there all the
// time.
func (c *claim) isFirst(r *round, a answer) bool {
	allowance := c.drift.allowance(r.ttl)
	return a.timed && (a.left < r.ttl-c.clock().Since(r.start)-allowance || a.left > r.ttl+allowance)
}
