package redistest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/test/need"
)

// ErrNoCompiler means that no C compiler was found, so servers' clocks cannot be skewed.
var ErrNoCompiler = errors.New("redistest: skewed clocks need Linux and a C compiler on PATH " +
	"(Debian, Ubuntu: apt-get install gcc libc6-dev)")

const (
	maxOffset = 10 * 365 * 24 * time.Hour // so that no sum of nanoseconds overflows
	maxRate   = 1000
)

// StartSkewable is Start for servers whose clocks obey SetClock. Until the first SetClock they keep
// true time. A small library replaces the server's clock_gettime, gettimeofday and time. It is
// compiled once per process.
func StartSkewable(n int, args ...string) ([]*Server, error) {
	return start(n, kind{skewable: true}, args)
}

// CanSkew reports whether StartSkewable can work here.
func CanSkew() bool {
	c, err := newClock()
	return err == nil && c.close() == nil
}

// SkewableForTest is ForTest for servers whose clocks obey SetClock. It skips the test if there is
// no C compiler, and on every system but Linux.
func SkewableForTest(tb testing.TB, n int, args ...string) []*Server {
	tb.Helper()
	servers, err := StartSkewable(n, args...)
	if errors.Is(err, ErrNoCompiler) {
		need.Missing(tb, "skewed clocks", err)
	}
	return forTest(tb, servers, err)
}

// SetClock changes the server's clocks at once, also on a paused server. They go on from what they
// show now, at the given rate: 1 is true, 1.1 is ten percent fast. The wall clock jumps by offset.
// The change lasts over a restart. An offset replaces the one before, so SetClock(0, 1) takes a
// jump back. Time won or lost by the rate stays. The monotonic clock has no offset and never goes
// back. Timers are not skewed: the server waits in true time. A server that reads the processor's
// own counter keeps a true monotonic clock.
func (s *Server) SetClock(offset time.Duration, rate float64) error {
	s.ops.Lock()
	defer s.ops.Unlock()
	return s.done(fmt.Sprintf("set clock to offset %v, rate %v", offset, rate), s.setClock(offset, rate))
}

func (s *Server) setClock(offset time.Duration, rate float64) error {
	switch {
	case s.stopped:
		return errStopped
	case s.clock == nil:
		return errors.New("it keeps the machine's time, as StartSkewable did not start it")
	case offset > maxOffset || offset < -maxOffset:
		return fmt.Errorf("offset %v is beyond ±%v", offset, maxOffset)
	case !(rate > 0 && rate <= maxRate): // also refuses NaN
		return fmt.Errorf("rate %v is not above 0 and at most %v", rate, maxRate)
	}
	s.clock.set(offset, rate)
	time.Sleep(2 * time.Millisecond) // Valkey 9.1 goes on from its last reading of the wall clock for up to a millisecond
	return nil
}
