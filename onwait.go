package redlock

import (
	"cmp"
	"errors"
	"time"
)

// outageReportPeriod is how often OnWait hears of an outage, whose causes may change while it lasts.
const outageReportPeriod = 10 * time.Second

// report gives OnWait the reason for waiting, unless that is known already.
func (w *waiter) report(reason *QuorumError) {
	if w.onWait == nil {
		return
	}
	if errors.Is(reason, ErrHeld) {
		reason = cmp.Or(w.outage(), reason)
	}
	now, class := w.clock(), ErrNoQuorum
	if errors.Is(reason, ErrHeld) {
		class = ErrHeld
	}
	if class == w.reported && (class == ErrHeld || now.Since(w.reportedAt) < outageReportPeriod) {
		return
	}
	w.reported, w.reportedAt = class, now
	s := shield{name: "OnWait", log: w.cfg.logger} // a panic would leave the local queue blocked
	defer s.catch()
	(*w.onWait)(reason.after(now.Since(w.begin), nil))
}

// outage returns ErrNoQuorum if too few nodes could vote now, and otherwise nil. The gate's refusal does not
// show that, so a standby that could never take over would look healthy.
func (w *waiter) outage() *QuorumError {
	e := w.notAsked(&w.request, ErrNoQuorum, nil)
	for i, n := range w.nodes {
		err := cmp.Or(n.stats().Err, w.guard.Withheld(i, w.lease(), w.clock()))
		if err != nil {
			e.Failed++
		}
		e.Nodes = append(e.Nodes, NodeError{Node: n.name, Err: cmp.Or(err, errUnasked)})
	}
	if len(w.nodes)-e.Failed >= w.quorum {
		return nil
	}
	return e
}
