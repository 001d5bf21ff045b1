package node

import (
	"cmp"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
)

const (
	slowRounds   = 4                // a connection may be silent for this many round trips
	besidePeriod = 2 * time.Second  // between two dials beside a connection that is not watched
	maxExtraTime = besidePeriod     // for which a dead connection may go unnoticed anyway
	pipelineCost = time.Millisecond // of silence for each call in a client, which shows no reply before the last
)

var errSilent = errors.New("the connection died without a word")

// watchSilence dials beside the connection if that is due. It returns when to look again.
func (w *worker) watchSilence(s connState, now pulse.Moment) (wait time.Duration) {
	if wait = w.untilBeside(s, now); wait <= 0 {
		w.besideAt = now.Clock.Add(w.pauseAfterDial(s, now))
		w.dialer.start(now, s.open > 0 && now.Clock.Since(s.silentSince.Clock) >= w.Timeout+w.Pulse.Delay())
		wait = w.untilBeside(s, now)
	}
	return min(wait, w.untilTimeout(s, now))
}

// pauseAfterDial returns how long to wait for the next dial if the dial that begins now does not help.
func (w *worker) pauseAfterDial(s connState, now pulse.Moment) time.Duration {
	isSpare := w.hasDialedInVain(s) && now.Clock.Since(w.dialer.began.Clock) < besidePeriod
	if w.Router != nil && !isSpare {
		return w.patience()
	}
	return besidePeriod
}

// hasDialedInVain reports whether the latest dial has not replaced the connection, or has made one that has never answered.
func (w *worker) hasDialedInVain(s connState) bool {
	return !s.answered || w.dialer.began.Pulse >= w.upSince.Pulse
}

// untilTimeout returns how much more silence takes the node down.
func (w *worker) untilTimeout(s connState, now pulse.Moment) time.Duration {
	if s.open == 0 {
		return never
	}
	return s.silentSince.Pulse + w.TimeToRestore(s.restores) + w.extraTime(s, now) - now.Pulse
}

// extraTime returns how much longer than usual a connection may be silent. Over a narrow link, large debts or restores may
// outlast the node timeout, and would do so on every new connection. So each connection that they cost gives them more time.
// The same goes for a small debt that only an answer can end, or a slow node would be dialed for as long as it is slow. A restore
// or hold that needs over 2 s is repeated until its lock ends; through a client, or up to 1 kB, that limit is the node timeout.
func (w *worker) extraTime(s connState, now pulse.Moment) time.Duration {
	if s.repeats == 0 || w.extraEnd.Over(now.Clock) {
		return 0
	}
	return w.extra
}

func (w *worker) raiseExtraTime(s connState, now pulse.Moment) {
	if s.repeats > 0 { // a client has no bytes to count; there a hook may be the cause, and lanes split up a long pipeline
		w.extra, w.extraEnd = min(2*w.extraTime(s, now)+w.Timeout, maxExtraTime), now.Clock.Add(3*maxExtraTime)
	}
}

// TimeToRestore returns how long the server may be silent while so many restores are under way. A socket shows each reply
// as it arrives, but a client only the last, so only a bridge counts them. Other calls get no more time, because their
// rounds would not wait.
func (n *Node) TimeToRestore(restores int) time.Duration {
	return max(n.Timeout, pipeline.TimeFor(restores))
}

// untilBeside returns the time until a second connection should be made.
func (w *worker) untilBeside(s connState, now pulse.Moment) time.Duration {
	d := &w.dialer
	return dialFacts{
		open: s.open, isOpaque: w.Opaque(), isWatched: w.isWatched(), isSlow: w.isSlow(),
		seeksAnother: w.seeksAnotherServer(), isReplica: w.replica.Load(), overlapped: s.overlapped, hasLanes: s.lanes,
		age: now.Clock.Since(w.upSince.Clock), roundTrip: w.RoundTrip(),
		silence: now.Pulse - s.silentSince.Pulse, realSilence: now.Clock.Since(s.silentSince.Clock),
		patience: w.patience(), lanePatience: w.patienceBesideLanes(), extraTime: w.extraTime(s, now),
		isFull: d.full(), dialedInVain: w.hasDialedInVain(s), dialedInSilence: d.began.Pulse >= s.silentSince.Pulse,
		sinceDial: now.Clock.Since(d.began.Clock), pause: w.besideAt.Left(now.Clock),
		untilLost: d.untilLost(now.Clock), slack: d.slack(),
	}.untilDial()
}

// dialFacts is all that decides when the worker dials beside its connection. The package comment lists the rules.
type dialFacts struct {
	open                        int // unanswered requests
	isOpaque, isWatched, isSlow bool
	seeksAnother, isReplica     bool
	overlapped, hasLanes        bool
	age, roundTrip              time.Duration // of the connection

	silence, realSilence              time.Duration // by the pulse, and in real time
	patience, lanePatience, extraTime time.Duration

	// These are about the dials so far. pause is the rest of [worker.pauseAfterDial].
	isFull, dialedInVain, dialedInSilence bool
	sinceDial, pause, untilLost, slack    time.Duration
}

// untilDial returns the time until the first of four reasons for a dial applies.
func (f dialFacts) untilDial() time.Duration {
	switch {
	case f.isFull:
		return never
	case f.open == 0:
		return f.untilSeeking()
	}
	var pipelineTime time.Duration
	if f.isOpaque {
		pipelineTime = time.Duration(f.open) * pipelineCost
	}
	return min(f.untilSeeking(), f.untilImpatient(pipelineTime), f.untilNextSYN(), f.untilProbe(pipelineTime))
}

// untilSeeking is for a server that answers, but refuses everything.
func (f dialFacts) untilSeeking() time.Duration {
	switch {
	case !f.seeksAnother:
		return never
	case f.isReplica:
		return max(f.pause, besidePeriod-f.age)
	}
	return max(f.pause, idlePeriod-f.age)
}

// untilImpatient is for a connection that may be dead.
func (f dialFacts) untilImpatient(pipelineTime time.Duration) time.Duration {
	limit := f.patience + pipelineTime + f.extraTime
	if f.overlapped {
		limit = max(limit, dialTrips*f.roundTrip)
	}
	if f.hasLanes {
		limit = max(limit, f.lanePatience)
	}
	if keepsStalling := f.isSlow && !f.isOpaque; keepsStalling || f.dialedInVain {
		return max(limit-f.silence, f.pause, 0)
	}
	return limit - f.silence
}

// untilNextSYN repeats a dial that was lost early in this silence. Repeating an older one would make a working connection dial for ever.
func (f dialFacts) untilNextSYN() time.Duration {
	if f.dialedInSilence && f.silence < f.patience+probeMax {
		return f.untilLost
	}
	return never
}

// untilProbe is for holders, from whom neither a long node timeout nor a starved process may hide a restart.
func (f dialFacts) untilProbe(pipelineTime time.Duration) time.Duration {
	if !f.isWatched {
		return never
	}
	limit := max(watchedProbe, slowRounds*f.roundTrip, pipelineTime)
	return max(limit-f.realSilence, watchedProbe-f.sinceDial) + f.slack
}

// patience returns how long a connection may be silent before another is made beside it. The usual
// round trip may be out of date, so half of the node timeout is always left for the other.
func (n *Node) patience() time.Duration {
	if n.isWatched() { // the silence may hide a restart
		return n.leastPatience()
	}
	return n.patienceWith(n.Timeout)
}

func (n *Node) leastPatience() time.Duration {
	return n.patienceWith(cmp.Or(n.UrgentTimeout, n.Timeout))
}

func (n *Node) patienceWith(timeout time.Duration) time.Duration {
	return min(timeout/2, max(timeout/4, slowRounds*n.RoundTrip()))
}

// seeksAnotherServer reports whether the server refuses everything. It may have become a replica in a
// failover, and then a new connection leads to the primary. If the address also leads to replicas, the node thus gives
// up a full primary for a replica, and its locks are lost.
func (w *worker) seeksAnotherServer() bool {
	return w.refusing.Load() != nil && !w.Opaque() && w.Router == nil
}

// replacement returns a connection that was made beside the present one and should take over, or nil.
func (w *worker) replacement(c *conn, s connState, now pulse.Moment) *conn {
	for {
		switch d, ok := w.dialer.result(); {
		case !ok:
			return nil
		case d.err != nil:
		case w.isOnlyBusy(s, d.conn, now):
			d.conn.hangUp()
		case w.seeksAnotherServer(), s.open > 0 && d.began.Clock.Ago(s.silentSince.Clock) >= 0:
			return d.conn
		case c.wasStalledSince(d.began.Clock) && d.conn.runID() != w.LatestRunID(): // the stall may have hidden a failover
			return d.conn
		default:
			d.conn.hangUp() // the present one was only slow
		}
	}
}

// isOnlyBusy reports whether this process alone explains why a dial has overtaken a pipeline, and the dial has found no
// other run. A pipeline may have to wait for a processor more often than a greeting, but a socket's reply waits only once.
func (w *worker) isOnlyBusy(s connState, next *conn, now pulse.Moment) bool {
	isPrompt := now.Pulse-s.silentSince.Pulse < min(w.leastPatience(), watchedProbe) // the watch may have ended during the dial
	return w.Opaque() && isPrompt && next.runID() == w.LatestRunID()
}

// measured adds a sample to the smoothed round trip.
func (n *Node) measured(elapsed time.Duration) {
	n.noteAnswer(elapsed >= n.Timeout && n.Introduced())
	took := max(1, int64(elapsed)) // the pulse may have stood still meanwhile, and 0 means not measured
	if was := n.roundTrip.Load(); was > 0 {
		took = was + (took-was)/8
	}
	n.roundTrip.Store(took)
}
