package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// Debt is a release still owed to the node. Either the release itself did not arrive, or it is not
// known whether a command has set the token.
type Debt struct {
	Key, Token  any           // strings
	Expires     clock.Instant // the key has expired by then …
	Late        bool          // … unless a delayed command may still set it: only payment helps
	MayStore    bool          // that command stores the token even after the payment; see late.go
	Intercepted bool          // a hook or an ACL has stopped its command: it ends at Expires even if Late
	Listed      bool          // at the gate: the first payment should wake a waiter …
	Channel     string        // … and take this one off the list
	Wake        wire.Wake     // if Listed, when the payment wakes a waiter
	Args        []any         // if set, this command is sent instead of the release
	Hold        Hold          // if set, this is sent instead, once; it decides whether it is still owed then

	due      clock.Instant // when to repeat it
	again    bool          // it has been paid once; this is a further payment
	courtesy bool          // it is sent once, and may get lost

	// owedAt is when the debt was first entered.
	owedAt clock.Instant

	// repeatUntil is when the repeats of a paid debt end. It is zero if the second payment is the last.
	repeatUntil clock.Instant
}

// mayMatter reports whether the key may still have the token, or the hold has time left.
func (d *Debt) mayMatter(now clock.Instant) bool {
	mayBeSetLater := d.Hold == nil && (d.Late || d.again) && !d.Intercepted
	return mayBeSetLater || !d.Expires.Over(now)
}

// FirstKey returns the first key of the debt's command.
func (d *Debt) FirstKey() string {
	switch {
	case d.Hold != nil:
		return d.Hold.FirstKey()
	case d.Args != nil:
		return wire.FirstKey(d.Args)
	}
	return d.Key.(string)
}

// Hold makes the command that stores a hold.
type Hold interface {
	Owner
	Keyed
	Key() string    // for its Call
	IsStored() bool // follows Answer
}

// Owe adds a debt: a release or a hold that the node must still get. Holds have a ledger of their own, because a full server
// refuses them for as long as they last, but accepts releases.
func (n *Node) Owe(d Debt) {
	d.owedAt = n.Clock()
	n.mu.Lock()
	defer n.mu.Unlock()
	if d.Hold != nil {
		n.holds.owe(d)
	} else {
		n.ledger.owe(d)
	}
	n.rouse()
}

// repeatTimeouts is the delay, in node timeouts, before a release is repeated. A connection may be
// given up after a quarter of a node timeout. Its last commands may then arrive after the first
// release.
const repeatTimeouts = 2

// maxRefusalPause limits how long a refused debt waits. Its key stays locked meanwhile, and a long node timeout says
// nothing about how long a hook or a server goes on refusing.
const maxRefusalPause = 400 * time.Millisecond

// afterRefusal returns when to try a debt again that has just been refused.
func (n *Node) afterRefusal() clock.Instant {
	return n.Clock().Add(min(repeatTimeouts*n.Timeout, maxRefusalPause))
}

// OweAgain repeats a release later, in case a delayed command still arrives, or a hold that was refused.
func (n *Node) OweAgain(d Debt) {
	d.owedAt = n.Clock()
	n.mu.Lock()
	defer n.mu.Unlock()
	if d.Hold != nil {
		n.holds.repeat(d, n.afterRefusal())
	} else {
		n.ledger.repeat(d, n.Clock().Add(repeatTimeouts*n.Timeout))
	}
	n.rouse()
}

// Hint returns the call for a command about a waiting list, which is sent once. Without Args it is a release of a token nobody has.
func Hint(d Debt) *Call {
	d.Listed, d.courtesy = true, true
	return newPayment(nil, d)
}

// sweepDebts drops the expired debts, at most once a second. Payment drops them too, but not while the node is down.
func (w *worker) sweepDebts(now clock.Instant) {
	if now.Since(w.sweptAt) < time.Second {
		return
	}
	w.sweptAt = now
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ledger.sweep(now)
	w.holds.sweep(now)
}

// untilDebt returns the time until the next debt is due, or never. The caller holds n.mu.
func (n *Node) untilDebt(now clock.Instant) time.Duration {
	all := n.paysAll()
	return min(n.ledger.untilBatch(now, all), n.holds.untilBatch(now, all))
}

// takeDebts fills calls up to limit with payments that are due, releases first. The caller holds n.mu.
func (n *Node) takeDebts(calls []*Call, limit int, now clock.Instant) []*Call {
	all := n.paysAll()
	for _, d := range n.ledger.takeBatch(limit-len(calls), now, all) {
		c := newPayment(n, d)
		c.outlives = d.Expires.Over(now) && n.isSlow() && !n.isWatched()
		calls = append(calls, c)
	}
	for _, d := range n.holds.takeBatch(limit-len(calls), now, all) {
		calls = append(calls, &Call{Owner: &holdPayment{node: n, debt: d}, Class: Renew, Key: d.Hold.Key(), isDebt: true})
	}
	return calls
}

type payment struct {
	Call
	node *Node // may be nil for a courtesy
	debt Debt
}

func newPayment(n *Node, d Debt) *Call {
	p := &payment{node: n, debt: d}
	p.Owner, p.Class, p.isDebt = p, Release, !d.courtesy
	if key, ok := d.Key.(string); ok {
		p.Key = wire.KeyOf(key)
	}
	return &p.Call
}

func (p *payment) FirstKey() string { return p.debt.FirstKey() }

func (p *payment) Take(*Call) (wire.Command, bool) {
	d := &p.debt
	if d.Args != nil {
		return wire.Command{Args: d.Args, Late: wire.Useful}, true
	}
	release := wire.Release{Key: d.Key, Token: d.Token, Listed: d.Listed, Channel: d.Channel, Wake: d.Wake}
	return wire.Command{Release: release, Late: wire.Useful}, true
}

func (p *payment) Answer(_ *Call, a Answer) {
	if !p.debt.courtesy {
		p.debt.Intercepted = a.Intercepted
		p.node.settle(p.debt, &a)
	}
}

// isTurnedAway reports whether a payment has failed although its node is up, so that only a pause keeps it from failing again at
// once. That happens while a slot moves to a server that is down.
func (a *Answer) isTurnedAway() bool { return a.Intercepted || a.Redirected && a.Err != nil }

// settle records the result of a payment. If the server refuses it, it may still be loading its
// data, with the key among them. So the debt stays until the key has expired.
func (n *Node) settle(d Debt, a *Answer) {
	answered, refused := a.Err == nil || a.isTurnedAway(), a.Reply.Err() != nil || a.isTurnedAway()
	hasNotArrived := a.Redirected && a.Err != nil // the server that hangs may yet run a late acquire
	n.mu.Lock()
	n.ledger.out--
	if refused {
		n.ledger.noteRefusal(n.afterRefusal())
	} else if answered {
		n.ledger.noteSuccess()
	}
	switch {
	case n.paysAll() && answered: // no second payment at the end
	case hasNotArrived, refused && !d.Expires.Over(n.Clock()):
		n.ledger.postpone(d, n.afterRefusal())
		answered = false
	default:
		if answered {
			n.planRepeats(&d, n.Clock())
		}
		n.ledger.settle(d, answered, n.Clock().Add(repeatTimeouts*n.Timeout))
	}
	n.rouse()
	n.mu.Unlock()
	if answered && !d.again && n.Hooks.Paid != nil {
		n.Hooks.Paid(d.Key.(string))
	}
}

type holdPayment struct {
	node    *Node
	debt    Debt
	isTaken bool // from then on, the Hold itself decides whether it is owed again
}

func (p *holdPayment) FirstKey() string { return p.debt.FirstKey() }

func (p *holdPayment) Take(c *Call) (wire.Command, bool) {
	p.isTaken = true
	cmd, wanted := p.debt.Hold.Take(c)
	if !wanted {
		p.end(false)
	}
	return cmd, wanted
}

func (p *holdPayment) Answer(c *Call, a Answer) {
	if p.isTaken {
		p.debt.Hold.Answer(c, a)
	}
	p.end(a.Err == nil || a.isTurnedAway())
}

func (p *holdPayment) end(answered bool) {
	n := p.node
	n.mu.Lock()
	defer n.mu.Unlock()
	n.holds.out--
	switch {
	case !p.isTaken: // the node has gone down while the hold was queued, and without the hold a job could run twice
		n.holds.owe(p.debt)
	case !answered:
	case p.debt.Hold.IsStored():
		n.holds.noteSuccess()
	default:
		n.holds.noteRefusal(n.afterRefusal())
	}
	n.rouse()
}
