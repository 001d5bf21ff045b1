package sim

import (
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// atRate returns the time that a clock measures. It runs faster than true time by ppm parts per
// million.
func atRate(elapsed time.Duration, ppm int) time.Duration {
	millions, rest := elapsed/1_000_000, elapsed%1_000_000
	return elapsed + millions*time.Duration(ppm) + rest*time.Duration(ppm)/1_000_000
}

// stretched returns how long a slow clock (ppm ≤ 0) takes to measure d. It adds 100 ns for timers
// that fire too early by that clock and are set again.
func stretched(d time.Duration, ppm int) time.Duration {
	if ppm == 0 {
		return d
	}
	return time.Duration(float64(d)*1e6/float64(1_000_000+ppm)) + 100*time.Nanosecond
}

// nodeClock has its own rate and its own time of day.
type nodeClock struct {
	begin time.Time     // true
	shift time.Duration // what it was off by then
	ppm   int           // how much faster than true time it runs
}

func (c nodeClock) now() time.Time { return c.begin.Add(c.shift + atRate(time.Since(c.begin), c.ppm)) }

// machine is the clocks of a client's machine. During a suspension the monotonic clock stands
// still, and the machine counts the gap.
type machine struct {
	begin time.Time // true
	ppm   int

	mu       sync.Mutex
	suspends int           // the number of faults that suspend the machine now
	asleepAt time.Duration // when the suspension began, by its clock
	slept    time.Duration // in earlier suspensions
	skipped  time.Duration // while another machine stood still
	ahead    time.Duration // of the time of day
}

// Now reads the clock that counts suspensions.
func (m *machine) Now() clock.Instant {
	m.mu.Lock()
	defer m.mu.Unlock()
	total, slept := m.elapsed(), m.slept
	if m.suspends > 0 {
		slept += total - m.asleepAt
	}
	return clock.At(m.begin.Add(total-slept), slept)
}

// missed returns the length of all suspensions so far.
func (m *machine) missed() time.Duration {
	now, begin := m.Now(), clock.At(m.begin, 0)
	return now.Since(begin) - now.Ago(begin)
}

// Today is the time of day.
func (m *machine) Today() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.begin.Add(m.elapsed() + m.ahead)
}

func (m *machine) elapsed() time.Duration { return atRate(time.Since(m.begin), m.ppm) + m.skipped }

// skip lets d pass at once.
func (m *machine) skip(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.skipped += atRate(d, m.ppm)
}

func (m *machine) suspend() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.suspends++; m.suspends == 1 {
		m.asleepAt = m.elapsed()
	}
}

func (m *machine) resume() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.suspends--; m.suspends == 0 {
		m.slept += m.elapsed() - m.asleepAt
	}
}

// set moves the time of day.
func (m *machine) set(by time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ahead += by
}
