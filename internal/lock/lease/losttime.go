package lease

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/round"
)

// If this machine is paused together with its clock, or its clock is being slowed down, keys expire sooner than their
// holders believe. Renewals and the wall clock reveal the lost time. A single node with too little time left is reported
// but keeps its vote, because withholding it would refuse free keys. If a quorum has too little, or the wall clock jumps
// ahead, each lock's validity is shortened to how long a quorum keeps its key, and locks with AutoRenew are renewed.

const (
	watchPeriod = 500 * time.Millisecond

	// wallJump is how far the wall clock may run ahead of our monotonic clock in one watchPeriod before we suspect a pause of this
	// machine. The gradual corrections of NTP are smaller.
	wallJump = 100 * time.Millisecond
)

// lostTime returns how far a node's clock has run ahead beyond the drift allowance, and 0 or less if the clock is
// within the allowance. ttl is the TTL that a command has given a key. passed is the time since that command was
// sent, though the node may have run the command later. left is the TTL that the node still reports.
func lostTime(d Drift, passed, ttl, left time.Duration) time.Duration {
	return ttl - passed - d.Allowance(ttl) - left
}

// timeLoss lists the nodes on which one round has found too little of a TTL left, and how much was missing on each
// node. A timeLoss does not change, so it can be read without a mutex.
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

// clockDoubt records when [Table.doubtClock] last began to verify the leases, and how much time our clock had lost.
type clockDoubt struct {
	at   clock.Instant
	lost time.Duration
}

// noteLostTime checks whether node i had less of the TTL left than the drift allowance explains. It must be called
// before [operation.record], which replaces the TTL that the lease remembers for the node. It returns the lost time that
// the round has found so far, or nil. The caller holds lease.mu.
func (x *operation) noteLostTime(i int, a *answer) *timeLoss {
	l, p := x.lease, &x.lease.on[i]
	tellsTimeLeft := a.Timed && a.vote == round.Granted
	if !tellsTimeLeft || p.ttl <= 0 || l.forgot(i) {
		return x.loss
	}
	drift, set, ttl := l.table.cfg.Drift, l.start.Add(p.set), p.trustedTTL(p.ttl)
	if beyond := lostTime(drift, l.nodes.Now().Since(set), ttl, a.Left); beyond > 0 {
		x.loss = x.loss.with(i, set, beyond+drift.Allowance(ttl))
	}
	return x.loss
}

// judgeLostTime is called after each answer of a round. If a quorum had too little of the TTL left, our own clock may be at
// fault, so all leases are verified. If fewer nodes had too little, they are reported to the Observer once the round is
// complete. With a single node either clock may be at fault, so both are done.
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

// watchClock compares the wall clock with our clock at least every watchPeriod while the table has leases. A jump of the
// wall clock is the first sign that a hypervisor has paused this machine. The caller holds t.mu.
func (t *Table) watchClock(then clock.Instant, wallThen time.Time) {
	compare := func() {
		t.mu.Lock()
		if t.isEmpty() {
			t.watchesClock = false
			t.mu.Unlock()
			return
		}
		now, wall := t.nodes.Now(), t.cfg.WallClock()
		t.watchClock(now, wall)
		t.mu.Unlock()
		if wall.Round(0).Sub(wallThen)-now.Ago(then) > wallJump {
			t.doubtClock(now, 0)
		}
	}
	t.watchesClock = true
	if !t.nodes.Pulse.Postpone(watchPeriod, compare) {
		t.watcher = time.AfterFunc(watchPeriod, compare)
	}
}

// doubtClock asks the nodes how long they keep each lease, because our clock may have lost time after the instant since. Every
// lease would report the same loss at its next renewal, so doubtClock ignores a loss that it has already handled.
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
		t.verify(leases, lost, func(l *Lease) []string { return []string{l.storedKey(0)} }) // lost time concerns all keys alike
	})
}

func (l *Lease) renewNow() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewal.next = l.nodes.Now()
	l.setTimer(l.renewal.next)
}
