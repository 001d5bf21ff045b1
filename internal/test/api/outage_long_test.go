package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestANodeThatWasDownForLongIsOwedOnlyTheLiveHoldsAndGetsThemAll(t *testing.T) {
	const live = 30
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, jobs := w.Open(), long.Size(100, 900)
		w.Nodes[2].Stop()
		require.NoError(t, w.Hold(l, "weekly", time.Second, redlock.MinHold(7*24*time.Hour)).Release(t.Context()))
		for i := range jobs {
			time.Sleep(time.Second)
			require.NoError(t, w.Hold(l, fmt.Sprint(i), time.Second, redlock.MinHold(live*time.Second)).Release(t.Context()))
			require.LessOrEqual(t, l.Stats().Nodes[2].Debts, live+5)
		}
		w.Nodes[2].Start()
		time.Sleep(1500 * time.Millisecond)
		require.Contains(t, w.Nodes[2].Server().Keys(), "weekly")
		for i := jobs - live + 3; i < jobs; i++ {
			require.NotEmpty(t, w.Nodes[2].Value(fmt.Sprint(i)))
		}
	})
}

func TestTheDebtsOfAResumedLockWithAShortTTLEndAfterAnHour(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, token := w.Open(), w.Hold(w.Open(), "orders", time.Minute).Detach()
		w.Nodes[2].Stop()
		time.Sleep(time.Second)
		k, err := l.Resume(t.Context(), "orders", token, time.Second)
		require.NoError(t, err)
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(59 * time.Minute)
		require.Positive(t, l.Stats().Nodes[2].Debts)
		time.Sleep(2 * time.Minute)
		require.Zero(t, l.Stats().Nodes[2].Debts)
	})
}

func TestDebtsDoNotPileUpAtANodeThatRefusesEverything(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[2].Fail(refusing("MISCONF errors writing to disk", "SET", "EVALSHA"))
		for i := range 600 {
			require.NoError(t, w.Hold(l, fmt.Sprint(i), time.Second, redlock.MinHold(time.Second)).Release(t.Context()))
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(5 * time.Second)
		require.Less(t, l.Stats().Nodes[2].Debts, 20)
	})
}

func TestAnIdleLockerFindsOutThatAServerWasRepaired(t *testing.T) {
	for name, open := range bothEngines {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				l, server := open(w), w.Nodes[0]
				for _, outage := range []time.Duration{0, 7 * time.Second, time.Minute + w.Within(10*time.Second)} {
					server.Fail(refusing("OOM command not allowed", "SET"))
					for range 3 {
						_, err := l.TryAcquire(t.Context(), "orders", time.Second)
						require.ErrorIs(t, err, redlock.ErrNoQuorum)
					}
					time.Sleep(outage)
					require.Equal(t, "full", l.Stats().Nodes[0].Cause())
					server.Fail(nil)
					time.Sleep(15 * time.Second)
					require.NoError(t, l.Stats().Nodes[0].Err)
				}
				require.Empty(t, server.Server().Keys())
				server.Record()
				time.Sleep(time.Minute)
				for _, command := range server.Commands("") {
					require.True(t, strings.HasPrefix(command, "INFO"), command)
				}
			})
		})
	}
}
