package lease

import (
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
	"github.com/redlock-go/redlock/internal/round"
	"github.com/redlock-go/redlock/internal/wire"
)

// If this machine stands still with its clock, or its clock is being slowed down, keys expire sooner than their
// holders believe. Renewals and the wall clock show that.

const (
	watchPeriod = 500 * time.Millisecond
	wallJump    = 100 * time.Millisecond // in one period; time services slew by less
)

// lostTime returns how far a node's clock has run ahead, beyond the drift allowance, and 0 or less if it is
// within that. A command has given a key this ttl. passed is the time since it was sent, though the node may have
// run it later, and left is the TTL that the node still reports.
func lostTime(d Drift, passed, ttl, left time.Duration) time.Duration {
	return ttl - passed - d.Allowance(ttl) - left
}

// timeLoss is what one round has found missing of a TTL. It does not change, so it can be read without a mutex.
type timeLoss struct {
	since   clock.Instant // when the TTL was set
	nodes   []int
	missing []time.Duration
}

// with returns a timeLoss with one more node. loss may be nil.
func (loss *timeLoss) with(node int, since clock.Instant, missing time.Duration) *timeLoss {
	if loss == nil {
		loss = &timeLoss{since: since}
	}
	return &timeLoss{loss.since, append(loss.nodes, node), append(loss.missing, missing)}
}

// clockDoubt is time that our clock was found to have lost.
type clockDoubt struct {
	at   clock.Instant
	lost time.Duration
}

// noteLostTime checks whether node i had less of the TTL left than the drift allowance explains. It must come
// before record, which replaces that TTL. It returns what the round has found so far, or nil. The caller holds
// lease.mu.
func (x *exchange) noteLostTime(i int, a *answer) *timeLoss {
	l, p := x.lease, &x.lease.on[i]
	if !a.Timed || a.vote != round.Granted || p.ttl <= 0 || l.forgot(i) {
		return x.loss
	}
	drift, set, ttl := l.table.cfg.Drift, l.start.Add(p.set), p.promise(p.ttl)
	if beyond := lostTime(drift, l.nodes.Now().Since(set), ttl, a.Left); beyond > 0 {
		x.loss = x.loss.with(i, set, beyond+drift.Allowance(ttl))
	}
	return x.loss
}

// judgeLostTime looks at the result of noteLostTime after each answer of a round. What a quorum says is about our
// own clock. Fewer nodes are only reported, once the round is complete.
func (t *Table) judgeLostTime(loss *timeLoss, complete bool) {
	if loss == nil {
		return
	}
	if len(loss.nodes) >= t.nodes.Quorum {
		t.doubtClock(loss.since, slices.Min(loss.missing))
	}
	if complete && len(loss.nodes) < max(2, t.nodes.Quorum) {
		for j, i := range loss.nodes {
			n := t.nodes.Node(i)
			n.SetLostTime(loss.missing[j])
			t.cfg.Observer.NodeLostTime(n.Name, loss.missing[j])
		}
	}
}

// watchClock looks at the wall clock again and again while the table has leases. After a hypervisor has paused
// this machine, its jump is the first sign. The caller holds t.mu.
func (t *Table) watchClock(then clock.Instant, wallThen time.Time) {
	t.watcher = time.AfterFunc(watchPeriod, func() {
		t.mu.Lock()
		if len(t.leases) == 0 && len(t.shared) == 0 {
			t.watcher = nil
			t.watchNodes(false)
			t.mu.Unlock()
			return
		}
		now, wall := t.nodes.Now(), t.cfg.WallClock()
		t.watchClock(now, wall)
		t.mu.Unlock()
		if wall.Round(0).Sub(wallThen)-now.Ago(then) > wallJump {
			t.doubtClock(now, 0)
		}
	})
}

// doubtClock verifies all leases, because our clock may have lost time since then. Each of them would report the
// same loss at its next renewal, so one that was verified already is ignored.
func (t *Table) doubtClock(since clock.Instant, lost time.Duration) {
	t.mu.Lock()
	known := !t.doubted.at.Over(since) && lost <= t.doubted.lost+wallJump
	if !known {
		t.doubted = clockDoubt{t.nodes.Now(), lost}
	}
	t.mu.Unlock()
	if known {
		return
	}
	if lost > 0 {
		t.cfg.Observer.ClockLostTime(lost)
	}
	t.spawn(func() {
		leases := t.All()
		for _, l := range leases {
			l.renewNow()
		}
		t.verify(leases, lost)
	})
}

// renewNow makes the automatic renewal of the lease due.
func (l *Lease) renewNow() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := l.nodes.Now(); l.stage == held {
		l.renewal.next = now
		l.setTimer(now)
	}
}

// verify asks the nodes how long they really keep these leases, until a quorum has told it. Simply taking lost
// off each lease would let an EXPIRE by hand on one key end all the others.
func (t *Table) verify(leases []*Lease, lost time.Duration) {
	for ; len(leases) > 0 && !t.nodes.IsClosed(); lost = 0 {
		var group errgroup.Group
		group.SetLimit(64)
		for i, l := range leases {
			group.Go(func() error {
				if l.verify(lost) {
					leases[i] = nil
				}
				return nil
			})
		}
		_ = group.Wait()
		leases = slices.DeleteFunc(leases, func(l *Lease) bool { return l == nil })
		if len(leases) > 0 {
			t.sleep(watchPeriod / 2)
		}
	}
}

// verify moves until back to what a quorum promises. It returns false if too few nodes answered.
func (l *Lease) verify(lost time.Duration) (done bool) {
	l.mu.Lock()
	start, believed, ended := l.nodes.Now(), l.until, l.stage != held
	l.mu.Unlock()
	if ended {
		return true
	}
	readings, err := l.nodes.Inspect(l.nodes.Context(), []string{l.storedKey(0)}, l.nodes.Timeout(), nil)
	if err != nil { // closed
		return true
	}
	until := start.Add(l.keptFor(readings[0].ByNode, start, believed.Left(start), lost))

	l.mu.Lock()
	defer l.mu.Unlock()
	now, renewed := l.nodes.Now(), l.until != believed // a renewal knows better
	if l.stage == held && !renewed && !believed.Over(until) {
		l.until = until
		l.renewal.next, l.renewal.final = now, false
		l.setTimer(now)
		if until.Over(now) {
			l.lose("a quorum no longer holds its token")
		}
	}
	return readings[0].Answered() >= l.nodes.Quorum
}

// keptFor returns for how much of the believed validity a quorum keeps the token, counted from start. A node
// that cannot tell is taken to keep it for lost less.
func (l *Lease) keptFor(readings []wire.Reading, start clock.Instant, valid, lost time.Duration) time.Duration {
	drift := l.table.cfg.Drift
	enough := drift.TTLFor(valid) - drift.Constant() - l.nodes.Now().Since(start)
	promises := make([]time.Duration, len(readings))
	for i, r := range readings {
		switch {
		case r.Token == l.Token() && (r.Left < 0 || r.Left >= enough):
			promises[i] = valid
		case r.Err != nil || l.mayBeRestored(i, start):
			promises[i] = valid - lost
		case r.Token == l.Token():
			promises[i] = r.Left - drift.Allowance(r.Left)
		}
	}
	slices.Sort(promises)
	return promises[len(promises)-l.nodes.Quorum]
}

// mayBeRestored reports whether a question to node i, sent at start, may have come before a restore.
func (l *Lease) mayBeRestored(i int, start clock.Instant) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.forgot(i) || l.nodes.Guard.StartedSince(i, start.Add(-guard.Grace))
}
