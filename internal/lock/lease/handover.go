package lease

import (
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// handover keeps the places of a released lease in this process's lines until the gates of the lease's keys have
// answered. Only a gate's answer tells whether other processes are waiting. If they are, the next caller of this
// process must enter the waiting list behind them, instead of asking all nodes and overtaking the waiter that was
// woken.
type handover struct {
	table    *Table
	released clock.Instant

	mu      sync.Mutex
	places  []*waiting.Place // the places of the released lease; nil once they are passed on
	pending int              // how many gates have not answered
	timer   *time.Timer      // calls [handover.pass] if the gates take too long; set by passBy
}

// onReply records the answer of the gate of key i, and passes the places on after the last answer. woke says whether
// the gate has woken a waiter.
func (h *handover) onReply(i int, woke bool) {
	h.mu.Lock()
	if woke && h.places != nil {
		h.places[i].Crowd()
	}
	h.pending--
	last := h.pending == 0
	h.mu.Unlock()
	if last {
		h.pass()
	}
}

// passBy is called after the release round, and passes the places on at the deadline even if a gate has not answered. If the
// first attempt to connect to a gate is still under way, the wait is also limited to the time that the release has taken so far.
func (h *handover) passBy(by nodeset.Deadline) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.places == nil {
		return
	}
	nodes := h.table.nodes
	now, limit := nodes.Now(), nodes.Left(by)
	for _, place := range h.places {
		if !nodes.Node(nodes.Gate(place.Key, now)).Introduced() {
			limit = min(limit, now.Since(h.released))
		}
	}
	h.timer = time.AfterFunc(limit, h.pass)
}

// pass gives the places to the next callers. Further calls do nothing.
func (h *handover) pass() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.table.cfg.Lines.Pass(h.places)
	h.places = nil
	if h.timer != nil {
		h.timer.Stop()
	}
}

// wakeNext wakes the next waiter of each key. If h is not nil, this process also leaves the waiting lists of the keys.
// If h is nil, the waiter that is woken may be a caller of this process.
func (t *Table) wakeNext(keys []any, h *handover, wake wire.Wake) {
	for i, key := range keys {
		name, now := key.(string), t.nodes.Now()
		gate := t.nodes.Node(t.nodes.Gate(name, now))
		if h == nil {
			gate.WakeNext(name, t.cfg.Channel, wake)
			continue
		}
		place := h.places[i] // needs no mutex, because h.places is cleared only after the last gate was asked
		place.Release(gate.Index)
		leave := []wire.Release{{Key: name, Token: t.cfg.Channel, Listed: true, Channel: place.Entry, Wake: wake}}
		refused := gate.Ask(wire.ReleaseArgs(t.cfg.Scripts.Release, leave), now, func(reply wire.Value, _ error) {
			part, _ := wire.ReplyToRelease(reply, 0, 1)
			h.onReply(i, wire.ReadRelease(part).Woke)
		})
		if refused != nil {
			h.onReply(i, false)
		}
	}
}

// wakeAtOtherGates follows a release, and wakes the waiters of Lockers that disagree on whether a node works, and so have another
// gate. It goes through each key's order of gates, up to the first node that has not failed this lease and does not refuse writes.
func (l *Lease) wakeAtOtherGates(wake wire.Wake) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isInDoubt := func(n *nodeset.Node) bool { return l.on[n.Index].failed || n.HasRefused() }
	if !slices.ContainsFunc(l.nodes.All(), isInDoubt) {
		return
	}
	if l.reader {
		wake = wire.WakeIfFree // other readers may remain
	}
	for i := range l.keys {
		key := l.storedKey(i)
		ours := l.nodes.Gate(key, l.nodes.Now())
		l.nodes.GateAmong(key, func(n *nodeset.Node) bool {
			if n.Index != ours && !n.Stats().Overdue { // or wake-ups could keep a slow node from ever catching up
				n.WakeNext(key, l.table.cfg.Channel, wake)
			}
			return !isInDoubt(n)
		})
	}
}

// wakeLocally tells this Locker's next caller of a released key to try again, if the gate cannot wake it.
func (t *Table) wakeLocally(key string) {
	if listener := t.nodes.Node(t.nodes.Gate(key, t.nodes.Now())).Listener; listener.Polling() != nil || !listener.IsHearing() {
		t.cfg.Lines.WakeFirst(key)
	}
}
