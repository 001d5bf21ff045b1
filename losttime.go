package redlock

import (
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
)

// If this machine stands still with its clock, or its clock is being slowed down, keys expire
// sooner than their holders believe. Renewals and the wall clock show that.

// judgeTime looks at a timeLoss after each answer of its round. What a quorum says is about our own
// clock. Fewer nodes are only reported, once all have answered.
func (l *Locker) judgeTime(loss timeLoss, complete bool) {
	if len(loss.nodes) >= l.quorum {
		l.doubtClock(loss.since, slices.Min(loss.missing))
	}
	if complete && len(loss.nodes) < max(2, l.quorum) {
		for j, i := range loss.nodes {
			l.nodes[i].lostTime.Store(&clockStep{l.clock(), loss.missing[j]})
			l.observer.nodeLostTime(l.nodes[i].name, loss.missing[j])
		}
	}
}

// doubtClock verifies all held locks, because our clock may have lost time since then. Each of them
// would report the same loss at its next renewal, so one that was verified already is ignored.
func (l *Locker) doubtClock(since clock.Instant, lost time.Duration) {
	l.mu.Lock()
	known := !l.doubted.at.Over(since) && lost <= l.doubted.size+wallJump
	if !known {
		l.doubted = clockStep{l.clock(), lost}
	}
	l.mu.Unlock()
	if known {
		return
	}
	if lost > 0 {
		l.observer.ownLostTime(lost)
	}
	l.spawn(func() error {
		locks := l.locks()
		for _, k := range locks {
			k.renewNow()
		}
		l.verify(locks, lost)
		return nil
	})
}

// renewNow makes the automatic renewal of the lock due.
func (k *Lock) renewNow() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if now := k.clock(); k.stage == holding {
		k.renewal.next = now
		k.timer.Reset(k.alarm(now))
	}
}

// verify asks the nodes how long they really keep these locks, until a quorum has told it. Simply
// taking lost off each lock would let an EXPIRE by hand on one key end all the others.
func (l *Locker) verify(locks []*Lock, lost time.Duration) {
	for ; len(locks) > 0 && l.life.Err() == nil; lost = 0 {
		var group errgroup.Group
		group.SetLimit(64)
		for i, k := range locks {
			group.Go(func() error {
				if k.verify(lost) {
					locks[i] = nil
				}
				return nil
			})
		}
		_ = group.Wait()
		if locks = slices.DeleteFunc(locks, func(k *Lock) bool { return k == nil }); len(locks) > 0 {
			_ = l.pause(l.life, watchPeriod/2)
		}
	}
}

// verify moves until back to what a quorum promises. It returns false if too few nodes answered.
func (k *Lock) verify(lost time.Duration) (done bool) {
	k.mu.Lock()
	start, believed, ended := k.clock(), k.until, k.stage != holding
	k.mu.Unlock()
	if ended {
		return true
	}
	seen, err := k.look(k.life, []string{k.keys[0].(string)}, k.cfg.nodeTimeout, nil)
	if err != nil { // closed
		return true
	}
	state := stateOf(k.Key(), k.quorum, seen[0].readings)
	until := start.Add(k.keptFor(state, start, believed.Left(start), lost))

	k.mu.Lock()
	defer k.mu.Unlock()
	if now := k.clock(); k.stage == holding && k.until == believed && !believed.Over(until) { // else a renewal knows better
		k.until, k.renewal.next, k.renewal.final = until, now, false
		k.timer.Reset(k.alarm(now))
		if until.Over(now) {
			k.lose("a quorum no longer holds its token")
		}
	}
	return k.shortfall(state.Key, seen[0].readings) == nil
}

// keptFor returns for how much of the believed validity a quorum keeps the token, counted from start.
// A node that cannot tell is taken to keep it for lost less.
func (k *Lock) keptFor(state *State, start clock.Instant, valid, lost time.Duration) time.Duration {
	enough := k.drift.ttlFor(valid) - k.drift.constant - k.clock().Since(start)
	promises := make([]time.Duration, len(state.Nodes))
	for i, n := range state.Nodes {
		switch {
		case n.Token == k.value && (n.TTL < 0 || n.TTL >= enough):
			promises[i] = valid
		case n.Err != nil || k.mayBeRestored(i, start):
			promises[i] = valid - lost
		case n.Token == k.value:
			promises[i] = n.TTL - k.drift.allowance(n.TTL)
		}
	}
	slices.Sort(promises)
	return promises[len(promises)-k.quorum]
}

// mayBeRestored reports whether a question to node i, sent at start, may have come before a restore.
func (k *Lock) mayBeRestored(i int, start clock.Instant) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.forgot(i) || k.guard.StartedSince(i, start.Add(-guard.Grace))
}
