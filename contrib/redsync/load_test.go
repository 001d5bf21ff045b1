package redsync_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/contrib/redsync"
	"github.com/redlock-go/redlock/redlocktest"
)

// The key is asked for twice as often as it can be served.
func TestOnABusyKeyThoseWhoGetTheLockHaveTimeToFinish(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		const work, requests = 100 * time.Millisecond, 120
		rs := over(t, node.Client())
		var finished, cutOff atomic.Int32
		var group sync.WaitGroup
		for range requests {
			group.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				m := rs.NewMutex("account")
				if m.LockContext(ctx) != nil {
					return
				}
				select {
				case <-time.After(work):
					finished.Add(1)
				case <-ctx.Done():
					cutOff.Add(1)
				}
				_, _ = m.Unlock()
			})
			time.Sleep(work / 2)
		}
		group.Wait()
		require.GreaterOrEqual(t, int(finished.Load()), requests/2*9/10)
		require.LessOrEqual(t, cutOff.Load(), finished.Load()/4)
	})
}

func TestLockContextGoesOnTryingUntilItsDeadlineOrItsLastTry(t *testing.T) {
	for _, c := range []struct {
		held, after time.Duration
		tries       int
		want        string
	}{
		{held: 750 * time.Millisecond, after: 800 * time.Millisecond, tries: 32},
		{held: time.Hour, after: time.Second, tries: 32, want: redsync.ErrFailed.Error()},
		{held: time.Hour, after: 700 * time.Millisecond, tries: 8, want: "already taken"},
	} {
		onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
			holder := over(t, node.Client()).NewMutex("account")
			require.NoError(t, holder.Lock())
			defer time.AfterFunc(c.held, func() { _, _ = holder.Unlock() }).Stop()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			m := over(t, node.Client()).NewMutex("account", redsync.WithTries(c.tries), redsync.WithRetryDelay(100*time.Millisecond))
			begin := time.Now()
			if err := m.LockContext(ctx); c.want == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.want)
			}
			require.InDelta(t, c.after, time.Since(begin), float64(10*time.Millisecond), "%+v", c)
		})
	}
}

// The first SET may still be queued for the distant node when the lock is over.
func TestUnlockWithTheCallersValueLeavesNoKeyOnADistantNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		nodes.Delay(time.Millisecond)
		nodes[2].Delay(30 * time.Millisecond)
		rs := over(t, nodes[0].Client(), nodes[1].Client(), nodes[2].Client())
		require.NoError(t, cycle(rs.NewMutex("warm")))
		time.Sleep(time.Second)
		value := redsync.WithGenValueFunc(func() (string, error) { return "mine", nil })
		for i := range 30 {
			require.NoError(t, cycle(rs.NewMutex(fmt.Sprint("order", i), value)))
		}
		time.Sleep(time.Second)
		for i := range 30 {
			require.Empty(t, nodes[2].Value(fmt.Sprint("order", i)), i)
		}
	})
}

// With redsync, each try but the last takes its delay of 5 ms and two round trips of 10 ms.
func TestLockWaitsForTheRoundTripsOfItsTriesToo(t *testing.T) {
	const lastTry = 99 * 25 * time.Millisecond
	for held, want := range map[time.Duration]string{lastTry: "", time.Hour: "already taken"} {
		onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
			node.Delay(10 * time.Millisecond)
			holder := over(t, node.Client()).NewMutex("invoice")
			require.NoError(t, holder.Lock())
			defer time.AfterFunc(held, func() { _, _ = holder.Unlock() }).Stop()
			m := over(t, node.Client()).NewMutex("invoice", redsync.WithTries(100), redsync.WithRetryDelay(5*time.Millisecond))
			begin := time.Now()
			if err := m.Lock(); want == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, want)
			}
			// A new Locker overrates the round trip, because its first sample includes the client's login.
			require.WithinRange(t, time.Now(), begin.Add(lastTry), begin.Add(lastTry*3/2))
		})
	}
}

func TestLockAlsoWaitsForTheRoundTripsOfANodeThatIsTooSlowToVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		rs := redsync.From(nodes.Locker())
		nodes[2].Delay(230 * time.Millisecond)
		require.NoError(t, rs.NewMutex("invoice", redsync.WithExpiry(30*time.Second)).Lock())
		time.Sleep(20 * time.Second) // the rest is twice as long as the delays of all tries
		require.NoError(t, rs.NewMutex("invoice").Lock())
	})
}
