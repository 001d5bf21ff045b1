package api

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/world"
)

// fill makes a node refuse SET, also within scripts.
func fill(n *world.Node) { n.Fail(refusing("OOM command not allowed", "SET")) }

// takeLocks takes and releases some locks, and lets all nodes answer each.
func takeLocks(w *world.World, l *redlock.Locker, count int) {
	for i := range count {
		k := w.Hold(l, fmt.Sprint("brief", i), time.Minute)
		time.Sleep(10 * time.Millisecond)
		require.NoError(w.T, k.Release(w.T.Context()))
	}
}

func TestALeaderReportsANodeFromItsThirdRefusalUntilItTakesAWrite(t *testing.T) {
	for name, open := range bothEngines {
		for _, reply := range []string{"OOM command not allowed", "NOPERM this user has no permissions to run the 'set' command"} {
			t.Run(name+"/"+strings.Fields(reply)[0], func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					l := open(w)
					w.Nodes[0].Fail(refusing(reply, "SET"))
					k := w.Hold(l, "leader", time.Minute)
					isUpAfterRenewal := func() bool {
						require.NoError(t, k.Renew(t.Context(), time.Minute))
						time.Sleep(10 * time.Millisecond)
						return l.Stats().Nodes[0].Up
					}
					require.True(t, isUpAfterRenewal())
					for range 5 {
						require.False(t, isUpAfterRenewal())
					}
					w.Nodes[0].Fail(nil)
					require.True(t, isUpAfterRenewal())
				})
			})
		}
	}
}

func TestSingleRefusalsDoNotAddUpInALockerThatSendsOnlyScripts(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var downs atomic.Int32
		l := w.Open(redlock.WithFencing(), redlock.WithTrace(&redlock.Trace{NodeDown: func(string, error) { downs.Add(1) }}))
		for range 10 {
			fill(w.Nodes[0])
			takeLocks(w, l, 1)
			w.Nodes[0].Fail(nil)
			takeLocks(w, l, 1)
		}
		require.Zero(t, downs.Load())
	})
}

func TestAFullNodeGetsOneProbeAtATime(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		fill(w.Nodes[0])
		takeLocks(w, l, 3)
		k := w.Hold(l, "orders", time.Minute)
		w.Nodes[0].Delay(40 * time.Millisecond)
		for range 20 {
			require.NoError(t, k.Renew(t.Context(), time.Minute))
		}
		time.Sleep(time.Second)
		require.Len(t, w.Nodes[0].Commands("px never"), 1)
	})
}

func TestAReleaseWakesAWaiterThatHasLeftASickGate(t *testing.T) {
	for kind, hold := range lockKinds {
		t.Run(kind, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				waiter := w.Open(world.Patient)
				fill(w.GateOf(waiter, "orders"))
				takeLocks(w, waiter, 3)
				k := hold(w)
				call := w.StartWaiting(waiter, "orders")
				require.NoError(t, k.Release(t.Context()))
				time.Sleep(world.HandoverTime)
				require.True(t, call.IsOver())
			})
		})
	}
}

// The holder has met no refusal, so it wakes only the full gate.
func TestAWaiterThatHasLeftAFullGatePolls(t *testing.T) {
	for waited := 20 * time.Second; waited < 24*time.Second; waited += time.Second {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			k, waiter := w.Hold(w.Open(), "orders", time.Minute), w.Open()
			fill(w.GateOf(waiter, "orders"))
			takeLocks(w, waiter, 3)
			call := w.StartWaiting(waiter, "orders")
			time.Sleep(waited)
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(backoffStep)
			require.True(t, call.IsOver())
		})
	}
}

func TestAReleaseWakesAWaiterThatHasStayedAtASickGate(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		holder := w.Open()
		k := w.Hold(holder, "orders", time.Minute)
		call := w.StartWaiting(w.Open(world.Patient), "orders")
		fill(w.GateOf(holder, "orders"))
		takeLocks(w, holder, 3)
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(world.HandoverTime)
		require.True(t, call.IsOver())
	})
}

// After a rolling restart, every gate is in doubt for the locks that have outlived it. A burst of their releases
// must not queue behind its own wake-ups.
func TestExtraWakeUpsFollowTheRoundOfARelease(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		w.Each(func(f *world.Node) {
			f.RestartEmpty()
			time.Sleep(5 * time.Second)
		})
		mentions := func() (n int) { // several releases and wake-ups may share a command
			w.Each(func(f *world.Node) { n += strings.Count(strings.Join(f.Commands("EVALSHA"), " "), " orders ") })
			return n
		}
		w.Each(func(f *world.Node) {
			f.Record()
			f.Down.Delay(10 * time.Millisecond)
		})
		released := world.Go(func() error { return k.Release(t.Context()) })
		time.Sleep(5 * time.Millisecond)
		require.Equal(t, 3, mentions(), "only the releases")
		require.NoError(t, <-released)
		time.Sleep(5 * time.Millisecond)
		require.Equal(t, 5, mentions(), "and a wake-up at each other gate")
	})
}

func TestARollbackWakesAWaiterThatHasLeftASickGate(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		waiter := w.Open(world.Patient)
		sick := w.GateOf(waiter, "orders")
		fill(sick)
		takeLocks(w, waiter, 3)

		// One of the rival's two grants comes back too late.
		endpoints, late := w.Endpoints(), fakenode.NewLink(0)
		slow := slices.IndexFunc(w.Nodes, func(n *world.Node) bool { return n != sick })
		endpoints[slow].Dial = func(context.Context, string, string) (net.Conn, error) {
			return w.Nodes[slow].DialOver(w.Nodes[slow].Up, late)
		}
		rival := w.OpenAt(endpoints)
		time.Sleep(10 * time.Millisecond)
		late.Delay(30 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		attempt := world.Go(func() error {
			_, err := rival.TryAcquire(ctx, "orders", time.Minute)
			return err
		})
		time.Sleep(time.Millisecond)
		call := w.StartWaiting(waiter, "orders")
		require.Error(t, <-attempt)
		time.Sleep(world.HandoverTime)
		require.True(t, call.IsOver())
	})
}
