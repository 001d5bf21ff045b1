package world

import (
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/seam"
)

// Now is the clock of the tests. That of users also asks the machine how long it has slept, and a machine that
// is busy between the two readings is late with the answer.
func Now() clock.Instant { return clock.At(time.Now(), 0) }

// WithClocks replaces a Locker's clock for elapsed time, and that for the time of day.
func WithClocks(now func() clock.Instant, wallClock func() time.Time) redlock.Option {
	return seam.WithClocks(now, wallClock).(redlock.Option)
}

// Machine has a clock that counts suspensions. The zero Machine has never slept. It is safe for concurrent use.
type Machine struct{ slept atomic.Int64 }

// Now reads the machine's clock.
func (m *Machine) Now() clock.Instant { return clock.At(time.Now(), time.Duration(m.slept.Load())) }

// SetSlept sets how long the machine has been suspended in all. Timers do not notice that time.
func (m *Machine) SetSlept(d time.Duration) { m.slept.Store(int64(d)) }
