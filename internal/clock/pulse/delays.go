package pulse

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// maxDelay bounds both a scheduling delay and how long it is remembered, because limits that safety needs allow for it.
// The process may have been stopped during the delay, and short calls do not measure it again.
const maxDelay = 2 * time.Second

// delays is what the beats have found out about scheduling delays. It never changes.
type delays struct {
	recent   time.Duration // delays vary widely, so a long one fades over a few beats
	total    time.Duration
	at       clock.Instant // when the latest delay ended, or began if isQueued
	isQueued bool
}

// queueUp waits for a processor, and records how long that took.
func (p *Pulse) queueUp() {
	recent, total, begin := p.Delay(), p.TotalDelay(), p.clock()
	p.delays.Store(&delays{recent: recent, total: total, at: begin, isQueued: true})
	p.Yield()
	end := p.clock()
	delay := noticeable(end.Ago(begin))
	p.delays.Store(&delays{recent: max(delay, noticeable(recent/2)), total: total + delay, at: end})
}

// noticeable returns a scheduling delay, or 0 if a calm process may have one as long.
func noticeable(delay time.Duration) time.Duration {
	if delay < beatSlack {
		return 0
	}
	return min(delay, maxDelay)
}

// Delay returns the recent scheduling delay, for which a goroutine has had to wait for a processor, or 0 in a calm process.
func (p *Pulse) Delay() time.Duration {
	switch d := p.delays.Load(); {
	case d.isQueued: // a peak may have just begun
		return max(d.recent, noticeable(p.clock().Ago(d.at)))
	case d.recent == 0 || p.clock().Since(d.at) > maxDelay:
		return 0
	default:
		return d.recent
	}
}

// TotalDelay returns the sum of the scheduling delays that the pulse has left out so far.
func (p *Pulse) TotalDelay() time.Duration { return p.delays.Load().total }

// Allow returns how long a command may take in real time if its server answers within d. That includes two scheduling
// delays, one to send the command and one to read the reply.
func (p *Pulse) Allow(d time.Duration) time.Duration { return d + 2*p.Delay() }
