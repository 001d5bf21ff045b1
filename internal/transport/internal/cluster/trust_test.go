package cluster

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestAfterARestartCallsWaitForTheDatesTheGuardAndItsReading(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		var once sync.Once
		var read time.Time
		calls, restarted := make(chan *call, 2), clock.Now()
		r.with(func() {
			r.restart(r.a)
			r.c.delay = 20 * time.Millisecond
			r.onMet = func(id wire.Identity) (bool, error) {
				if strings.Contains(id.RunID, r.a.run) {
					once.Do(func() {
						date, _ := r.Dates.Date(slotIn(onA), time.Second)
						assert.False(t, date.Time().Before(restarted.Time()), "the dates must be noted first")
						calls <- r.acquire(onB)
						time.Sleep(10 * time.Millisecond)
						assert.NoError(t, r.AskFirst([]any{"get", keyOf(onC)}, func(wire.Value) { r.with(func() { read = time.Now() }) }))
					})
				}
				return true, nil
			}
		})
		time.Sleep(time.Millisecond / 2) // the member has noticed that its socket is gone
		for _, c := range []*call{r.acquire(onA), <-calls} {
			require.NoError(t, c.err())
			require.NotZero(t, read)
			require.False(t, r.written(c.submitted, c.token)[0].written.Before(read), c.Key)
		}
	})
}

func TestAProxyHidesANewRunFromAcquiresForAtMostOnePeriod(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		begin := time.Now()
		for range 10 {
			r.acquire(onA).succeedsOn(r.a)
		}
		require.Len(t, r.written(begin, "info commandstats"), 1, "one probe covers them all")

		time.Sleep(node.CountsPeriod - time.Since(begin))
		r.with(func() { r.a.run = "another" })
		acquire := r.acquire(onA)
		synctest.Wait() // the others follow the probe, and precede its reply
		renewal, release := r.renewal(onA), r.release(onA)
		require.ErrorIs(t, acquire.err(), node.ErrBroken)
		require.ErrorIs(t, renewal.err(), node.ErrBroken)
		require.NoError(t, release.err(), "a deleted token is gone on any run")
		require.Contains(t, r.acquire(onA).succeedsOn(r.a).knownRun, "another")
	})
}

func TestAHolderHearsOfAChangeThatLeavesTheSocketsOpen(t *testing.T) {
	for _, takesOneSection := range []bool{false, true} {
		withRig(t, func(t *testing.T, r *rig) {
			r.with(func() { r.a.takesOneSection = takesOneSection })
			begin := time.Now()
			r.Watch(true)
			time.Sleep(3 * time.Second)
			if takesOneSection {
				require.LessOrEqual(t, len(r.written(begin, "info server replication")), 3, "each primary is asked so at most once")
			}
			r.with(func() { r.promote(r.a2) })
			require.Less(t, r.until(func() bool { return r.knows(r.a2) }), node.WatchedPeriod+50*time.Millisecond)
			r.with(func() { r.renew(r.a2) })
			require.Less(t, r.until(func() bool { return r.knows(r.a2) }), node.WatchedPeriod+50*time.Millisecond)
		})
	}
}

func TestNoReplyIsKnownWhileTheGuardCannotJudgeTheCluster(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		unfit := errors.New("unfit")
		r.rediscover(func() { r.onMet = func(wire.Identity) (bool, error) { return false, unfit } })
		require.False(t, r.acquire(onA).answer().Known)
		require.ErrorIs(t, r.Health(), unfit)

		r.with(func() { r.onMet = nil })
		r.Watch(true)
		require.Less(t, r.until(func() bool { return r.Health() == nil }), time.Second)
		r.acquire(onA).succeedsOn(r.a)
	})
}

// The guard dates no restart before the latest answer, so it would let holders go on after rivals have begun to vote.
func TestOnePrimaryDoesNotVouchForAnother(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.Watch(true)
		time.Sleep(2 * time.Second)
		require.Less(t, clock.Now().Since(r.told().heard), time.Second, "all have answered their probes")

		cutOff := time.Now()
		r.with(func() { r.a.isHung = true })
		for range 20 {
			time.Sleep(100 * time.Millisecond)
			r.renewal(onB).succeedsOn(r.b)
		}
		require.False(t, r.told().heard.Time().After(cutOff))
	})
}

func TestAfterMOVEDACallWaitsUntilAllPrimariesWereAsked(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() { // the slot passes through c, which loses its keys
			r.renew(r.c)
			r.c.delay = 20 * time.Millisecond
			r.move(onA, r.b)
		})
		c := r.acquire(onA).succeedsOn(r.b)
		require.Equal(t, []string{"a", "b"}, c.route())
		require.Contains(t, c.knownRun, r.c.run)
		require.Equal(t, []string{"b"}, r.acquire(onA).succeedsOn(r.b).route())
	})
}

func TestVotesWaitForADiscoveryIfTheirPrimaryMayHaveExportedKeys(t *testing.T) {
	for name, test := range map[string]struct {
		change func(r *rig)
		waits  [2]bool // the first vote, and one a second later
	}{
		"nothing has moved":     {func(*rig) {}, [2]bool{false, false}},
		"a move was cancelled":  {func(r *rig) { r.export(onA, nil) }, [2]bool{true, false}},
		"it hides its counters": {func(r *rig) { r.a.hidesCounts = true }, [2]bool{true, true}},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				r.with(func() {
					test.change(r)
					r.renew(r.c)
					r.c.delay = 20 * time.Millisecond
				})
				for _, waits := range test.waits {
					c := r.acquire(onA).succeedsOn(r.a)
					require.Equal(t, waits, c.answered.Sub(c.submitted) > 20*time.Millisecond)
					require.Equal(t, test.waits[0], strings.Contains(c.knownRun, r.c.run))
					time.Sleep(time.Second)
				}
			})
		})
	}
}

func TestADiscoveryThatBeganBeforeAnExportDoesNotCoverItsVotes(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() { r.b.delay = 40 * time.Millisecond })
		r.RefreshRole()
		time.Sleep(10 * time.Millisecond) // a and c have answered
		r.with(func() {
			r.export(onA, nil)
			r.renew(r.c)
		})
		require.Contains(t, r.acquire(onA).succeedsOn(r.a).knownRun, r.c.run)
	})
}

func TestVotesThatWaitForADiscoveryFailWithIt(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		breakAll := func(isBroken bool) {
			for _, v := range r.servers {
				v.isBroken = isBroken
			}
		}
		r.with(func() {
			r.export(onA, nil)
			breakAll(true)
		})
		for range 2 {
			a := r.acquire(onA).answer()
			require.Error(t, a.Err)
			require.False(t, a.Unsent, "the owner must roll back")
		}
		r.with(func() { breakAll(false) })
		r.acquire(onA).succeedsOn(r.a)
	})
}

// Each probe finds further exports, and each discovery outlasts a probe's period.
func TestVotesDuringAReshardingWaitForTwoDiscoveriesAtMost(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() { r.c.delay = 300 * time.Millisecond })
		var calls []*call
		for range 60 {
			r.with(func() { r.a.exports++ })
			calls = append(calls, r.acquire(onA))
			time.Sleep(50 * time.Millisecond)
		}
		for _, c := range calls {
			require.Less(t, c.succeedsOn(r.a).answered.Sub(c.submitted), 650*time.Millisecond)
		}
	}, timeoutOf(2*time.Second))
}

func TestAVoteThatIsDoubtedAfterStopFails(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() { r.export(onA, nil) })
		c := r.acquire(onA)
		time.Sleep(time.Millisecond / 2)
		r.Stop()
		require.ErrorIs(t, c.err(), errClosed)
		require.False(t, c.answer().Unsent)
	})
}
