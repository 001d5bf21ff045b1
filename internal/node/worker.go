package node

import (
	"runtime"
	"slices"
	"time"
)

// Run is the worker. It connects before the first call, and exits after Stop.
func (n *Node) Run() error {
	defer close(n.exited)
	n.timer = time.NewTimer(never)
	defer n.timer.Stop()
	n.carrier.turn(n.now())
	for n.await(never) {
		// Meanwhile other callers, and other calls of the same round, queue up. The larger batches
		// gave a third more throughput.
		runtime.Gosched()
		n.carrier.turn(n.now())
	}
	n.settleUp()
	n.introduce()
	return nil
}

// await waits until there is something to do. It returns false if the worker should exit. At the
// end it has a limit, and also returns when there is nothing left to wait for.
func (n *Node) await(limit time.Duration) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		if n.stopping.Load() && limit == never {
			return false
		}
		now := n.now()
		queued := n.queued(now)
		due := min(limit, n.carrier.next(now, queued))
		over := limit != never && !queued && !n.carrier.pending()
		if due <= now || over {
			return true
		}
		n.sleep(now, due)
	}
}

// sleep waits for rouse, until due at the latest. The caller holds n.mu. The timer may fire too
// early. This does no harm, so it is seldom set again.
func (n *Node) sleep(now, due time.Duration) {
	if n.timerAt <= now || n.timerAt > due {
		n.timer.Reset(due - now)
		n.timerAt = due
	}
	n.idle = true
	n.mu.Unlock()
	fired := false
	select {
	case <-n.wake:
	case <-n.timer.C:
		fired = true
	}
	n.mu.Lock()
	if fired {
		n.timerAt = 0
	}
	if !n.idle { // roused, perhaps only just now: empty wake again
		select {
		case <-n.wake:
		default:
		}
	}
	n.idle = false
}

// rouse wakes the worker if it sleeps. The caller holds n.mu.
func (n *Node) rouse() {
	if n.idle {
		n.idle = false
		n.wake <- struct{}{}
	}
}

func (n *Node) stir() {
	n.mu.Lock()
	n.rouse()
	n.mu.Unlock()
}

// queued reports whether there is something to send. The caller holds n.mu.
func (n *Node) queued(now time.Duration) bool {
	return n.missed.live() != nil || n.urgent.live() != nil || n.others.live() != nil || n.nextDebt(now) <= now
}

// nextDebt returns when the next debt is due, or never. Until Stop only one batch of debts is under
// way at a time. The caller holds n.mu.
func (n *Node) nextDebt(now time.Duration) time.Duration {
	left, owes := n.ledger.nextDue(n.Clock())
	switch {
	case !owes:
		return never
	case n.stopping.Load():
		return now
	case n.ledger.out > 0:
		return never
	}
	return now + max(0, left)
}

// collect fills the batch with due debts and queued calls, the urgent ones first. If there are
// calls, debts take at most half of the batch.
func (n *Node) collect(now time.Duration) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.batch = n.batch[:0]
	if n.forgot.Load() { // the scripts must go first
		return false
	}
	limit := maxChunk
	if n.queuedCalls() > 0 {
		limit /= 2
	}
	if n.nextDebt(now) <= now {
		for _, d := range n.ledger.take(limit, n.Clock(), n.stopping.Load()) {
			n.ledger.out++
			n.batch = append(n.batch, newPayment(n, d))
		}
	}
	for _, q := range []*calls{&n.missed, &n.urgent, &n.others} {
		for len(n.batch) < maxChunk && q.live() != nil {
			n.batch = append(n.batch, q.pop())
		}
	}
	return len(n.batch) > 0
}

// settleUp is the worker's last act. It sends the queued calls and the debts, and waits for the
// answers, two node timeouts at most. If the server is down and has debts to get, it has one more
// chance.
func (n *Node) settleUp() {
	now := n.now()
	limit := now + 2*n.Timeout
	if !n.ready() && (n.owes() || n.carrier.pending()) {
		n.lastTry, n.probeAt = true, now
	}
	for ; now < limit && n.unsettled(now); now = n.now() {
		n.carrier.turn(now)
		n.await(limit)
	}
	n.carrier.close(n.Closed)
	n.mu.Lock()
	n.ledger = ledger{}
	n.mu.Unlock()
	n.rejectAll(n.Closed)
}

// rejectAll answers all queued calls with an error.
func (n *Node) rejectAll(why error) {
	n.mu.Lock()
	rejected := slices.Concat(n.missed.takeAll(), n.urgent.takeAll(), n.others.takeAll())
	n.mu.Unlock()
	for _, c := range rejected {
		c.reject(why)
	}
}

// ready reports whether calls can be sent now.
func (n *Node) ready() bool { return n.carrier.connected() && !n.down() }

func (n *Node) owes() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ledger.len() > 0
}

// unsettled reports whether there is still something to send or to hear at the end, and a chance to
// do so.
func (n *Node) unsettled(now time.Duration) bool {
	if !n.ready() && !n.lastTry && !n.carrier.connecting() && !n.carrier.pending() {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.queued(now) || n.carrier.pending()
}

// mayConnect reports whether the node may connect. After Stop it may do so once, and once more if a
// good connection breaks.
func (n *Node) mayConnect() bool {
	may := !n.stopping.Load() || n.lastTry
	n.lastTry = false
	return may
}
