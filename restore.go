package redlock

import (
	"slices"
	"sync"
	"time"

	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	restoreBatch    = 2048 // under way to one node; renewals queue behind no more than these
	restorePauseMin = 5 * time.Millisecond
	restorePauseMax = 100 * time.Millisecond
)

// restore puts the keys of all held locks back on a node that has started, those that end first
// first. It goes on until each lock is restored or over, the node starts again, or the Locker is
// closed. A restore is not a renewal: it moves no until, and is no vote.
func (l *Locker) restore(n *node, run int32) {
	owed := slices.DeleteFunc(l.locks(), func(k *Lock) bool { return !l.guard.StartedSince(n.index, k.begun) })
	if locks := slices.Clone(owed); len(locks) > 0 {
		l.spawn(func() error { l.findHandedOn(n, locks); return nil })
	}
	for pause := restorePauseMin; len(owed) > 0; pause = min(2*pause, restorePauseMax) {
		if l.life.Err() != nil || l.guard.Identity(n.index).Runs != run {
			return
		}
		if n.Stats().Fault == nil {
			owed = restoreAll(n, owed)
		}
		pauseFor(l.life, pause)
	}
}

// findHandedOn asks the nodes that did not restart with n whether these locks are still ours. One
// that was resumed or released elsewhere would win its key back node by node in a rolling restart.
func (l *Locker) findHandedOn(n *node, locks []*Lock) {
	pauseFor(l.life, 2*watchPeriod) // by then we know which nodes have restarted
	if !l.guard.Identity(n.index).Together {
		l.verify(locks, 0)
	}
}

// restoreAll tries once to restore each lock, and returns those that are still owed.
func restoreAll(n *node, locks []*Lock) (owed []*Lock) {
	for batch := range slices.Chunk(locks, restoreBatch) {
		var open sync.WaitGroup
		open.Add(len(batch))
		calls := make([]restoration, len(batch))
		for i, k := range batch {
			c := &calls[i]
			c.lock, c.node, c.open = k, n, &open
			c.submit(len(k.keys) > 1 || k.fence > 0)
		}
		open.Wait()
		for i := range calls {
			if !calls[i].done {
				owed = append(owed, batch[i])
			}
		}
	}
	return owed
}

// restoration is one try to restore a lock on a node. Where it can, it begins with a plain SET NX,
// which costs the server a fraction of the script.
type restoration struct {
	lock *Lock
	node *node
	open *sync.WaitGroup

	scripted bool
	token    any
	ttl      time.Duration
	done     bool
}

func (c *restoration) submit(scripted bool) {
	c.scripted = scripted
	if c.node.Submit(&remote.Call{Owner: c, Class: remote.Renew}, c.lock.clock()) != nil {
		c.open.Done()
	}
}

// Take returns the command, for the time that the lock has left when it is sent.
func (c *restoration) Take(_ *remote.Call, again bool) (cmd wire.Command, wanted bool) {
	k, now := c.lock, c.lock.clock()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.checkTime(now)
	token, former, left := k.token, k.former, k.until.Left(now)
	if k.ended {
		token, former, left = k.releasedToken(), k.token, k.begun.Add(k.minHold).Left(now)
	}
	if left <= 0 || k.ended && !k.kept {
		if c.done = true; !again { // else the first copy is answered
			c.open.Done()
		}
		return cmd, false
	}
	c.token, c.ttl = token, k.drift.ttlFor(left)
	if s := &k.spots[c.node.index]; s.place == absent {
		s.place = maybe
	}
	if !c.scripted {
		return wire.Command{Set: wire.Set{Key: k.keys[0], Token: token, TTL: c.ttl}}, true
	}
	return wire.Command{Args: k.script(token, former, c.ttl, wire.HealsAndExtends, k.fenceText())}, true
}

// Answer takes the node's answer. If SET NX finds the key, the script must tell whose it is.
func (c *restoration) Answer(_ *remote.Call, a remote.Answer) {
	outcome := wire.Unknown
	switch {
	case a.Err != nil:
	case c.scripted:
		outcome = wire.ReadRenewal(a.Reply).Outcome
	case wire.ReadSet(a.Reply).Outcome == wire.Done:
		outcome = wire.Healed
	}
	if !a.Unsent {
		c.record(outcome, a.Err != nil || a.Twice)
	}
	if a.Err == nil && !c.scripted && a.Reply.Kind == wire.Nil {
		c.submit(true)
		return
	}
	c.open.Done()
}

// record notes what the command did. mayArrive means that a copy of it may still reach the node.
func (c *restoration) record(outcome wire.Outcome, mayArrive bool) {
	k, i := c.lock, c.node.index
	k.mu.Lock()
	defer k.mu.Unlock()
	s := &k.spots[i]
	if mayArrive && (s.late == 0 || c.ttl < s.late) {
		s.late = c.ttl
	}
	if k.freed { // the release may have passed this node over, or overtaken the command
		k.owe(i, remote.Debt{Late: true, Expires: k.outlived(k.clock())})
	}
	if outcome == wire.Unknown {
		return
	}
	if k.forgot(i) {
		k.found(i, outcome)
	}
	if outcome != wire.OtherToken {
		s.place, s.ttl, s.run = present, 0, k.guard.Identity(i).Runs
		c.done = !k.kept || c.token != k.token // released meanwhile: the rest of MinHold is owed
	}
	k.checkGaps(false)
}

// forgot reports whether node i has restarted since it last had the token. The caller holds c.mu.
func (c *claim) forgot(i int) bool {
	return c.spots[i].run != c.guard.Identity(i).Runs && c.guard.StartedSince(i, c.begun)
}

// found notes what a command found on a node that had forgotten the token, if it came too late to
// keep other clients out. The caller holds c.mu.
func (c *claim) found(i int, outcome wire.Outcome) {
	c.spots[i].gap = wire.Unknown
	if outcome != wire.Done && c.guard.Identity(i).RestoreBy.Over(c.clock()) {
		c.spots[i].gap = outcome
	}
}

// afterRestart corrects the answer of a node that has forgotten the token: there a missing key is
// not a refusal. A renewal has restored it and must ask again, and a release has nothing left to do.
// The caller holds c.mu.
func (c *claim) afterRestart(r *round, i int, a answer) answer {
	switch {
	case a.vote != refused || !c.forgot(i):
	case a.err == errHealed:
		c.found(i, wire.Healed)
		a.vote, a.err = failed, errRestored
	case a.err == errMissing && r.op.ends:
		if c.found(i, wire.Missing); !c.hasGap(i, true) {
			a.vote, a.err = granted, nil
		}
	}
	return a
}

// hasGap reports whether node i may have given the key to another client before it was restored. A
// node that restarted alone has not, because it had no vote. If that is not known yet, the result is
// inDoubt. The caller holds c.mu.
func (c *claim) hasGap(i int, inDoubt bool) bool {
	switch c.spots[i].gap {
	case wire.Unknown:
		return false
	case wire.OtherToken:
		return true
	}
	id := c.guard.Identity(i)
	return id.Together || id.Replaced || inDoubt && !c.guard.StartedAlone(i)
}

// checkGaps ends the lock if a quorum may have granted its key meanwhile. A renewal cannot wait for
// all nodes to be met, so its verdict is final. The caller holds k.mu.
func (k *Lock) checkGaps(final bool) {
	gaps, sound := 0, 0
	for i, s := range k.spots {
		if k.hasGap(i, final) {
			gaps++
		} else if s.place == present && !k.forgot(i) {
			sound++
		}
	}
	switch {
	case gaps >= k.quorum:
		k.finish(&endedError{lock: k, class: ErrLost, why: "the nodes restarted, and its key was not restored in time"})
	case final && sound >= k.quorum:
		for i := range k.spots {
			k.spots[i].gap = wire.Unknown
		}
	}
}
