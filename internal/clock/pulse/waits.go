package pulse

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// maxWait bounds both a wait for a processor and how long it is remembered, because limits that safety needs allow for it.
// The process may have been stopped during the wait, and short calls do not measure it again.
const maxWait = 2 * time.Second

// waits is what the beats have found out about waiting for a processor. It never changes.
type waits struct {
	recent   time.Duration // waits vary widely, so a long one fades over a few beats
	total    time.Duration
	at       clock.Instant // when the latest wait ended, or began if isQueued
	isQueued bool
}

// queueUp waits for a processor, and records how long that took.
func (p *Pulse) queueUp() {
	recent, total, begin := p.Wait(), p.Waited(), p.clock()
	p.waits.Store(&waits{recent: recent, total: total, at: begin, isQueued: true})
	p.Yield()
	end := p.clock()
	wait := noticeable(end.Ago(begin))
	p.waits.Store(&waits{recent: max(wait, noticeable(recent/2)), total: total + wait, at: end})
}

// noticeable returns a wait, or 0 if a calm process may wait as long.
func noticeable(wait time.Duration) time.Duration {
	if wait < beatSlack {
		return 0
	}
	return min(wait, maxWait)
}

// Wait returns how long a goroutine has lately had to wait for a processor, or 0 if the process is not busy.
func (p *Pulse) Wait() time.Duration {
	switch w := p.waits.Load(); {
	case w.isQueued: // a peak may have just begun
		return max(w.recent, noticeable(p.clock().Ago(w.at)))
	case w.recent == 0 || p.clock().Since(w.at) > maxWait:
		return 0
	default:
		return w.recent
	}
}

// Waited returns the sum of the waits for a processor that the pulse has left out so far.
func (p *Pulse) Waited() time.Duration { return p.waits.Load().total }

// Allow returns how long a command may take by the clock if its server answers within d. That includes two waits for a
// processor, one to send the command and one to read the reply.
func (p *Pulse) Allow(d time.Duration) time.Duration { return d + 2*p.Wait() }
