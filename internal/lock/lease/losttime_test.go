package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestDriftWithinTheAllowanceIsNotLostTime(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l := w.Hold("orders", 10*time.Second)
		time.Sleep(5 * time.Second)
		w.Nodes[0].Server().FastForward(45 * time.Millisecond)
		require.NoError(t, l.Renew(t.Context(), 10*time.Second, 0))
		time.Sleep(time.Millisecond)
		require.Zero(t, l.nodes.Node(0).LostTime())
		l.table.mu.Lock()
		defer l.table.mu.Unlock()
		require.Zero(t, l.table.doubted, "nor is it blamed on this machine")
	})
}

func TestLateShorterRenewalIsNotTakenForLostTime(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l, now := leaseOnHandSetClock(w.Open(), 10*time.Second)
		l.on[0] = presence{token: present, ttl: 20 * time.Second, cut: 4 * time.Second}
		*now = now.Add(time.Second)
		e := l.newRenewal(10 * time.Second)
		grant := func(left time.Duration) *answer {
			return &answer{vote: round.Granted, Result: wire.Result{Timed: true, Left: left}}
		}
		require.Nil(t, e.noteLostTime(0, grant(3*time.Second)))
		require.Equal(t, []time.Duration{time.Second}, e.noteLostTime(0, grant(2*time.Second)).missing)
	})
}
