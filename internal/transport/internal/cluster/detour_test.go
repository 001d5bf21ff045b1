package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestAfterASKACallFollowsAtOnceAndItsSlotLosesItsDate(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() {
			r.export(onA, r.b)
			r.c.isHung = true // so a discovery would take long
		})
		c := r.acquire(onA).succeedsOn(r.b)
		require.Equal(t, 2*time.Millisecond, c.answered.Sub(c.submitted))
		for block, want := range map[int]bool{onA: false, onA + 1: true} {
			_, hasDate := r.Dates.Date(slotIn(block), time.Second)
			require.Equal(t, want, hasDate, block)
		}
	})
}

func TestASKINGIsRepeatedAfterNOSCRIPT(t *testing.T) {
	for _, class := range []node.Class{node.Renew, node.Release} {
		withRig(t, func(t *testing.T, r *rig) {
			r.with(func() {
				r.export(onA, r.b)
				clear(r.b.scripts)
			})
			require.Equal(t, []string{"a", "b", "b"}, r.newCall(class, onA).submit().succeedsOn(r.b).route())
		})
	}
}

func TestAPrimaryWithoutSlotsGetsRenewalsAndReleasesButNoAcquire(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() { r.export(onA, r.d) })
		for range 2 { // the second time, d is connected
			c := r.acquire(onA)
			require.True(t, c.answer().Unsent)
			require.Equal(t, []string{"a"}, c.route())
			for _, c := range []*call{r.renewal(onA), r.release(onA)} {
				require.NoError(t, c.err())
				require.True(t, c.hasRunOn(r.d))
			}
		}
		r.with(func() { r.move(onA, r.d) })
		r.acquire(onA).succeedsOn(r.d)
	})
}

func TestAnAcquireDoesNotFollowTheASKOfAnUnknownRun(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() {
			r.renew(r.a)
			r.export(onA, r.b)
		})
		c := r.acquire(onA)
		require.ErrorIs(t, c.err(), node.ErrBroken)
		require.Equal(t, []string{"a"}, c.route())
	})
}

func TestARedirectedCommandIsNotSentAgainIfItWasDroppedOrIsTooLate(t *testing.T) {
	for _, isDropped := range []bool{true, false} {
		withRig(t, func(t *testing.T, r *rig) {
			r.with(func() {
				r.move(onA, r.b)
				r.onMet = func(wire.Identity) (bool, error) { // the discovery takes long
					time.Sleep(nodeTimeout)
					return true, nil
				}
			})
			c := r.newCall(node.Acquire, onA)
			if !isDropped {
				c.cmd.Late = wire.Harmful
			}
			c.submit()
			synctest.Wait()
			if isDropped {
				c.Drop()
			}
			require.True(t, c.answer().Unsent)
			require.Equal(t, []string{"a"}, c.route())
			r.with(func() { r.onMet = nil })
		})
	}
}

func TestARedirectedCommandThatWasDroppedIsNotRewrittenAfterNOSCRIPT(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() {
			r.export(onA, r.b)
			clear(r.b.scripts)
			r.b.delay = 10 * time.Millisecond
		})
		c := r.renewal(onA)
		r.until(func() bool { return len(c.route()) == 2 })
		c.Drop()
		require.True(t, c.answer().Unsent)
		require.Equal(t, []string{"a", "b"}, c.route())
	})
}

func TestACommandThatTwoServersPassBackAndForthFails(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() {
			r.a.stale = new(r.owners)
			r.a.stale[onA] = r.b
		})
		c := r.acquire(onA)
		require.True(t, c.answer().Unsent)
		require.LessOrEqual(t, len(c.route()), maxRedirections+1)
	})
}

func TestARedirectedReleaseArrivesEvenAfterStop(t *testing.T) {
	for name, redirect := range map[string]func(*site, int, *server){"MOVED": (*site).move, "ASK": (*site).export} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				r.with(func() {
					redirect(r.site, onA, r.b)
					r.a.delay = 20 * time.Millisecond // the member for b has exited by then
				})
				release, debt := r.release(onA), r.debt(onA)
				r.Stop()
				<-r.Exited()
				require.NoError(t, release.err())
				require.True(t, release.hasRunOn(r.b))
				require.True(t, debt.hasRunOn(r.b))
				require.ErrorIs(t, r.acquire(onB).err(), errClosed)
			})
		})
	}
}

func TestAnAcquireDoesNotFollowMOVEDIfTheDiscoveryFails(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() {
			r.move(onA, r.b)
			for _, v := range r.servers {
				v.isBroken = true
			}
		})
		c := r.acquire(onA)
		require.Error(t, c.err())
		require.Equal(t, []string{"a"}, c.route())
	})
}

// The acquire waits for a new connection to the target, which owns the slot by then, and is loading its data.
func TestAnAcquireThatHasFollowedASKFailsIfItsTargetIsUnfit(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() {
			r.export(onA, r.b)
			r.b.dialDelay = 100 * time.Millisecond
		})
		c := r.acquire(onA)
		time.Sleep(900 * time.Microsecond)
		r.with(r.b.hangUp)
		time.Sleep(300 * time.Microsecond)
		r.with(func() {
			r.move(onA, r.b)
			r.renew(r.b)
			r.b.isLoading = true
		})
		require.ErrorIs(t, c.err(), wire.ErrLoading)
	})
}
