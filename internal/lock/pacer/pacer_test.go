package pacer

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
)

// Instants of these tests are so long after a fixed one.
func moment(s float64) clock.Instant {
	return clock.At(time.Unix(1_000_000, 0), 0).Add(time.Duration(s * float64(time.Second)))
}

const pacerTimeout = 200 * time.Millisecond

type lock struct{ place int32 }

func empty() Pacer[*lock] { return New(func(k *lock) *int32 { return &k.place }) }

// full returns a pacer whose window is full, with a lock that waits.
func full() *Pacer[*lock] {
	p := empty()
	for p.Enter() {
	}
	p.Wait(&lock{}, moment(1))
	return &p
}

// finish ends one renewal that began at start and took so long.
func finish(p *Pacer[*lock], start clock.Instant, took time.Duration, won bool) {
	p.Done(Ending{Start: start, Elapsed: took, Timeout: pacerTimeout, Won: won, Failed: !won}, start.Add(took))
}

func TestADueRenewalIsLaunchedAtOnceWhileFewAreInFlight(t *testing.T) {
	p := empty()
	for range firstWindow {
		require.True(t, p.Enter())
	}
	require.False(t, p.Enter())
	p.Done(Ending{}, moment(0))
	require.True(t, p.Enter())
}

func TestADueRenewalDoesNotOvertakeThoseThatWait(t *testing.T) {
	p := full()
	finish(p, moment(0), time.Millisecond, true)
	require.False(t, p.Enter(), "there is room, but for the one that waits")
}

func TestTheLockThatEndsFirstGoesFirst(t *testing.T) {
	dice := rand.New(rand.NewPCG(1, 0))
	for range 200 {
		p := empty()
		var want []clock.Instant
		ends := make(map[*lock]clock.Instant)
		for range 1 + dice.IntN(40) {
			k := &lock{}
			ends[k] = moment(dice.Float64())
			p.Wait(k, ends[k])
		}
		for k, end := range ends {
			if dice.IntN(3) == 0 {
				p.Remove(k)
				p.Remove(k) // does nothing
				require.Zero(t, k.place)
			} else {
				want = append(want, end)
			}
		}
		slices.SortFunc(want, func(a, b clock.Instant) int { return int(a.Since(b)) })
		for _, end := range want {
			k, pause := p.Next(moment(0))
			require.Zero(t, pause)
			require.Equal(t, end, ends[k])
			require.Zero(t, k.place)
		}
		k, _ := p.Next(moment(0))
		require.Nil(t, k)
		require.Equal(t, len(want), p.InFlight)
	}
}

func TestNothingKeepsALockAliveThatHasLeftTheQueue(t *testing.T) {
	p := empty()
	locks := make([]*lock, 100)
	for i := range locks {
		locks[i] = &lock{}
		p.Wait(locks[i], moment(float64(i%7)))
	}
	for _, k := range locks[:99] {
		p.Remove(k)
	}
	require.Len(t, p.queue.locks, 1)
	for _, d := range p.queue.locks[1:cap(p.queue.locks)] {
		require.Nil(t, d.lock)
	}
	p.Remove(locks[99])
	require.Nil(t, p.queue.locks, "nor the memory of many that waited")
}

func TestTheWindowGrowsWhileRoundsAreQuickAndLocksWait(t *testing.T) {
	p := full()
	for i := range 400 {
		finish(p, moment(float64(i)/1000), time.Millisecond, true)
		p.InFlight++
	}
	require.Equal(t, firstWindow+100, int(p.window))

	p.queue.locks = nil
	finish(p, moment(1), time.Millisecond, true)
	require.Equal(t, firstWindow+100, int(p.window), "nobody waits: it is large enough")
}

func TestSlowRoundsHalveTheWindowOncePerRoundTripAndNotBelowItsLeast(t *testing.T) {
	p := full()
	slow := pacerTimeout/4 + 1
	finish(p, moment(0), time.Millisecond, false)
	finish(p, moment(0), time.Millisecond, true)
	p.InFlight += 2
	for i := range 20 { // all of them began before the first of them was slow
		finish(p, moment(1+float64(i)/1e6), slow, true)
		p.InFlight++
	}
	require.Equal(t, (firstWindow+1)/2, int(p.window))
	finish(p, moment(2), pacerTimeout, false)
	require.Equal(t, firstWindow/4, int(p.window), "a timeout is a slow round too")
	for i := range 20 {
		finish(p, moment(3+float64(i)), slow, true)
		p.InFlight++
	}
	require.Equal(t, leastWindow, int(p.window))
}

func TestARoundToDistantNodesIsNotSlow(t *testing.T) {
	p := full()
	for i := range 40 {
		finish(p, moment(float64(i)), 70*time.Millisecond, true) // more than timeout/4
		p.InFlight++
	}
	require.Equal(t, firstWindow+10, int(p.window))
	finish(p, moment(50), 141*time.Millisecond, true)
	require.Less(t, int(p.window), firstWindow)
	require.Equal(t, pacerTimeout*3/4, p.quick(pacerTimeout)+10*time.Millisecond)

	for i := range 40 { // the way to them has changed: the quickest round is forgotten after a while
		finish(p, moment(100+float64(i)), time.Millisecond, true)
		p.InFlight++
	}
	require.Equal(t, pacerTimeout/4, p.quick(pacerTimeout))
	for i := range 40 {
		finish(p, moment(200+float64(i)), 70*time.Millisecond, true)
		p.InFlight++
	}
	require.Equal(t, 140*time.Millisecond, p.quick(pacerTimeout))
}

func TestRenewalsThatFailAtOnceSayNothingOfTheLoad(t *testing.T) {
	p := full()
	for i := range 400 { // one lock of two has a key that the nodes refuse
		finish(p, moment(float64(i)/1000), time.Millisecond, i%2 == 0)
		p.InFlight++
	}
	require.Equal(t, firstWindow+50, int(p.window))
	finish(p, moment(1), time.Millisecond, true)
	k, pause := p.Next(moment(1))
	require.NotNil(t, k)
	require.Zero(t, pause)
}

// With the nodes down each renewal fails within its launch, and is due again soon.
func TestWhileNoRenewalSucceedsTheyAreLaunchedSlowly(t *testing.T) {
	p := full()
	for i := range leastWindow {
		finish(p, moment(float64(i)), 0, false)
	}
	now := moment(leastWindow - 1)
	k, pause := p.Next(now)
	require.Nil(t, k)
	require.Equal(t, respite, pause)
	k, _ = p.Next(now.Add(respite))
	require.NotNil(t, k)

	require.False(t, p.Enter())
	p.Wait(&lock{}, moment(1))
	finish(p, now, 0, false)
	finish(p, now, time.Millisecond, true)
	k, pause = p.Next(now)
	require.NotNil(t, k, "one succeeded")
	require.Zero(t, pause)
}

func TestFailuresThatConcernOnlyTheirKeysSlowNoOtherRenewal(t *testing.T) {
	p := full()
	for range 2 * leastWindow {
		p.Done(Ending{Start: moment(1), Timeout: pacerTimeout, Failed: true, IsLocal: true}, moment(1))
	}
	k, _ := p.Next(moment(1))
	require.NotNil(t, k)
	require.True(t, p.Enter())
}
