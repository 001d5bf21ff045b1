package nodes

import (
	"iter"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

const heldUpEvery = 50 * time.Millisecond // shorter than a piece of the time line

// pings keeps the figures of one node. Only one ping is under way at a time, so a slow one holds up those that are due
// meanwhile. They are counted as if they had been sent, or a stall would weigh no more than a quick answer.
//
// A ping's begin counts from the end of the warm-up, and is negative before it.
type pings struct {
	scheduled, usual *hdrhistogram.Histogram
	track            *result.Track
	hangs            time.Duration // a ping that the end of the run cuts short after this long counts as unanswered

	previous   time.Duration // the latest round trip
	unanswered time.Duration // for how long pings have timed out since then
	longest    time.Duration
	silent     time.Duration // at the end of the run
	failures   int64
	cause      string // of the latest failure, even in the warm-up
	lastError  string
}

func newPings(duration, hangs time.Duration) pings {
	return pings{
		scheduled: result.NewHistogram(), usual: result.NewHistogram(), track: result.NewTrack(duration), hangs: hangs,
	}
}

func (p *pings) answered(begun, took time.Duration) {
	roundTrip, waited := took, p.unanswered+took // roundTrip is what a ping needs after the wait
	if took > 2*p.previous {
		roundTrip = p.previous
	}
	p.previous, p.unanswered = took, 0
	if begun+took < 0 {
		return
	}
	p.longest = max(p.longest, waited)
	for due := range heldUp(begun, took) {
		result.Record(p.scheduled, max(begun+took-due, roundTrip))
	}
	if begun >= 0 && waited-roundTrip < result.LeastStall {
		result.Record(p.usual, took)
	}
	p.overTime(begun, took, false)
}

// connected notes the answer to a ping that has also opened its connection. That takes several round trips, so it counts
// only as the end of a stall in which pings have timed out.
func (p *pings) connected(begun, took time.Duration) {
	if p.unanswered > 0 {
		p.answered(begun, took)
		return
	}
	p.previous = took
}

func (p *pings) failed(begun, took time.Duration, why string) {
	if took >= pingHangs {
		p.unanswered += took
	} else {
		p.unanswered = 0 // a node that refuses is down, and no node timeout would help
	}
	p.cause = why
	p.missed(begun, took)
}

// missed counts the pings that were due in this time as failed. It is also called for the pause after a failure.
func (p *pings) missed(begun, took time.Duration) {
	if begun+took < 0 {
		return
	}
	for range heldUp(begun, took) {
		p.failures++
	}
	p.lastError = p.cause
	p.overTime(begun, took, true)
}

// cutShort notes a ping that the end of the run has cut short. It is a failure only if the node was hanging by then, or
// had not answered any ping.
func (p *pings) cutShort(begun, took time.Duration) {
	p.silent = p.unanswered + took
	if took >= max(p.hangs, 2*p.previous) || p.scheduled.TotalCount()+p.failures == 0 {
		p.failed(begun, took, "no answer within "+units.Time(units.Millis(took)))
	}
}

// heldUp yields when the measured pings were due for which one ping stands, itself included.
func heldUp(begun, took time.Duration) iter.Seq[time.Duration] {
	return func(yield func(time.Duration) bool) {
		due := max(begun, 0)
		for yield(due) && due+2*pingEvery <= begun+took { // the last one that is due is sent at once
			due += pingEvery
		}
	}
}

// overTime shows a node that hangs for all that time.
func (p *pings) overTime(begun, took time.Duration, failed bool) {
	for ; took > 0; begun, took = begun+heldUpEvery, took-heldUpEvery {
		p.track.Note(max(begun, 0), took, failed)
	}
}

// figures returns what the pings tell of a run of this length.
func (p *pings) figures(length time.Duration) result.Node {
	return result.Node{
		Ping: result.LatenciesOf(p.scheduled), Usual: result.LatenciesOf(p.usual),
		LongestUs: units.Micros(int64(p.longest)), SilentUs: units.Micros(int64(max(p.silent, p.unanswered))),
		Failures: p.failures, Error: p.lastError, Timeline: result.PingsOver(p.track, length),
	}
}
