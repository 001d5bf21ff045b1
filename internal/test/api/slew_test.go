package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/dropin"
	"github.com/redlock-go/redlock/internal/test/world"
)

// By default, chrony corrects a clock by running it up to a twelfth fast.
func TestALockEndsBeforeItsKeyOnANodeWhoseClockIsATwelfthFast(t *testing.T) {
	const ttl, tick = 20 * time.Second, 60 * time.Millisecond
	for _, c := range []struct {
		name    string
		options []redlock.Option
		then    func(t *testing.T, w *world.World, k *redlock.Lock)
	}{
		{name: "acquired"},
		{name: "with WithDrift", options: []redlock.Option{redlock.WithDrift(0.01, 18*time.Millisecond)}},
		{name: "renewed", then: func(t *testing.T, _ *world.World, k *redlock.Lock) { require.NoError(t, k.Renew(t.Context(), ttl)) }},
		{name: "restored", then: func(_ *testing.T, w *world.World, _ *redlock.Lock) { w.Nodes[0].RestartEmpty() }},
	} {
		t.Run(c.name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				l := w.Open(c.options...)
				k := w.Hold(l, "orders", ttl)
				time.Sleep(time.Second)
				if c.then != nil {
					c.then(t, w, k)
				}
				time.Sleep(time.Second)
				require.Greater(t, k.Validity(), 16*time.Second)
				for k.Validity() > 0 {
					require.Positive(t, w.Nodes[0].TTL("orders"), "the key has expired, but the lock has %v left", k.Validity())
					time.Sleep(tick)
					w.Nodes[0].Server().FastForward(tick / 12)
				}
			})
		})
	}
}

func TestTheGuardPausesForATTLAndTwoPercent(t *testing.T) {
	const ttl = 100 * time.Second
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		require.NoError(t, w.Hold(l, "orders", ttl).Release(t.Context()))
		w.Nodes[0].RestartEmpty()
		restarted := time.Now()
		_, err := l.Acquire(t.Context(), "orders", ttl, redlock.Wait(2*ttl))
		require.NoError(t, err)
		const late = 2 * time.Second // a node tells its uptime in whole seconds
		require.WithinRange(t, time.Now(), restarted.Add(ttl*102/100), restarted.Add(ttl*102/100+late))
	})
}

func TestAClockIsReportedLongBeforeItIsNinePercentFast(t *testing.T) {
	const ttl = 10 * time.Second
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", ttl)
		time.Sleep(ttl / 2)
		w.Nodes[0].Server().FastForward(ttl / 2 * 3 / 100)
		require.NoError(t, k.Renew(t.Context(), ttl))
		time.Sleep(time.Second)
		require.Positive(t, l.Stats().Nodes[0].LostTime)
	})
}

func TestTheRedsyncAdapterTakesOnePercentOffAValidity(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(dropin.ThroughClients(time.Second).(redlock.Option))
		require.Greater(t, w.Hold(l, "orders", 100*time.Second).Validity(), 98*time.Second)
	})
}
