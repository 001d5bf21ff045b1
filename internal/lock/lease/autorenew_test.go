package lease_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/pacer"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
)

// crowd fills the window of renewals in flight, so that those that fall due have to wait. The
// returned function lets them go on. It needs a pacer with nothing in flight, and without a long run of failures.
func crowd(l *redlock.Locker) (disperse func()) {
	renewals, until := tableOf(l).Renewals(), world.Now().Add(366*24*time.Hour)
	last, filled := new(lease.Lease), 0
	for renewals.Enter(last, until) {
		filled++
	}
	renewals.Leave(last)
	return func() {
		for range filled {
			renewals.Done(pacer.Ending{})
		}
	}
}

func queued(l *redlock.Locker) int {
	n, _ := tableOf(l).Renewals().Load()
	return n
}

func inFlight(l *redlock.Locker) int {
	_, n := tableOf(l).Renewals().Load()
	return n
}

func TestRenewalsAreDueBetweenTwoFifthsAndHalfOfTheTTL(t *testing.T) {
	require.Equal(t, 5*time.Second, lease.RenewalDelay(10*time.Second, 0))
	require.Equal(t, 4*time.Second, lease.RenewalDelay(10*time.Second, 1))
	require.Equal(t, 4500*time.Millisecond, lease.RenewalDelay(10*time.Second, 0.5))
}

func TestARenewalThatWaitsForItsTurnSaysHowLateItIs(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var renewed []redlock.RenewalInfo
		l := w.Open(redlock.WithTrace(&redlock.Trace{
			Renewed: func(_ context.Context, i redlock.RenewalInfo) { renewed = append(renewed, i) },
		}))
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		disperse := crowd(l)
		time.Sleep(8 * time.Second)
		synctest.Wait()
		require.NoError(t, k.Err(), "a renewal that waits has not failed")
		require.Empty(t, renewed)
		require.Empty(t, w.Nodes[0].Commands("EVALSHA"))
		begin := time.Now()
		disperse()
		time.Sleep(10 * time.Millisecond)
		synctest.Wait()
		require.Len(t, renewed, 1)
		require.NoError(t, renewed[0].Err)
		require.GreaterOrEqual(t, renewed[0].Late, 3450*time.Millisecond)
		require.LessOrEqual(t, renewed[0].Late, 4370*time.Millisecond)
		require.Less(t, renewed[0].Elapsed, 5*time.Millisecond, "its round began when it was launched")
		require.Equal(t, begin.Add(10*time.Second-902*time.Millisecond), k.Until())
		time.Sleep(5 * time.Second)
		synctest.Wait()
		require.Len(t, renewed, 2)
		require.Zero(t, renewed[1].Late)
		require.Zero(t, inFlight(l))
	})
}

func TestARenewalByHandIsNotQueued(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		disperse := crowd(l)
		time.Sleep(6 * time.Second)
		require.Equal(t, 1, queued(l))
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.Zero(t, queued(l), "it is not due any more")
		disperse()
		time.Sleep(3 * time.Second)
		require.Len(t, w.Nodes[0].Commands("EVALSHA"), 1)
		time.Sleep(3 * time.Second)
		require.Len(t, w.Nodes[0].Commands("EVALSHA"), 2)
		require.Zero(t, inFlight(l))
	})
}

func TestALockThatEndsLeavesTheQueueOfRenewals(t *testing.T) {
	var begin time.Time
	for name, end := range map[string]func(t *testing.T, l *redlock.Locker, k *redlock.Lock){
		"released": func(t *testing.T, _ *redlock.Locker, k *redlock.Lock) { _ = k.Release(t.Context()) },
		"closed":   func(_ *testing.T, l *redlock.Locker, _ *redlock.Lock) { _ = l.Close() },
		"lost while its renewal waits": func(t *testing.T, _ *redlock.Locker, k *redlock.Lock) {
			<-k.Done()
			require.Equal(t, 9098*time.Millisecond, time.Since(begin))
			require.ErrorIs(t, k.Err(), redlock.ErrLost)
			require.ErrorContains(t, k.Err(), "its validity ran out while its renewal was queued behind those of other locks")
		},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				begin = time.Now()
				k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
				crowd(l)
				time.Sleep(6 * time.Second)
				require.Equal(t, 1, queued(l))
				end(t, l, k)
				require.Zero(t, queued(l))
			})
		})
	}
}

func TestALockThatIsReleasedDuringItsAutomaticRenewalGivesItsPlaceBack(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		for _, f := range w.Nodes {
			f.Delay(50 * time.Millisecond)
		}
		for inFlight(l) == 0 {
			time.Sleep(time.Millisecond)
		}
		require.NoError(t, k.Release(t.Context()))
		synctest.Wait()
		require.Zero(t, inFlight(l))
	})
}

// Between the moment when the queue names a lock and its turn, a renewal by hand may have been
// quicker, or the lock may have ended or be in the queue again.
func TestATurnThatIsNotNeededAnyMoreGivesItsPlaceBack(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		turn := func() { // the place in flight that it has is given back
			crowd(l)
			before := inFlight(l)
			seam.LeaseOf(k).AutoRenew()
			time.Sleep(10 * time.Millisecond)
			require.Equal(t, before-1, inFlight(l))
			require.Zero(t, queued(l))
		}
		turn() // not due
		require.Empty(t, w.Nodes[0].Commands("EVALSHA"))
		crowd(l)
		time.Sleep(6 * time.Second)
		require.Equal(t, 1, queued(l))
		turn()
		require.Len(t, w.Nodes[0].Commands("EVALSHA"), 1)
		require.NoError(t, k.Release(t.Context()))
		turn()
	})
}

func TestLockThatEndsFirstIsRenewedFirstThoughItFellDueLater(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		crowd(l)
		w.Hold(l, "stock", time.Minute, redlock.AutoRenew())
		time.Sleep(30 * time.Second)
		urgent := w.Hold(l, "orders", 2*time.Second, redlock.AutoRenew())
		time.Sleep(time.Until(urgent.Until()) - 300*time.Millisecond)
		require.Equal(t, 2, queued(l))
		w.Nodes[0].Delay(200 * time.Millisecond)
		tableOf(l).Renewals().Done(pacer.Ending{})
		time.Sleep(time.Second)
		require.NoError(t, urgent.Err())
	})
}

// The renewals of one lock have failed for a while. Then the nodes are slow, and there is room for only one renewal.
func TestLockThatEndsFirstIsRenewedFirstDespiteItsFailures(t *testing.T) {
	for _, isCluster := range []bool{false, true} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			failed := make(chan struct{}, 100)
			trace := redlock.WithTrace(&redlock.Trace{Renewed: func(_ context.Context, i redlock.RenewalInfo) {
				if i.Err != nil {
					failed <- struct{}{}
				}
			}})
			l, n := w.Open(trace), w.Nodes[0]
			if isCluster { // without the guard, its renewal takes one round trip too
				client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{n.Addr}, Dialer: n.Dial, PoolSize: 1000})
				t.Cleanup(func() { _ = client.Close(); time.Sleep(time.Minute) }) // until go-redis has stopped its reloads
				l = w.OpenClients([]redis.UniversalClient{client}, trace, redlock.WithRestartGuard(redlock.GuardOff))
			}
			urgent := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
			awaitFailure := func() {
				select {
				case <-failed:
				case <-urgent.Done():
					t.Fatal("the lock has ended before enough renewals failed")
				}
			}
			n.FailPrefix("EVAL", "ERR not now")
			for range 6 {
				awaitFailure()
			}
			if isCluster { // the whole Cluster is down when the renewal joins the queue, so no shard is to blame
				n.Refuse(io.EOF)
				awaitFailure()
			}
			crowd(l)
			n.Fail(nil)
			time.Sleep(time.Second)
			n.Refuse(nil)
			time.Sleep(time.Until(urgent.Until()) - 1400*time.Millisecond)
			w.Hold(l, "stock", 2*time.Second, redlock.AutoRenew())
			time.Sleep(1100 * time.Millisecond)
			require.Equal(t, 2, queued(l))
			n.Delay(200 * time.Millisecond)
			tableOf(l).Renewals().Done(pacer.Ending{})
			time.Sleep(time.Second)
			require.NoError(t, urgent.Err())
		})
	}
}
