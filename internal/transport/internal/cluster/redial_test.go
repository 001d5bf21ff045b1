package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

// untilGrantedBy tries a key of a block every 50 ms until a server has granted it.
func (r *rig) untilGrantedBy(v *server, block int) time.Duration {
	r.t.Helper()
	return r.until(func() bool {
		c := r.acquire(block)
		if c.err() == nil && c.hasRunOn(v) {
			return true
		}
		time.Sleep(50 * time.Millisecond)
		return false
	})
}

// In each case, the socket to the former primary stays open.
func TestASuccessorAtTheSameAddressIsFollowed(t *testing.T) {
	for name, change := range map[string]func(r *rig){
		"the former primary is its replica": func(*rig) {},
		"there is no other shard":           func(r *rig) { r.owners = layout{r.a2, r.a2, r.a2, r.a2, r.a2, r.a2, r.a2, r.a2} },
		"the former primary was reset":      func(r *rig) { r.a.stale = new(layout) },
		"the former primary is parted from the others": func(r *rig) {
			r.a.stale = &layout{r.a, r.a, r.a, r.b, r.b, r.b, r.c, r.c}
			r.a.refusals = map[string]string{"set": "CLUSTERDOWN The cluster is down"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				r.with(func() {
					r.a2.addr, r.a.hasLostName = r.a.addr, true
					r.promote(r.a2)
					change(r)
				})
				require.Less(t, r.untilGrantedBy(r.a2, onA), time.Second)
			})
		})
	}
}

func TestAFailoverIsNotDatedByTheTimeThatItsNameTakesToMove(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		failedOver := r.Clock()
		r.rediscover(func() {
			r.a2.addr = r.a.addr
			r.promote(r.a2)
		})
		time.Sleep(5 * time.Second)
		r.with(func() { r.a.hasLostName = true })
		r.until(func() bool { return r.knows(r.a2) })
		require.Less(t, r.told().Change.After.Since(failedOver), codePause+troublePause)
	})
}

func TestASeedThatLedToAServerWithoutSlotsIsDialedAgain(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() { r.d.addr, r.b.hasLostName = "127.0.0.1:9", false })
		require.Less(t, r.untilGrantedBy(r.a, onA), 2*time.Second)
	}, func(r *rig) { r.d.addr, r.d.stale, r.b.hasLostName = r.b.addr, new(layout), true })
}

func TestMOVEDToTheSameAddressGetsANewConnectionButAtMostFourASecond(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		moved := map[string]string{"set": "MOVED 7 " + r.a.addr}
		var before int
		r.with(func() { r.a.refusals, before = moved, r.a.dials })
		c := r.acquire(onA)
		r.until(func() (hasDialed bool) {
			r.with(func() {
				if hasDialed = r.a.dials > before; hasDialed {
					r.a.refusals = nil
				}
			})
			return hasDialed
		})
		c.succeedsOn(r.a)

		const seconds = 5
		r.with(func() { r.a.refusals, before = moved, r.a.dials })
		for end := time.Now().Add(seconds * time.Second); time.Now().Before(end); {
			require.Error(t, r.acquire(onA).err())
		}
		r.with(func() { require.InDelta(t, 3.5*seconds, r.a.dials-before, 0.5*seconds) })
	})
}

func TestAPrimaryThatAnnouncesItsFormerAddressGetsCallsWhereItAnswers(t *testing.T) {
	for _, former := range []string{"127.0.0.1:1", "127.0.0.1:9"} { // spelled before and after the true one
		withRig(t, func(t *testing.T, r *rig) { r.acquire(onA).succeedsOn(r.a) }, func(r *rig) {
			r.owners = layout{r.a, r.a, r.a, r.a, r.a, r.a, r.a, r.a}
			r.a.misnames, r.Seeds = map[*server]string{r.a: former}, []string{r.a.addr, r.a2.addr}
		})
	}
}

func TestAPrimaryThatHasNoAddressIsDownAndNoOtherIsBlamed(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.rediscover(func() {
			r.a.stale = new(layout)
			r.b.misnames = map[*server]string{r.a: wire.NoAddress}
			r.c.misnames = r.b.misnames
		})
		time.Sleep(5 * time.Second)
		require.ErrorIs(t, r.acquire(onA).err(), errNoAddress)
		require.Len(t, r.Stats().Primaries, 1)
		r.with(func() { require.Equal(t, 2, r.b.dials+r.c.dials) })
	})
}

func TestHoldersLookForTheirTokensOnlyIfARunIsFoundAtANewAddress(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.rediscover(func() { r.promote(r.b2) })
		r.rediscover(func() {})
		require.Zero(t, r.looks.Load())
		r.rediscover(func() {
			r.a.addr = "127.0.0.1:9"
			r.a.hangUp()
		})
		r.acquire(onA).succeedsOn(r.a)
		require.EqualValues(t, 1, r.looks.Load())
	})
}
