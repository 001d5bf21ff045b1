package node

import (
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	probeBase    = 50 * time.Millisecond // delay before the second probe of a down node
	probeMax     = 900 * time.Millisecond
	steadyPeriod = 200 * time.Millisecond // a node that fails again within this time was not really up

	// ContactTimeouts limits the first contact, in node timeouts. A dial, a greeting and a first answer take five round trips.
	ContactTimeouts = 5
)

// down needs no lock, because only the worker writes fault.
func (w *worker) down() bool { return w.fault != nil }

// goDown opens the breaker: all calls fail until there is a new connection, or a stalled one answers.
func (w *worker) goDown(why error, now pulse.Moment) {
	why = wire.Explain(why)
	if w.Explain != nil {
		why = w.Explain(why)
	}
	wasUp := !w.down()
	if wasUp && w.wasSteady(now) {
		w.failures = 0
	}
	w.backOff(now)
	w.mu.Lock()
	if w.fault = why; wasUp {
		w.downAt = now.Clock
	}
	w.faultAt = now.Clock
	w.mu.Unlock()
	w.connectBy = never
	w.wasExcused = false
	w.introduce()
	w.rejectQueued(why)
	w.report(now.Clock)
	if wasUp {
		w.Hooks.Down()
	}
}

// wasSteady reports whether the latest connection has lasted for steadyPeriod. It counts in real time, because a server
// closes the idle connection of a frozen process too.
func (w *worker) wasSteady(now pulse.Moment) bool {
	return now.Clock.Since(w.upSince.Clock) >= steadyPeriod
}

// goUp closes the breaker. It reports nothing, because the greeting may show that the node is still of no use.
func (w *worker) goUp() {
	w.wasExcused = false
	if w.upSince = w.Pulse.Moment(); w.down() {
		w.mu.Lock()
		w.fault = nil
		w.mu.Unlock()
	}
}

func (w *worker) introduce() {
	if w.contact.CompareAndSwap(0, int64(max(1, w.Pulse.Now()))) {
		w.Hooks.Introduced()
	}
}

func (w *worker) rejectQueued(why error) {
	w.mu.Lock()
	calls := w.queue.take(nil, w.queue.len())
	w.mu.Unlock()
	for _, c := range calls {
		c.Reject(why)
	}
}

// connectionLost plans the next dial. The end of a connection that was good for a while says little
// about the node, so the next one is made at once. If connections keep breaking, the delays grow, and
// the node is down when a delay is too long for the calls that wait.
func (w *worker) connectionLost(why error, now pulse.Moment) {
	w.dialer.noteLoss()
	if w.wasSteady(now) || w.failures == 0 {
		w.failures, w.lastDial = 0, true // after Stop, the releases that were cut off need that dial
	}
	if probeDelay(w.failures, 0) >= w.Timeout/2 {
		w.goDown(why, now)
		return
	}
	w.backOff(now)
	w.connectBy = now.Pulse + w.dialAt.Left(now.Clock) + w.Timeout
}

// dialFailed takes the node down, unless a later dial may still succeed, or this process stood still
// meanwhile: the time limits of the client library do not allow for that. A busy process stands still during every dial,
// so any error but a timeout is excused only once.
func (w *worker) dialFailed(why error, now pulse.Moment) {
	took := now.Clock.Since(w.dialer.began.Clock)
	stoodStill := took-(now.Pulse-w.dialer.began.Pulse) >= w.Timeout
	isExcused := stoodStill && (handshake.IsTimeout(why) || !w.wasExcused)
	w.wasExcused = true
	if w.rejectsCalls() || !w.dialer.busy && !isExcused {
		w.goDown(w.advised(why), now)
		w.dialAt = w.dialAt.Add(-took)
	}
}

// checkConnectBy takes the node down if connecting takes too long, or else returns the time left.
func (w *worker) checkConnectBy(now pulse.Moment) (left time.Duration) {
	switch {
	case w.rejectsCalls():
		return reviewPeriod // for reviewFault, even if no dial can begin
	case now.Pulse < w.connectBy:
		return w.connectBy - now.Pulse
	case !w.wasExtended && w.promotions.TakesLonger.Load(): // the server has answered, and is asked when it was promoted
		w.connectBy, w.wasExtended = now.Pulse+3*w.Timeout, true
		return 3 * w.Timeout
	case w.Introduced():
		w.goDown(handshake.LateError{After: w.Timeout}, now)
	default:
		w.goDown(w.advised(handshake.LateError{After: ContactTimeouts * w.Timeout}), now)
	}
	return reviewPeriod
}

// advised adds advice to an error of a node that was never reached, or whose login is slow. It adds none if
// the name server is to blame, which goDown will say.
func (w *worker) advised(err error) error {
	switch {
	case w.providing.Load() > 0 && handshake.IsTimeout(err):
		return fmt.Errorf("%w; %w", err, wire.ErrSlowLogin)
	case wire.BlamesNameServer(err):
		return handshake.Late(err, w.Timeout)
	case w.Ended() > 0, w.Explain != nil && wire.BlamesNameServer(w.Explain(err)):
		return err
	case w.Router != nil, w.OnlyAsks:
		return handshake.AdviseOnTLS(err, w.settings.TLSConfig != nil, "+cluster")
	case !w.Opaque():
		return handshake.AdviseOnTLS(err, w.settings.TLSConfig != nil, "")
	}
	return w.client.Advise(err)
}

// untilDial returns the time until a node without a connection should dial.
func (w *worker) untilDial(now pulse.Moment) time.Duration {
	if w.dialer.full() || w.stopped() && !w.lastDial {
		return never
	}
	wait, sinceDial := w.dialAt.Left(now.Clock), now.Clock.Since(w.dialer.began.Clock)
	if w.dialer.busy {
		wait = probeMax - sinceDial
	}
	if isNewOutage := w.down() && now.Clock.Since(w.downAt) < probeMax; isNewOutage {
		wait = min(wait, w.dialer.untilLost(now.Clock))
	}
	if w.isWatched() {
		wait = min(wait, watchedProbe-sinceDial+w.dialer.slack())
	}
	return wait
}

func (w *worker) backOff(now pulse.Moment) {
	w.dialAt = now.Clock.Add(w.RetryDelay(w.failures))
	w.failures++
}

// RetryDelay returns how long to wait before connecting again after so many failures in a row.
func (o *Options) RetryDelay(failures int) time.Duration {
	return probeDelay(failures, o.Chance.Float64(""))
}

// probeDelay returns how long to wait before the next probe. Jitter takes off up to half of that delay, so that several
// lockers do not probe in step.
func probeDelay(failures int, random float64) time.Duration {
	if failures == 0 {
		return 0
	}
	delay := min(probeMax, probeBase<<min(failures-1, 10))
	return delay/2 + time.Duration(random*float64(delay)/2)
}

const (
	reviewPeriod = 100 * time.Millisecond // the longest pause of a worker while its node is down
	staleAfter   = 3 * reviewPeriod       // a pause that shows that the process was frozen
)

// faultIsStale reports whether this process has stood still since the node was last known to be down. The node may have come back
// meanwhile, and the first call would arrive before any dial could show that. The caller holds n.mu, or is the worker.
func (n *Node) faultIsStale(now clock.Instant) bool {
	return now.Since(n.faultAt) >= min(n.Pulse.Allow(staleAfter), 2*probeMax) // a busy worker is late, but not frozen
}

// rejectsCalls reports whether calls fail at once instead of waiting for a dial. That is so from goDown until the fault is stale.
func (w *worker) rejectsCalls() bool { return w.down() && w.connectBy == never }

// reviewFault updates faultAt while the node is down, so that the fault does not become stale. If the fault is already
// stale, reviewFault gives the node one node timeout to connect instead, and calls wait meanwhile.
func (w *worker) reviewFault(now pulse.Moment) {
	switch {
	case !w.rejectsCalls():
	case !w.faultIsStale(now.Clock):
		w.mu.Lock()
		w.faultAt = now.Clock
		w.mu.Unlock()
	default:
		w.dialAt = now.Clock
		w.connectBy = now.Pulse + w.Timeout
		if !w.dialer.full() {
			w.dialer.start(now, false) // an earlier dial may still be open, but its failure no longer counts
		}
	}
}
