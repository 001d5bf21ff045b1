package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
)

func TestTheRunChangesWithThePrimariesAndNotWithTheSlots(t *testing.T) {
	for name, test := range map[string]struct {
		change     func(r *rig)
		names      string // the server that the text of the change names; "" if the run stays
		isReplaced bool
	}{
		"a move":     {change: func(r *rig) { r.move(onA, r.b) }},
		"a crash":    {change: func(r *rig) { r.a.crash() }},
		"a restart":  {change: func(r *rig) { r.renew(r.a) }, names: "a"},
		"a failover": {change: func(r *rig) { r.promote(r.a2) }, names: "a2", isReplaced: true},
		"a join":     {change: func(r *rig) { r.move(onA, r.d) }, names: "d", isReplaced: true},
		"a leave":    {change: func(r *rig) { r.move(onC, r.b); r.move(onC+1, r.b) }, names: "c", isReplaced: true},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				run := r.told().RunID
				var changed time.Time
				r.rediscover(func() {
					changed = time.Now()
					test.change(r)
				})
				id := r.told()
				require.Equal(t, test.names == "", id.RunID == run)
				require.Equal(t, id.RunID, r.LatestRunID())
				for _, v := range r.servers {
					require.True(t, v.id != test.names || strings.Contains(id.Change.Text, v.addr), id.Change.Text)
				}
				require.Equal(t, test.isReplaced, id.Change.IsReplaced)
				require.False(t, id.Change.After.Time().After(changed))
			})
		})
	}
}

// The other primaries have gone on answering while we were cut off, but the holders' time ran from the restart.
func TestARestartIsDatedByThatPrimarysOwnUptime(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(r.a.crash)
		time.Sleep(5 * time.Second)
		restarted := time.Now()
		r.with(func() { r.renew(r.a) })
		time.Sleep(8 * time.Second)
		r.with(func() { r.a.isDown = false })
		r.until(func() bool { return r.knows(r.a) })
		id := r.told()
		require.False(t, id.Change.IsReplaced)
		require.WithinRange(t, id.Change.After.Time(), restarted.Add(-2*time.Second), restarted)
		require.LessOrEqual(t, id.AtLeast, time.Since(restarted))
		require.GreaterOrEqual(t, id.AtMost, time.Since(restarted))
	})
}

func TestAFailoverChangesTheRunOnlyWhenTheSuccessorAnswers(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		run := r.told().RunID
		r.with(r.a.crash)
		time.Sleep(5 * time.Second)
		promoted := time.Now()
		r.with(func() {
			r.a2.crash()
			r.promote(r.a2)
		})
		time.Sleep(time.Second)
		require.Error(t, r.acquire(onA).err())
		require.Equal(t, run, r.acquire(onB).succeedsOn(r.b).knownRun)

		r.with(func() { r.a2.isDown = false })
		r.until(func() bool { return r.knows(r.a2) })
		require.WithinRange(t, r.told().Change.After.Time(), promoted.Add(-2*troublePause), promoted)
		r.acquire(onA).succeedsOn(r.a2)
	})
}

func TestStaleMapsDoNotLeadBackToAPrimaryThatHasASuccessor(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		before := r.owners
		r.rediscover(func() { // only c has heard of the failover, and a still calls itself the primary
			r.promote(r.a2)
			r.a.stale, r.b.stale = &before, &before
		})
		r.acquire(onA).succeedsOn(r.a2)
		r.rediscover(func() { r.c.stale = &before })
		require.False(t, r.knows(r.a))
		r.acquire(onA).succeedsOn(r.a2)
	})
}

func TestAShardThatTheMapsOmitKeepsItsPrimaryAndTheOthersKeepTheirDates(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		run := r.told().RunID
		r.rediscover(func() { // all have heard that a has stepped down, but not who follows
			r.a.primary = r.a2
			clear(r.owners[:onB])
		})
		require.Equal(t, run, r.told().RunID)
		require.Error(t, r.acquire(onA).err())
		date, ok := r.Dates.Date(slotIn(onB), time.Second)
		require.True(t, ok)
		require.Greater(t, clock.Now().Since(date), time.Minute)
	})
}

func TestOfTwoAddressesOfOneRunTheNewcomerIsDown(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.rediscover(func() {
			r.d.run = r.b.run
			r.move(onA, r.d)
		})
		c := r.acquire(onA)
		require.ErrorIs(t, c.err(), errTwin)
		require.Empty(t, c.route())
		r.acquire(onB).succeedsOn(r.b)
	})
}

func TestASilentPrimaryLosesItsDatesWhenAnotherHasRestarted(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.rediscover(func() {
			r.renew(r.a)
			r.b.isHung = true
		})
		for block, want := range map[int]bool{onB: false, onC: true} {
			_, hasDate := r.Dates.Date(slotIn(block), time.Second)
			require.Equal(t, want, hasDate, block)
		}
	})
}
