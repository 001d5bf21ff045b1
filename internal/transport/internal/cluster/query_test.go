package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock/pulse"
)

// A longer wait would delay the news of another primary's restart, and holders have only 2 s to restore their keys.
func TestADiscoveryWaitsForEachPrimaryOnlyAsLongAsItDeserves(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		change func(r *rig)
		takes  time.Duration
		isUp   bool
	}{
		"a slow one":                     {func(r *rig) { r.a.delay = 350 * ms }, 350 * ms, true},
		"a slower one":                   {func(r *rig) { r.a.delay = 450 * ms }, 400 * ms, false},
		"a hung one":                     {func(r *rig) { r.a.isHung = true }, 400 * ms, false},
		"a hung one after a restart":     {func(r *rig) { r.a.isHung = true; r.renew(r.b) }, 100 * ms, false},
		"a hung one beside a new one":    {func(r *rig) { r.a.isHung = true; r.promote(r.b2) }, 100 * ms, false},
		"a new one that connects slowly": {func(r *rig) { r.a2.dialDelay = 700 * ms; r.promote(r.a2) }, 700 * ms, true},
		"a new one that hangs":           {func(r *rig) { r.a2.isHung = true; r.promote(r.a2) }, 1600 * ms, false},
		"a hung replica":                 {func(r *rig) { r.a2.isHung = true }, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				took := r.rediscover(func() { test.change(r) })
				require.GreaterOrEqual(t, took, test.takes)
				require.LessOrEqual(t, took, test.takes+2*pulse.Period)
				require.Equal(t, test.isUp, r.areAllUp())
			}, func(r *rig) { r.Timeout, r.UrgentTimeout = 800*ms, 200*ms })
		})
	}
}

func TestAFirstContactOutlastsSlowConnectionsAndASilentSeed(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() { require.NotEmpty(t, r.announcements[0].History, "a primary counted as down") })
	}, func(r *rig) {
		r.Seeds, r.d.isHung = []string{r.d.addr, r.b2.addr}, true
		for _, v := range r.servers {
			v.dialDelay = 500 * time.Millisecond
		}
	})
}

func TestAFreezeOfThisProcessMakesNoPrimaryCountAsDown(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.rediscover(func() {
			r.a.delay = 60 * time.Millisecond
			time.AfterFunc(25*time.Millisecond, func() { r.slept.Store(int64(5 * time.Second)) })
		})
		require.True(t, r.areAllUp())
	})
}

func TestAPrimaryThatPausesWritesCountsAsUpThroughASpareConnection(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() { r.a.isPaused = true })
		r.acquire(onA)
		r.rediscover(func() {})
		require.True(t, r.areAllUp())

		r.with(func() { r.a.isPaused = false })
		time.Sleep(keepTime + 2*time.Second)
		r.with(func() { require.Len(t, r.a.conns, 1) })
	})
}

func TestAHealthyClusterHasOneConnectionToEachPrimaryAndIsDiscoveredTwiceAMinute(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		begin := time.Now()
		r.Watch(true)
		time.Sleep(time.Minute)
		require.Len(t, r.written(begin, "cluster slots"), 2*3)
		require.Empty(t, r.written(begin, "info all"))
		r.with(func() {
			for v, want := range map[*server]int{r.a: 1, r.b: 1, r.c: 1, r.d: 0, r.a2: 0, r.b2: 0} {
				require.Len(t, v.conns, want, v.id)
			}
		})
	}, func(r *rig) { r.Seeds = []string{r.b2.addr} })
}

func TestWhileAPrimaryIsUnreachableOneOtherIsAskedForItsMap(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(r.a.crash)
		time.Sleep(time.Second)
		begin := time.Now()
		time.Sleep(5 * time.Second)
		require.InDelta(t, 20, len(r.written(begin, "cluster slots")), 1)
		require.Empty(t, r.written(begin, "info commandstats"))

		r.with(func() { r.promote(r.a2) })
		require.Less(t, r.until(func() bool { return r.knows(r.a2) }), troublePause+20*time.Millisecond)
	})
}

func TestTheSuccessorOfTheOnlyPrimaryIsFoundAmongItsReplicas(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() {
			r.b.crash()
			r.promote(r.b2)
		})
		r.until(func() bool { return r.knows(r.b2) })
		r.acquire(onA).succeedsOn(r.b2)
	}, func(r *rig) { r.owners = layout{r.b, r.b, r.b, r.b, r.b, r.b, r.b, r.b} })
}

// A holder makes no call while the whole Cluster is down, and would otherwise miss the restarts of the new primary.
func TestAnIdleClusterOutlastsAnOutageAndFindsAPrimaryThatJoins(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		run := r.told().RunID
		for _, v := range r.servers {
			r.with(v.crash)
			time.Sleep(time.Second)
		}
		time.Sleep(refreshPause)
		require.Error(t, r.Fault())
		r.with(func() {
			for _, v := range r.servers {
				v.isDown = false
			}
		})
		r.until(func() bool { return r.Fault() == nil && r.areAllUp() })
		time.Sleep(5 * time.Second)
		require.Equal(t, run, r.told().RunID)

		r.with(func() { r.move(onA, r.d) })
		time.Sleep(refreshPause)
		require.True(t, r.knows(r.d))
	})
}

func TestAStrangerAtAPrimarysAddressGetsNoCallAndIsNotARestart(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		run := r.told().RunID
		r.with(func() {
			r.restart(r.a)
			stranger := &server{addr: r.a.addr, id: "stranger"}
			r.a.stale = &layout{stranger, stranger, stranger, stranger, stranger, stranger, stranger, stranger}
		})
		time.Sleep(time.Millisecond / 2)
		c := r.acquire(onA)
		require.ErrorIs(t, c.err(), errStranger)
		require.Empty(t, c.route())
		require.Equal(t, run, r.acquire(onB).succeedsOn(r.b).knownRun)

		r.with(func() { r.a.stale = nil })
		r.until(func() bool { return r.knows(r.a) })
		r.acquire(onA).succeedsOn(r.a)
	})
}

func TestAClusterThatWasRebuiltIsFoundThroughItsSeeds(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() {
			for _, v := range r.servers {
				r.restart(v)
				v.id = "new-" + v.id
			}
		})
		r.until(func() bool { return r.knows(r.a) })
		require.True(t, r.told().Change.IsReplaced)
		r.acquire(onA).succeedsOn(r.a)
	})
}
