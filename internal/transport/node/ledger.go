package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// maxDebts limits the memory for debts while a node stays down and locks come and go. Beyond it the
// oldest debts are dropped, and their keys live out their TTL.
const maxDebts = 1 << 16

// probeSize is how many debts a node gets after each pause while it refuses them all.
const probeSize = 8

// ledger keeps the debts of a node, which are paid before anything else.
//
// All debts back off as one. Each refusal takes one from the room of the next batches, and each success gives
// three back. When no room is left, the ledger pauses and then sends a probe, which makes about 20 requests a second.
// Holds have a second ledger.
type ledger struct {
	owed    []Debt
	repeats []Debt // ordered by due
	refused []Debt // likewise; they wait less long
	out     int    // debts on their way

	strikes int           // the room that refusals have taken, up to maxChunk
	pause   clock.Instant // when there is room for a probe again
}

func (l *ledger) len() int { return len(l.owed) + len(l.repeats) + len(l.refused) }

func (l *ledger) owe(d Debt) { l.owed = appendBounded(l.owed, d) }

func (l *ledger) repeat(d Debt, due clock.Instant) {
	d.again, d.Listed, d.due = true, false, due
	l.repeats = appendBounded(l.repeats, d)
}

// postpone keeps a debt after the server refused it. A server that loads its data refuses all.
func (l *ledger) postpone(d Debt, due clock.Instant) {
	d.due = due
	l.refused = appendBounded(l.refused, d)
}

// noteRefusal takes room for one debt. If that was the last, the ledger pauses until then.
func (l *ledger) noteRefusal(then clock.Instant) {
	l.strikes = min(l.strikes+1, maxChunk)
	l.pause = then
}

func (l *ledger) noteSuccess() { l.strikes = max(0, l.strikes-3) }

// room returns how many debts the next batch may have.
func (l *ledger) room(now clock.Instant) int {
	if l.pause.Over(now) {
		l.strikes = min(l.strikes, maxChunk-probeSize)
	}
	return maxChunk - l.strikes
}

func appendBounded(debts []Debt, d Debt) []Debt {
	if len(debts) >= maxDebts {
		debts = debts[1:]
	}
	return append(debts, d)
}

func (l *ledger) sweep(now clock.Instant) {
	for _, list := range [...]*[]Debt{&l.owed, &l.repeats, &l.refused} {
		*list = slices.DeleteFunc(*list, func(d Debt) bool { return !d.mayMatter(now) })
	}
}

// nextDue returns the time until the next debt can be paid, if there is one.
func (l *ledger) nextDue(now clock.Instant) (time.Duration, bool) {
	next := never
	if len(l.repeats) > 0 {
		next = l.repeats[0].due.Left(now)
	}
	if len(l.refused) > 0 {
		next = min(next, l.refused[0].due.Left(now))
	}
	if len(l.owed) > 0 {
		next = 0
	}
	if l.strikes == maxChunk {
		next = max(next, l.pause.Left(now))
	}
	return next, next != never
}

// untilBatch returns the time until the next batch is due, or never. Unless the node is stopping, only one batch is
// under way at a time.
func (l *ledger) untilBatch(now clock.Instant, stopping bool) time.Duration {
	switch left, owes := l.nextDue(now); {
	case owes && stopping:
		return 0
	case l.out == 0:
		return left
	}
	return never
}

// takeBatch returns the next batch if it is due, with up to limit debts. They count as on their way.
func (l *ledger) takeBatch(limit int, now clock.Instant, stopping bool) []Debt {
	if l.untilBatch(now, stopping) > 0 {
		return nil
	}
	if !stopping {
		limit = min(limit, l.room(now))
	}
	batch := l.take(limit, now, stopping)
	l.out += len(batch)
	return batch
}

// takeOwed returns up to limit debts that have not been sent yet, even beside others. They count as on their way.
func (l *ledger) takeOwed(limit int, now clock.Instant) []Debt {
	unsent := ledger{owed: l.owed}
	batch := unsent.take(limit, now, false)
	l.owed = unsent.owed
	l.out += len(batch)
	return batch
}

// take removes up to limit due debts, and drops expired ones. With all it also takes debts not due
// yet.
func (l *ledger) take(limit int, now clock.Instant, all bool) (taken []Debt) {
	for _, list := range [...]*[]Debt{&l.owed, &l.repeats, &l.refused} {
		debts := *list
		allAreDue := all || list == &l.owed
		for len(debts) > 0 && len(taken) < limit && (allAreDue || debts[0].due.Over(now)) {
			d := debts[0]
			debts[0], debts = Debt{}, debts[1:]
			if d.mayMatter(now) {
				taken = append(taken, d)
			}
		}
		*list = debts
	}
	return taken
}

func (l *ledger) settle(d Debt, answered bool, due clock.Instant) {
	switch {
	case !answered && d.again:
		l.repeat(d, due)
	case !answered:
		l.owe(d)
	case !d.again, !d.repeatUntil.Over(due):
		l.repeat(d, due)
	}
}
