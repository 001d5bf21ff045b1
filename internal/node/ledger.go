package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// maxDebts limits the memory for debts while a node stays down and locks come and go. Beyond it the
// oldest debts are dropped, and their keys live out their TTL.
const maxDebts = 1 << 16

// ledger keeps the debts of a node. Debts are paid before anything else, and once more two node
// timeouts later: a hung node may execute commands from an old connection after those from the new
// one.
type ledger struct {
	owed    []Debt
	repeats []Debt // ordered by due
	out     int    // debts on their way

	refused int           // payments refused in a row; after a whole batch of them …
	pause   clock.Instant // … nothing is due before
}

func (l *ledger) len() int { return len(l.owed) + len(l.repeats) }

func (l *ledger) owe(d Debt) { l.owed = appendBounded(l.owed, d) }

func (l *ledger) repeat(d Debt, due clock.Instant) {
	d.again, d.Listed, d.due = true, false, due
	l.repeats = appendBounded(l.repeats, d)
}

// postpone keeps a debt after the server refused it. A server that loads its data refuses all.
func (l *ledger) postpone(d Debt, due clock.Instant) {
	d.due, l.pause = due, due
	l.refused++
	l.repeats = appendBounded(l.repeats, d)
}

func appendBounded(debts []Debt, d Debt) []Debt {
	if len(debts) >= maxDebts {
		debts = debts[1:]
	}
	return append(debts, d)
}

// nextDue returns the time until the next debt can be paid, if there is one.
func (l *ledger) nextDue(now clock.Instant) (time.Duration, bool) {
	next := never
	if len(l.repeats) > 0 {
		next = l.repeats[0].due.Left(now)
	}
	if len(l.owed) > 0 {
		next = 0
	}
	if l.refused >= maxChunk/2 {
		next = max(next, l.pause.Left(now))
	}
	return next, next != never
}

// take removes up to limit due debts, and drops expired ones. With all it also takes debts not due
// yet.
func (l *ledger) take(limit int, now clock.Instant, all bool) (taken []Debt) {
	for len(l.owed) > 0 && len(taken) < limit {
		d := l.owed[0]
		l.owed = l.owed[1:]
		if d.Late || !d.Expires.Over(now) {
			taken = append(taken, d)
		}
	}
	for len(l.repeats) > 0 && len(taken) < limit && (all || l.repeats[0].due.Over(now)) {
		taken = append(taken, l.repeats[0])
		l.repeats = l.repeats[1:]
	}
	return taken
}

// settle records the result of a payment.
func (l *ledger) settle(d Debt, answered bool, due clock.Instant) {
	switch {
	case !answered && d.again:
		l.repeat(d, due)
	case !answered:
		l.owe(d)
	case !d.again:
		l.repeat(d, due)
	}
}
