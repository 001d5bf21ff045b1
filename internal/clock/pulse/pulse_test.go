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
		p := New(now)
		p.Hold()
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
		p := New(func() clock.Instant { return clock.At(time.Now(), time.Duration(slept.Load())) })
		timer := p.Timer(time.Second)
		slept.Store(int64(time.Minute))
		require.False(t, timer.Over())
		time.Sleep(time.Second)
		<-timer.C
		require.True(t, timer.Over())
	})
}

// rested returns a Pulse that has not beaten for a while.
func rested() *Pulse {
	p := New(func() clock.Instant { return clock.At(time.Now(), 0) })
	time.Sleep(time.Second)
	return p
}

func (p *Pulse) isBeating() bool {
	synctest.Wait()
	return p.state.Load().due != 0
}

func TestThePulseBeatsOnlyWhileItIsNeeded(t *testing.T) {
	for name, need := range map[string]func(*Pulse) (end func()){
		"a hold":  func(p *Pulse) func() { p.Hold(); return p.LetGo },
		"a timer": func(p *Pulse) func() { return p.Timer(time.Hour).Stop },
	} {
		synctest.Test(t, func(t *testing.T) {
			p := rested()
			end := need(p)
			p.Rest()
			time.Sleep(time.Minute)
			require.True(t, p.isBeating(), name)
			end()
			time.Sleep(Period)
			require.False(t, p.isBeating(), name)
		})
	}
}

func TestATouchBridgesTheMomentBetweenTwoHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rested()
		p.Hold()
		time.Sleep(Period - time.Millisecond)
		p.Touch(p.clock())
		p.LetGo()
		time.Sleep(2 * time.Millisecond)
		require.True(t, p.isBeating())
		time.Sleep(Period)
		require.False(t, p.isBeating())
	})
}

func TestATimeLimitLeavesOutAStopBeforeItsTouch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rested()
		before := p.clock()
		time.Sleep(time.Second)
		require.Equal(t, p.Now(), p.Touch(before))
	})
}

func TestPostponedWorkIsDoneAtTheFirstBeatOrWhenTheCallIsOver(t *testing.T) {
	for _, isOver := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			p := rested()
			begin, done := time.Now(), make(chan time.Time, 1)
			work := func() { done <- time.Now() }
			require.False(t, p.Postpone(time.Second, work), "no beat is due")
			p.Touch(p.clock())
			require.False(t, p.Postpone(time.Millisecond, work), "the beat would be too late")
			require.True(t, p.Postpone(time.Second, work))
			want := Period
			if isOver {
				p.Rest()
				want = 0
			}
			require.Equal(t, want, (<-done).Sub(begin))
			require.False(t, p.isBeating())

			p.Touch(p.clock())
			require.False(t, p.Postpone(time.Second, work), "a busy caller keeps its timers")
		})
	}
}

func TestATouchOutlastsTheStopThatFollowsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slept atomic.Int64
		p := New(func() clock.Instant { return clock.At(time.Now(), time.Duration(slept.Load())) })
		p.Touch(p.clock())
		for _, beats := range []bool{true, false} { // timers that are always late must not keep it beating
			slept.Add(int64(time.Second))
			time.Sleep(Period)
			require.Equal(t, beats, p.isBeating())
		}
	})
}

func TestThePulseGainsOnePeriodForEachWaitForAProcessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const long = 19 * Period
		var wait atomic.Int64
		p := rested()
		p.Yield = func() { time.Sleep(time.Duration(wait.Load())) }
		wait.Store(int64(long))
		begin, timer := p.Now(), p.Timer(time.Second)
		defer timer.Stop()
		time.Sleep(time.Second + Period/2)
		require.InDelta(t, 6*Period, p.Now()-begin, float64(Period))
		require.Equal(t, long, p.Delay())
		require.False(t, timer.Over())
		require.False(t, timer.OverInRealTime())
		time.Sleep(2 * long)
		require.True(t, timer.OverInRealTime())

		wait.Store(0)
		time.Sleep(long + 10*Period)
		require.Zero(t, p.Delay(), "the peak is over")
	})
}

func TestAWaitForAProcessorIsBoundedAndForgottenAtRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rested()
		p.Yield = func() { time.Sleep(time.Minute) }
		p.Hold()
		time.Sleep(time.Minute)
		p.LetGo()
		time.Sleep(time.Second)
		require.Equal(t, maxDelay, p.Delay())
		time.Sleep(maxDelay)
		require.Zero(t, p.Delay())
	})
}

func TestTheFirstBeatDoesNotWaitForAProcessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rested()
		p.Yield = func() { time.Sleep(time.Second) }
		p.Hold()
		defer p.LetGo()
		called, begin := make(chan time.Time), time.Now()
		require.True(t, p.Postpone(time.Minute, func() { called <- time.Now() }))
		require.Equal(t, Period, (<-called).Sub(begin))
	})
}
