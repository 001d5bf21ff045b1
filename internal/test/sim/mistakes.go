package sim

import (
	"fmt"
	"slices"
	"time"
)

// mistakes are the tokens that nodes lost although they did not restart. No locker can notice that.
type mistakes map[loss]time.Time

type loss struct {
	node       int
	key, token string
}

// mistake deletes a key on one node, a key on every node, or all keys of a node.
func (w *weather) mistake(node int) *fault {
	key := choose(w.rng, w.plan.lockKeys()...)
	switch w.rng.IntN(6) {
	case 0:
		return &fault{text: fmt.Sprintf("FLUSHALL on node %d", node), begin: func() { w.lose(node) }}
	case 1:
		return w.deleteEverywhere(key)
	}
	return &fault{text: fmt.Sprintf("DEL %s on node %d", key, node), begin: func() { w.lose(node, key) }}
}

func (w *weather) deleteEverywhere(key string) *fault {
	return &fault{text: fmt.Sprintf("DEL %s on every node", key), begin: func() {
		for i := range w.nodes {
			w.lose(i, key)
		}
	}}
}

// lose deletes keys on a node, or all of them if none is named.
func (w *world) lose(node int, keys ...string) {
	if len(keys) == 0 {
		w.check.forgets(node)
	}
	w.check.loses(node, w.nodes[node].drop(keys...))
}

// loses notes the tokens that an operator has deleted, by key.
func (c *checker) loses(node int, deleted map[string][]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, tokens := range deleted {
		for _, token := range tokens {
			c.mistakes[loss{node, key, token}] = time.Now()
			if o := c.operations[owner(token)]; o != nil {
				for _, former := range o.offered { // a Resume that fails cannot put it back there
					c.mistakes[loss{node, key, former}] = time.Now()
				}
			}
		}
	}
}

// executed forgets the loss of tokens that a command has stored again.
func (m mistakes) executed(e execution) {
	for i, key := range e.keys {
		if len(m) > 0 && e.before[i] != e.after[i] {
			delete(m, loss{e.node.id, key, e.after[i]})
		}
	}
}

// explain reports whether mistakes explain that b gets a key with this token while a holds it. a's
// lock is on Lock.Nodes nodes, or on a quorum while a renewal is under way. b needs a quorum of its
// own list. So some nodes must have had both tokens, and each of these must have lost one. There are
// no such nodes if the lists differ too much.
func (m mistakes) explain(a, b *operation, token string) bool {
	all := slices.Concat(a.nodes, b.nodes)
	slices.Sort(all)
	all = slices.Compact(all)
	holders := a.quorum()
	if !slices.ContainsFunc(a.renewals, func(begin time.Time) bool { return time.Since(begin) <= a.patience }) {
		holders = max(holders, a.lock.Nodes()) // all answers to renewals were due
	}
	common := holders + b.quorum() - len(all)
	for _, key := range a.keys {
		if !slices.Contains(b.keys, key) {
			continue
		}
		lost := 0
		for _, node := range all {
			if a.lacks(m[loss{node, key, a.lock.Token()}]) || b.lacks(m[loss{node, key, token}]) {
				lost++
			}
		}
		if lost < common {
			return false
		}
	}
	return true
}

// lacks reports whether a loss still counts. A renewal restores the token, or Lock.Nodes leaves the
// node out as soon as the last answer is due.
func (o *operation) lacks(lost time.Time) bool {
	return !lost.IsZero() && !slices.ContainsFunc(o.renewals, func(begin time.Time) bool {
		return begin.After(lost) && time.Since(begin) > o.patience
	})
}
