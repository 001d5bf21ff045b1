package waiting

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// Pace spreads the attempts of one call over its waiting time.
type Pace struct {
	base, most time.Duration // of the back-off

	bounded bool
	begin   clock.Instant
	end     clock.Instant
	limit   time.Duration // from the begin to end, unless that is the deadline of ctx
	slack   time.Duration // added to the last sleep, because ctx will end it
	final   bool          // the last attempt has been planned

	restarted           clock.Instant // since when it has polled
	held, split, failed int           // lost attempts in a row, by reason
}

// NewPace returns the pace of a call. The call began at begin. It waits until ctx's deadline, and
// no longer than limit; 0 is no limit. If nobody asked for the limit, it applies only to a ctx
// without a deadline. base and most are those of Backoff.
func NewPace(ctx context.Context, begin clock.Instant, limit time.Duration, asked bool, base, most time.Duration) Pace {
	p := Pace{base: base, most: most, begin: begin, restarted: begin}
	deadline, hasDeadline := ctx.Deadline()
	if limit > 0 && (asked || !hasDeadline) {
		p.bounded, p.end, p.limit = true, begin.Add(limit), limit
	}
	if hasDeadline {
		end := begin.Add(time.Until(deadline))
		if !p.bounded || p.end.Since(end) > 0 {
			p.bounded, p.end, p.slack, p.limit = true, end, time.Second, 0
		}
	}
	return p
}

// CountFrom lets the limit count from then, if that is after the begin of the call. It replaces what an
// earlier CountFrom has said, and reports whether the end has moved later.
func (p *Pace) CountFrom(then clock.Instant) (later bool) {
	if p.limit == 0 {
		return false
	}
	end := clock.Later(p.begin, then).Add(p.limit)
	later = !end.Over(p.end)
	p.end, p.final = end, p.final && !later
	return later
}

// IsOver reports whether the time to wait is over.
func (p *Pace) IsOver(now clock.Instant) bool { return p.bounded && p.end.Over(now) }

// Left returns how much of the time to wait is left.
func (p *Pace) Left(now clock.Instant) time.Duration {
	if !p.bounded {
		return math.MaxInt64
	}
	return max(0, p.end.Left(now))
}

// Rest returns the longest sleep before the call gives up.
func (p *Pace) Rest(now clock.Instant) time.Duration {
	return min(p.Left(now), math.MaxInt64-p.slack) + p.slack
}

// After returns the instant d after the time to wait is over, or zero if it has no end.
func (p *Pace) After(d time.Duration) clock.Instant {
	if !p.bounded {
		return clock.Instant{}
	}
	return p.end.Add(d)
}

// IsLast reports whether an attempt that is under way is the last one, unless a wake-up comes.
func (p *Pace) IsLast(now clock.Instant) bool { return p.final || p.IsOver(now) }

// Restart begins the back-off anew, after a wait for other callers of the process.
func (p *Pace) Restart(now clock.Instant) {
	p.restarted = now
	p.held, p.split, p.failed = 0, 0, 0
}

// Loss is the reason for a lost attempt, as far as the next delay depends on it.
type Loss struct {
	Held    bool          // somebody else has a key, or shares the votes
	Gated   bool          // it asked the gate first …
	Refused bool          // … and was refused there, for a key the caller still waits for
	Listed  bool          // this process is in the list at the gate, and hears its wake-ups
	Deaf    bool          // it is in the list, but must find out by polling when its turn comes
	Timed   bool          // the key ends there …
	Left    time.Duration // … after this time
	Foreign time.Duration // how long another library's token has been seen there, or NotForeign
	Elapsed time.Duration // of the attempt
}

// NotForeign means that the holder wakes waiting callers, or is not known.
const NotForeign = time.Duration(-1)

// Delay returns the time from a lost attempt to the next one. random returns numbers in [0, 1).
func (p *Pace) Delay(l Loss, now clock.Instant, random func() float64) time.Duration {
	delay := p.backoff(l, now, random())
	if l.Foreign != NotForeign {
		delay = min(delay, foreignPoll(l.Foreign, random()))
	}
	if l.Deaf {
		delay = min(delay, deafPoll)
	}
	return delay
}

const (
	// expiryGrain is added to the remaining life of a key: Redis counts it in whole milliseconds.
	expiryGrain = 2 * time.Millisecond

	// clockGrain replaces a round trip of 0. The clock of Windows may move only every 15.6 ms, so a
	// round trip may seem to take no time. Delays growing from 0 would stay 0.
	clockGrain = time.Millisecond

	// deafPoll leaves a round trip of 100 ms within a reservation.
	deafPoll = wire.ReservationTTL - 100*time.Millisecond

	// standbyFactor is how much longer than the longest back-off a caller may sleep that hears wake-ups. It notices a
	// free key that late if the release misses the gate, the gate stalls as the caller enters its list, the key is deleted by
	// hand, several earlier waiters are frozen, or several permits reach the end of their TTL or MinHold in turn.
	standbyFactor = 8
)

// backoff returns the delay after a lost attempt. It depends on the reason for the loss.
//
// After a refusal at the gate, the caller is in the list there. If it hears wake-ups, polling is
// only a precaution: it begins at the limit of the back-off, and slows down to half of the time that
// the caller has waited. The caller tries again at the latest when the remaining life of the key is over.
//
// After a refusal elsewhere, the caller may share the votes with others. It tries again at the pace
// of the round trips, but more and more slowly, because the gate may have lost the key of a holder.
//
// After the first few attempts, no delay is below clockGrain, whatever a node answers. So a caller
// never spins.
func (p *Pace) backoff(l Loss, now clock.Instant, random float64) time.Duration {
	switch {
	case l.Refused:
		delay := Backoff(p.base, p.most, p.held, random)
		if l.Listed {
			longest := min(max(p.most, now.Since(p.restarted)/2), standbyFactor*p.most)
			delay = longest/2 + time.Duration(random*float64(longest/2))
		}
		if l.Timed {
			delay = min(delay, l.Left+expiryGrain)
		}
		p.held, p.split, p.failed = p.held+1, 0, 0
		return max(delay, clockGrain)
	case l.Held && !l.Gated:
		return 0 // ask the gate next
	case l.Held:
		delay := Backoff(min(p.base, cmp.Or(l.Elapsed, clockGrain)), p.most, p.split, random)
		p.held, p.split, p.failed = 0, p.split+1, 0
		if p.split > 3 {
			delay = max(delay, clockGrain)
		}
		return delay
	default:
		delay := Backoff(p.base, p.most, p.failed, random)
		p.held, p.split, p.failed = 0, 0, p.failed+1
		return max(delay, clockGrain)
	}
}

// Fit shortens the last delay. If the delay is longer than the time left, the call makes one last
// attempt, at a random moment within the last back-off of that time. After this attempt, or when no
// time is left, over is true: the call gives up after the delay.
func (p *Pace) Fit(delay time.Duration, now clock.Instant, random float64) (fitted time.Duration, over bool) {
	delay = max(0, delay)
	left := p.Left(now)
	switch {
	case delay < left && !p.final:
		return delay, false
	case left > 0 && !p.final:
		p.final = true
		last := min(left, p.most)
		return left - last + time.Duration(random*float64(last)), false
	default:
		return p.Rest(now), true
	}
}

// Backoff returns the delay before retry number n (from 0), with full jitter: random × min(most,
// base × 2ⁿ), with random in [0, 1).
func Backoff(base, most time.Duration, n int, random float64) time.Duration {
	ceiling := most
	if base <= most>>n { // then base << n cannot overflow
		ceiling = base << n
	}
	return time.Duration(random * float64(ceiling))
}

const (
	foreignLeast = 10 * time.Millisecond
	foreignMost  = 100 * time.Millisecond
)

// foreignPoll returns when to ask the gate again for a key held by another library's client. seen
// is how long the client has been seen to hold it. Such a client wakes nobody, so callers poll:
// after a quarter of that time, within the bounds, with jitter of a half. On average they are late
// by an eighth of the hold. A long hold costs the gate some ten commands a second.
func foreignPoll(seen time.Duration, random float64) time.Duration {
	delay := time.Duration((0.5 + random) * float64(min(seen/4, foreignMost)))
	return min(max(delay, foreignLeast), foreignMost)
}
