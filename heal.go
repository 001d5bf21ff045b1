package redlock

import (
	"sync"

	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// healing is one try to store a token again on a node that lacks it, for the time that its lock has
// left. It never overwrites another token, moves no until, and is not a vote.
type healing struct {
	token  *token
	node   int
	plain  bool            // SET NX, which costs the server a fraction of the script
	owed   bool            // it comes from the node's ledger, and returns there if it fails
	group  *sync.WaitGroup // nil if nobody waits for it
	stored bool            // the result: the node has what it should have

	stage stage // of the token, when the command was sent
	event event
}

// heal gives the token back to node i. It never blocks.
func (t *token) heal(i int) { (&healing{token: t, node: i}).submit() }

func (h *healing) submit() {
	if h.token.nodes[h.node].Submit(&remote.Call{Owner: h, Class: remote.Renew}, h.token.clock()) != nil {
		h.end()
	}
}

func (h *healing) end() {
	if h.group != nil {
		h.group.Done()
	}
}

// Take returns the command, if the lock is still held, or within its MinHold, when it is sent.
func (h *healing) Take(*remote.Call) (cmd wire.Command, wanted bool) {
	t, now := h.token, h.token.clock()
	t.mu.Lock()
	defer t.mu.Unlock()
	value, former, left := t.value, t.former, t.until.Left(now)
	mode, effect, ttl := wire.Heals, takes, t.drift.ttlFor(left)
	if t.stage == kept {
		value, former, left = t.releasedValue(), t.value, t.keptUntil().Left(now)
		mode, effect, ttl = wire.Holds, keeps, t.holdTTL(now)
	}
	if left <= 0 || t.stage != holding && t.stage != kept || t.guard.SameServer(h.node) != nil {
		h.stored = true
		h.end()
		return cmd, false
	}
	t.on[h.node].open++
	h.stage, h.event = t.stage, event{effect: effect, open: true, set: now.Since(t.begun), ttl: ttl}
	if h.plain {
		return wire.Command{Set: wire.Set{Key: t.keys[0], Token: value, TTL: h.event.ttl}}, true
	}
	return wire.Command{Args: t.script(value, former, h.event.ttl, mode)}, true
}

// Answer takes the node's answer. If SET NX finds the key, the script must tell whose it is.
func (h *healing) Answer(_ *remote.Call, from remote.Answer) {
	t, e := h.token, h.event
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
	t.mu.Lock()
	if e.outcome != wire.Unknown && t.forgot(h.node) {
		t.found(h.node, e.outcome)
	}
	if e.outcome == wire.Healed && t.stage == freed && !h.plain {
		e.delivery = cutOff // if the server lacked the script at first, the release may have overtaken it
	}
	switch owed := t.learn(h.node, &e); owed {
	case releaseNow, releaseAgain:
		t.owe(h.node, owed, remote.Debt{})
	case holdNow, holdAgain:
		if h.owed && !t.nodes[h.node].Stopping() { // a restore repeats itself
			t.oweHold(h.node, owed)
		}
	}
	h.stored = (e.outcome == wire.Done || e.outcome == wire.Healed) && t.stage == h.stage
	t.mu.Unlock()
	if h.plain && from.Err == nil && from.Reply.Kind == wire.Nil {
		h.plain, h.event = false, event{}
		h.submit()
		return
	}
	h.end()
}

// found notes what a command found on a node that had forgotten the token, if it came too late to
// keep other clients out. The caller holds t.mu.
func (t *token) found(i int, outcome wire.Outcome) {
	t.on[i].gap = wire.Unknown
	if outcome != wire.Done && t.guard.Identity(i).RestoreBy.Over(t.clock()) {
		t.on[i].gap = outcome
	}
}

// hasGap reports whether node i may have given the key to another client before it was restored. A
// node that restarted alone has not, because it had no vote. If that is not known yet, the result is
// inDoubt. The caller holds t.mu.
func (t *token) hasGap(i int, inDoubt bool) bool {
	switch t.on[i].gap {
	case wire.Unknown:
		if !t.isExposed(i) {
			return false
		}
		inDoubt = true // other clients do not wait until we know
	case wire.OtherToken:
		return true
	}
	id := t.guard.Identity(i)
	return id.Together || id.Replaced || inDoubt && !t.guard.StartedAlone(i)
}
