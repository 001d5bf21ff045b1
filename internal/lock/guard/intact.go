package guard

import (
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/clock"
)

// No client can tell a new server from one that has lost its keys, but an operator often can. The operator then declares the node
// intact, by storing its code there (wire.IntactKey). Each start and each promotion draws another code, so it does not matter
// where a snapshot or a replica has carried a declaration.
//
// A declared node is judged as with [Settings.Brief]. It does not vote at once, because holders count on the [Grace] to restore
// their keys, and so keep their locks even if the declaration is false.

// Code returns what a declaration must contain to cover the node's present run, or "" if the node has told none.
func (n *Identity) Code() string { return n.code }

// IsDeclared reports whether the guard has seen a declaration of the node's present run.
func (n *Identity) IsDeclared() bool { return n.declared }

// Declare takes the value under a node's key for declarations.
func (g *Guard) Declare(node int, value string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if n := g.Identity(node); n.code != "" && strings.Contains(value, n.code) {
		nodes := slices.Clone(*g.nodes.Load())
		nodes[node].declared = true
		g.nodes.Store(&nodes)
	}
}

// MayBeDeclared reports whether a node has no vote on r, and a declaration would give it one sooner.
func (g *Guard) MayBeDeclared(node int, r Request, now clock.Instant) bool {
	n := *g.Identity(node)
	if g.Off || n.code == "" {
		return false
	}
	left := g.pause(node, &n, r, now)
	n = n.atBest()
	n.declared = true
	return left > 0 && g.pause(node, &n, r, now) < left
}

// atBest returns the identity as it will be if the record shows that a promotion with a provisional date is new.
func (n Identity) atBest() Identity {
	if n.Unrecorded != nil {
		n.drawn = clock.Later(n.drawn, n.Started)
	}
	return n
}

// MayHideRival reports whether a node has started in the lifetime of this Locker, and a declaration that the guard has not seen
// would have given it a vote by now.
func (g *Guard) MayHideRival(node int, now clock.Instant) bool {
	n := g.Identity(node)
	return g.StartedSince(node, g.opened) && n.code != "" && !g.Brief && !n.declared && n.RestoreBy.Over(now)
}

// isBrief reports whether the window of a node for r is the Grace at most.
func (s *Settings) isBrief(n *Identity, r Request) bool {
	return s.Brief || n.declared && !s.predatesChange(n, r)
}

// predatesChange reports whether a server may have been declared before it took the place of another. Suppose that server A was
// truly declared when it was new, then the address led to B, and now it leads back to A. A still has its code and its declaration,
// but lacks the locks of B. A Locker knows that if it has met the code before, or if the code's own pause was over at the change.
// Only the record shows that a promotion has drawn the code since. A Cluster that has only gained a shard has taken no other's place.
func (s *Settings) predatesChange(n *Identity, r Request) bool {
	return strings.Contains(n.former, n.code) || n.Replaced && !n.hasGrown && n.Started.Since(n.drawn) > s.window(s.longest(r))
}

// allCodes returns the node's present code and those of its latest runs.
func (n *Identity) allCodes() string {
	const longest = 200
	codes := n.code + " " + n.former
	return codes[:min(len(codes), longest)]
}
