package redlock

import (
	"context"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// How long a round may last, and how callers wait for it.

// bell wakes the caller that waits for a round. Bells are reused, because they are most of the
// allocations of waiting.
type bell struct {
	timer   *time.Timer
	decided chan struct{} // 1 place, filled at the verdict; nil if nobody waits
}

func (p *panel) newBell(timeout time.Duration) *bell {
	b, _ := p.bells.Get().(*bell)
	if b == nil {
		return &bell{timer: time.NewTimer(timeout), decided: make(chan struct{}, 1)}
	}
	b.timer.Reset(timeout)
	return b
}

// keepBell keeps the bell of a decided round for another one.
func (p *panel) keepBell(b *bell) {
	b.timer.Stop()
	select {
	case <-b.decided:
	default:
	}
	p.bells.Put(b)
}

// await blocks until the round is decided. The timeout and the end of ctx decide it too. So does
// Close, except for a release. After await, the verdict can be read without the lock.
func (r *round) await(ctx context.Context, timeout time.Duration) {
	b := r.claim.newBell(timeout)
	defer r.claim.keepBell(b)
	r.claim.mu.Lock()
	decided := r.verdict != pending
	r.bell = b
	r.claim.mu.Unlock()
	closed := r.claim.panel.life.Done()
	if r.op.ends {
		closed = nil // a release is still sent after Close begins, and its result is valid
	}
	for !decided {
		select {
		case <-b.decided:
			return
		case <-b.timer.C:
			if again := r.expire(timeout); again > 0 {
				b.timer.Reset(again)
			} else {
				decided = true
			}
		case <-ctx.Done():
			r.giveUp(ctx.Err())
			decided = true
		case <-closed:
			r.giveUp(ErrClosed)
			decided = true
		}
	}
}

// expireAfter sets the timeout of a round when no caller waits for it.
func (r *round) expireAfter(timeout time.Duration) {
	r.claim.mu.Lock()
	defer r.claim.mu.Unlock()
	if r.verdict != pending {
		return
	}
	b := &bell{}
	b.timer = time.AfterFunc(timeout, func() {
		if again := r.expire(timeout); again > 0 {
			b.timer.Reset(again)
		}
	})
	r.bell = b
}

// expire counts every silent node as failed at the timeout. A stall of this process, a first
// contact or the gate may extend the timeout. Then expire returns how much longer to wait.
func (r *round) expire(timeout time.Duration) (again time.Duration) {
	r.claim.mu.Lock()
	then := nothing
	if r.verdict == pending {
		now := r.claim.clock()
		again = max(r.entry.extension(timeout, now), r.stalled(timeout, now), r.acquainting(now))
		if again <= 0 || r.claim.life.Err() != nil { // Close must not wait so long
			again = 0
			then = r.fail(fmt.Errorf("no answer within %v", timeout))
		}
	}
	r.claim.mu.Unlock()
	then()
	return again
}

// fail counts all silent nodes as failed. The caller holds claim.mu and runs the result after
// unlocking.
func (r *round) fail(why error) func() {
	for i := range r.calls {
		if r.calls[i].vote != unheard {
			continue
		}
		if r.launched || r.isGate(i) {
			r.record(i, answer{vote: failed, err: why})
		} else {
			r.record(i, answer{vote: failed, err: errUnasked})
		}
	}
	r.launched = true
	return r.judge()
}

// stalled returns how much longer the round may wait because this process was stopped or starved
// during the timeout.
func (r *round) stalled(timeout time.Duration, now clock.Instant) time.Duration {
	if r.claim.pulse == nil {
		return 0
	}
	return timeout - (r.claim.pulse.At(now) - r.began)
}

// acquainting returns how much longer an attempt may wait for a first contact with a node. The
// limit is half of the TTL.
func (r *round) acquainting(now clock.Instant) (longer time.Duration) {
	if r.op.ends || r.op == renewOp || r.claim.pulse == nil {
		return 0
	}
	for i := range r.calls {
		if c := &r.calls[i]; c.vote == unheard && !c.skip && (r.launched || r.isGate(i)) {
			longer = max(longer, r.claim.nodes[i].FirstContact(r.began, now))
		}
	}
	return min(longer, r.ttl/2-r.met-now.Since(r.start))
}
