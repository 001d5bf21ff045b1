package pulse

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
)

func TestThePulseStandsStillWhileTheProcessDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slept atomic.Int64
		now := func() clock.Instant { return clock.At(time.Now(), time.Duration(slept.Load())) }
		p := New(now, time.Second)
		p.Touch(now())
		time.Sleep(25 * time.Millisecond)
		require.Equal(t, 25*time.Millisecond, p.Now())
		slept.Store(int64(300 * time.Millisecond)) // as after a stop: the beat that is due comes late
		require.InDelta(t, 30*time.Millisecond, p.Now(), float64(6*time.Millisecond))
		time.Sleep(50 * time.Millisecond)
		require.InDelta(t, 75*time.Millisecond, p.Now(), float64(6*time.Millisecond))
	})
}

func TestATimerAllowsForAStopOfTheProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slept atomic.Int64
		p := New(func() clock.Instant { return clock.At(time.Now(), time.Duration(slept.Load())) }, time.Hour)
		timer := p.Timer(time.Second)
		slept.Store(int64(time.Minute))
		require.False(t, timer.Over())
		time.Sleep(time.Second)
		<-timer.C
		require.True(t, timer.Over())
	})
}

func TestThePulseBeatsOnlyWhileItIsNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(func() clock.Instant { return clock.At(time.Now(), 0) }, time.Second)
		p.Hold()
		time.Sleep(2 * time.Second)
		require.True(t, p.armed.Load())
		p.LetGo()
		time.Sleep(2 * Period)
		require.False(t, p.armed.Load())
	})
}
