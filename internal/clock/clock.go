package clock

import (
	"math"
	"time"

	"github.com/redlock-go/redlock/internal/phrase"
)

// Instant is a moment on the suspend-aware clock. The zero Instant is long ago.
type Instant struct {
	lag   lag           // of at, for latencies
	at    time.Time     // by Go's monotonic clock
	slept time.Duration // time this clock has missed by then, counted from a fixed moment
}

// Now reads the clock.
func Now() Instant {
	now := time.Now()
	return Instant{lag: lagAt(now), at: now, slept: missed(now)}
}

// At makes an Instant for the clock of a test or a simulator. at is the time by its monotonic
// clock. slept is the time this clock has missed in suspensions so far.
func At(at time.Time, slept time.Duration) Instant { return Instant{at: at, slept: slept} }

// Time returns the moment by Go's clock, for people and for timers.
func (t Instant) Time() time.Time { return t.at }

// Add returns the moment d later.
func (t Instant) Add(d time.Duration) Instant {
	t.at = t.at.Add(d)
	return t
}

// Since returns the time from u to t, suspensions included. It saturates instead of overflowing.
func (t Instant) Since(u Instant) time.Duration { return sum(t.at.Sub(u.at), t.slept-u.slept) }

// Latency is Since for figures that people read. It resolves microseconds on Windows too, where Since moves in steps.
// Validity must not depend on it.
func (t Instant) Latency(u Instant) time.Duration {
	return sum(t.Since(u), t.lag.duration()-u.lag.duration())
}

// Precise is time.Now with the resolution of Latency. Compare its results only with each other.
func Precise() time.Time {
	now := time.Now()
	return now.Add(lagAt(now).duration())
}

// Ago returns the time from u to t without suspensions, so at least this much time has passed. Some
// systems only estimate suspensions (see the package comment), and Since may be too long there.
func (t Instant) Ago(u Instant) time.Duration { return t.at.Sub(u.at) }

// Left returns the time from now to t. It is negative after t.
func (t Instant) Left(now Instant) time.Duration { return -max(now.Since(t), -math.MaxInt64) }

// Over reports whether t has been reached at now.
func (t Instant) Over(now Instant) bool { return now.Since(t) >= 0 }

// Earlier returns the earlier of two instants.
func Earlier(t, u Instant) Instant {
	if t.Since(u) > 0 {
		return u
	}
	return t
}

// Later returns the later of two instants.
func Later(t, u Instant) Instant {
	if t.Since(u) > 0 {
		return t
	}
	return u
}

// sum adds without overflow.
func sum(a, b time.Duration) time.Duration {
	switch s := a + b; {
	case b > 0 && s < a:
		return math.MaxInt64
	case b < 0 && s > a:
		return math.MinInt64
	default:
		return s
	}
}

// Rounded shortens a duration for people to about three digits.
func Rounded(d time.Duration) phrase.Duration {
	for unit := time.Duration(1); unit < time.Hour; unit *= 10 {
		if d < 1000*unit {
			return phrase.Duration(d.Round(unit))
		}
	}
	return phrase.Duration(d.Round(time.Second))
}
