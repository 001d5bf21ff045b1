package lease

import (
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/nodeset"
	"github.com/redlock-go/redlock/internal/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// handover keeps the places of a released lease in this process's lines until its gates have answered.
// Only the answer tells whether others wait. If they do, the next caller of this process must enter the list
// behind them, instead of asking all nodes and overtaking the waiter that was woken.
type handover struct {
	table    *Table
	released clock.Instant

	mu      sync.Mutex
	places  []*waiting.Place // nil once they are passed on
	pending int              // gates that have not answered
	timer   *time.Timer      // of passBy
}

// onReply takes the answer of the gate of key i.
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

// passBy limits the wait for the gates, once a quorum has confirmed the release. A gate whose first contact is
// under way gets only as much time again as the quorum took.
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

// pass gives the places to the next callers, once.
func (h *handover) pass() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.table.cfg.Lines.Pass(h.places)
	h.places = nil
	if h.timer != nil {
		h.timer.Stop()
	}
}

// wakeNext wakes the next waiter of each key: always, or only if the key is free. With a handover this process
// also leaves their lists. Without one, a caller of this process may be the one to wake.
func (t *Table) wakeNext(keys []any, h *handover, always bool) {
	for i, key := range keys {
		name, now := key.(string), t.nodes.Now()
		gate := t.nodes.Node(t.nodes.Gate(name, now))
		if h == nil {
			gate.WakeNext(name, t.cfg.Channel, always)
			continue
		}
		place := h.places[i] // they are passed on only after the last gate was asked
		place.Release(gate.Index)
		leave := []wire.Release{{Key: name, Token: t.cfg.Channel, Listed: true, Channel: place.Entry, Always: always}}
		refused := gate.Ask(wire.ReleaseArgs(nil, t.cfg.Scripts.Release, leave), now, func(reply wire.Value, _ error) {
			part, _ := wire.ReplyToRelease(reply, 0, 1)
			h.onReply(i, wire.ReadRelease(part).Woke)
		})
		if refused != nil {
			h.onReply(i, false)
		}
	}
}
