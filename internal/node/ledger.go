package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// maxDebts limits the memory for debts while a node stays down and locks come and go. Beyond it the
// oldest debts are dropped, and their keys live out their TTL.
const maxDebts = 1 << 16

// Debt is a release still owed to the node. Either the release itself did not arrive, or it is not
// known whether a command has set the token.
type Debt struct {
	Key, Token any           // strings
	Expires    clock.Instant // the key has expired by then …
	Late       bool          // … unless a delayed command may still set it: only payment helps
	Listed     bool          // at the gate: the first payment should wake a waiter …
	Channel    string        // … and take this one off the list
	Args       []any         // if set, this command is sent instead of the release

	due      clock.Instant // when to repeat it
	again    bool          // it has been paid once; this is the second payment
	courtesy bool          // it is sent once, and may get lost
}

// payment is a debt being paid.
type payment struct {
	Call
	node *Node
	debt Debt
}

func newPayment(n *Node, d Debt) *Call {
	p := &payment{node: n, debt: d}
	p.Owner, p.Class, p.at = p, Release, n.now() // it is queued if its connection breaks
	return &p.Call
}

func (p *payment) Take(*Call) (wire.Command, bool) {
	d := &p.debt
	if d.Args != nil {
		return wire.Command{Args: d.Args}, true
	}
	return wire.Command{Release: wire.Release{Key: d.Key, Token: d.Token, Listed: d.Listed, Channel: d.Channel}}, true
}

func (p *payment) Answer(_ *Call, a Answer) {
	if !p.debt.courtesy {
		p.node.settle(p.debt, a.Err == nil, a.Reply.Err() != nil)
	}
}

// ledger keeps the debts of a node. Debts are paid before anything else, and once more two node
// timeouts later: a hung node may execute commands from an old connection after those from the new
// one.
type ledger struct {
	owed    []Debt
	repeats []Debt // ordered by due
	later   []Debt // the same: debts that must not be paid sooner
	out     int    // debts on their way

	refused int           // payments refused in a row; after a whole batch of them …
	pause   clock.Instant // … nothing is due before
}

func (l *ledger) len() int { return len(l.owed) + len(l.repeats) }

func (l *ledger) owe(d Debt) { l.owed = appendBounded(l.owed, d) }

func (l *ledger) oweLater(d Debt, due clock.Instant) {
	d.due = due
	place, _ := slices.BinarySearchFunc(l.later, due, func(d Debt, due clock.Instant) int {
		return cmp.Compare(d.due.Since(due), 0)
	})
	l.later = slices.Insert(l.later, place, d)
	if len(l.later) > maxDebts {
		l.later = l.later[1:]
	}
}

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
	switch {
	case l.refused >= maxChunk/2 && l.len() > 0:
		return l.pause.Left(now), true
	case len(l.owed) > 0:
		return 0, true
	}
	next, owes := never, false
	for _, debts := range [...][]Debt{l.repeats, l.later} {
		if len(debts) > 0 {
			next, owes = min(next, debts[0].due.Left(now)), true
		}
	}
	return next, owes
}

// take removes up to limit due debts, and drops expired ones. With all it also takes debts not due
// yet.
func (l *ledger) take(limit int, now clock.Instant, all bool) (taken []Debt) {
	for len(l.later) > 0 && l.later[0].due.Over(now) {
		l.owe(l.later[0])
		l.later = l.later[1:]
	}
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

// Owe adds a debt: a release that the node must still get.
func (n *Node) Owe(d Debt) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ledger.owe(d)
	n.rouse()
}

// OweLater adds a debt that must not be paid before due. Stop drops it: the key expires by itself.
func (n *Node) OweLater(d Debt, due clock.Instant) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.stopping.Load() {
		n.ledger.oweLater(d, due)
		n.rouse()
	}
}

// repeatTimeouts is the delay, in node timeouts, before a release is repeated. A connection may be
// given up after a quarter of a node timeout. Its last commands may then arrive after the first
// release.
const repeatTimeouts = 2

// OweAgain repeats a release later, in case a delayed command still arrives.
func (n *Node) OweAgain(d Debt) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ledger.repeat(d, n.Clock().Add(repeatTimeouts*n.Timeout))
	n.rouse()
}

// Withdraw takes a channel off the waiting list of a key. If a wake-up was already on its way to
// this channel, the next waiter gets one.
func (n *Node) Withdraw(key, channel string) {
	n.hint(Debt{Key: key, Token: channel, Channel: channel})
}

// WakeNext wakes the first waiter in the list of a key, if the key is free. Nobody has the token.
func (n *Node) WakeNext(key, token string) { n.hint(Debt{Key: key, Token: token}) }

// hint is sent once. On the wire it is a release of a token nobody has.
func (n *Node) hint(d Debt) {
	d.Listed, d.courtesy = true, true
	_ = n.Submit(newPayment(n, d), n.Clock())
}

// settle records the result of a payment. If the server refuses it, it may still be loading its
// data, with the key among them. So the debt stays until the key has expired.
func (n *Node) settle(d Debt, answered, refused bool) {
	n.mu.Lock()
	n.ledger.out--
	due := n.Clock().Add(repeatTimeouts * n.Timeout)
	switch {
	case n.stopping.Load() && answered: // no second payment at the end
	case refused && !d.Expires.Over(n.Clock()):
		n.ledger.postpone(d, due)
		answered = false
	default:
		n.ledger.settle(d, answered, due)
		if answered {
			n.ledger.refused = 0
		}
	}
	n.rouse()
	n.mu.Unlock()
	if answered && !d.again && n.Hooks.Paid != nil {
		n.Hooks.Paid(d.Key.(string))
	}
}
