package api

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestTwoProcessesWithTheSameRunIDBothVote(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		drawRunID(w.Nodes[0], 4711)
		drawRunID(w.Nodes[1], 4712)
		w.Hold(w.Open(), "orders", time.Minute)
	})
}

// openNamed makes a locker with one node for each of servers, which are indexes of w.nodes.
func openNamed(w *world.World, servers []int, opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	endpoints := make([]world.Endpoint, len(servers))
	for i, server := range servers {
		endpoints[i] = world.Endpoint{Addr: fmt.Sprintf("name%d:6379", i), Dial: w.Nodes[server].Dial}
	}
	return w.OpenAt(endpoints, opts...)
}

func TestAFreeKeyOfAServerWithTwoNamesIsNotCalledHeld(t *testing.T) {
	for name, opts := range map[string][]redlock.Option{
		"plain": nil, "fences": {redlock.WithFencing()}, "GuardOff": {redlock.WithRestartGuard(redlock.GuardOff)},
	} {
		for _, keys := range [][]string{{"orders"}, {"orders", "stock"}} {
			t.Run(fmt.Sprint(name, len(keys)), func(t *testing.T) {
				world.Run(t, 1, func(t *testing.T, w *world.World) {
					l := openNamed(w, []int{0, 0}, opts...) // the first attempt is made before who they are is known
					for range 3 {
						_, err := l.TryAcquireAll(t.Context(), keys, time.Second)
						require.ErrorIs(t, err, redlock.ErrNoQuorum)
						require.Regexp(t, `no quorum \(needs 2 of \d nodes\): name\d:6379: the same server as name\d:6379, so one of them votes: `, err.Error())
						time.Sleep(time.Second)
						w.RequireNoKey("orders")
					}
				})
			})
		}
	}
}

func TestAServerWithTwoNamesVotesOnce(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := openNamed(w, []int{0, 1, 0, 0, 2}) // three of five
		w.Nodes[2].Stop()
		time.Sleep(time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		w.Nodes[2].StartEmpty()
		time.Sleep(15 * time.Second)
		k := w.Hold(l, "orders", 10*time.Second)
		require.Equal(t, 3, w.Count("orders", k.Token()))
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		w.Nodes[1].Stop()
		time.Sleep(time.Second)
		err = k.Renew(t.Context(), 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Regexp(t, "the same server as name[023]:6379", err.Error())
	})
}

func TestAKeyThatIsHeldOnServersWithTwoNamesIsCalledHeld(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		l := openNamed(w, []int{0, 1, 0})
		time.Sleep(time.Second)
		k := w.Hold(l, "orders", 10*time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, k.Release(t.Context()))
		require.NoError(t, w.Hold(l, "orders", 10*time.Second).Release(t.Context()))
	})
}

func TestAServerWithTwoNamesHoldsATokenOnce(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		l := openNamed(w, []int{0, 0, 1})
		time.Sleep(10 * time.Millisecond)
		k := w.Hold(l, "orders", time.Minute)
		for range 3 {
			time.Sleep(10 * time.Millisecond)
			require.Equal(t, 2, k.Nodes())
			require.NoError(t, k.Renew(t.Context(), time.Minute)) // finds it under both names
		}
	})
}

// Under the second name, the renewal finds the life that it has set under the first.
func TestAShorterRenewalUnderTwoNamesRaisesNoAlarm(t *testing.T) {
	for _, opts := range [][]redlock.AcquireOption{nil, {redlock.MinHold(time.Second)}} {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			l := openNamed(w, []int{0, 0, 1})
			time.Sleep(10 * time.Millisecond)
			k := w.Hold(l, "orders", time.Minute, opts...)
			time.Sleep(10 * time.Millisecond)
			if opts == nil {
				require.NoError(t, k.Renew(t.Context(), 10*time.Second))
			}
			require.NoError(t, k.Release(t.Context()))
			for i := range l.Stats().Nodes {
				require.Zero(t, l.Stats().Nodes[i].LostTime)
			}
		})
	}
}
