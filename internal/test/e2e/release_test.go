package e2e

import (
	"context"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestRealServersManyCallersLeaveNoKey(t *testing.T) {
	r := startReal(t, 5)
	l := r.open()
	var wg sync.WaitGroup
	for c := range 64 {
		wg.Go(func() {
			for i := range 30 {
				k, err := l.TryAcquire(t.Context(), fmt.Sprintf("k%d-%d", c, i), 10*time.Second)
				require.NoError(t, err)
				if i%3 == 0 {
					require.NoError(t, k.Renew(t.Context(), 10*time.Second))
				}
				require.NoError(t, k.Release(t.Context()))
			}
		})
	}
	wg.Wait()
	r.eventuallyEmpty()
}

func TestRealServersCancelledAcquiresLeaveNoKey(t *testing.T) {
	r := startReal(t, 5)
	l := r.open()
	var wg sync.WaitGroup
	var cancelled atomic.Int32
	for c := range 16 {
		wg.Go(func() {
			for i := range 60 {
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(time.Duration(mathrand.IntN(800))*time.Microsecond, cancel)
				k, err := l.TryAcquire(ctx, fmt.Sprintf("k%d-%d", c, i), 60*time.Second)
				if err != nil {
					require.ErrorIs(t, err, context.Canceled)
					cancelled.Add(1)
					continue
				}
				cancel()
				require.NoError(t, k.Release(ctx), "a cancelled context does not keep Release from deleting")
			}
		})
	}
	wg.Wait()
	require.NotZero(t, cancelled.Load())
	t.Logf("%d of 960 cancelled in mid-acquire", cancelled.Load())
	r.eventuallyEmpty()
}

func TestAConnectionCutAtTheSetLeavesNoKeyOnItsNode(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	direct := plainClient(t, servers[2])
	theirs := plainClient(t, servers[0])
	for i := range 4 { // one node less: half of the attempts hang on the third, and are lost with it
		for _, name := range []string{"before", "after"} {
			require.NoError(t, theirs.Set(t.Context(), fmt.Sprintf("%s-%d-theirs", name, i), 1, 0).Err())
		}
	}
	var running sync.WaitGroup
	for name, cut := range map[string]func(*redistest.Proxy){
		"before": (*redistest.Proxy).CutBefore,
		"after":  (*redistest.Proxy).CutAfter,
	} {
		for i := range 4 {
			p := redistest.ProxyForTest(t, servers[2].Addr())
			l := openURLs(t, []string{servers[0].URL(), servers[1].URL(), p.URL()}, redlock.WithNodeTimeout(time.Second))
			key := fmt.Sprintf("%s-%d", name, i)
			warm, err := l.TryAcquire(t.Context(), key+"-warm", time.Minute)
			require.NoError(t, err)
			everywhere(t, warm, 3) // or the cut strikes the handshake
			require.NoError(t, warm.Release(t.Context()))
			eventually(t, func() bool { return direct.Exists(t.Context(), warm.Key()).Val() == 0 })
			running.Go(func() {
				if err := cutAtTheSet(t.Context(), l, p, cut, key, i%2 == 0); err != nil {
					t.Error(err)
				}
			})
		}
	}
	running.Wait()
	staysEmpty(t, direct)
}

// cutAtTheSet makes an attempt for a minute, with the connection to the third node cut at its
// SET: one that is won and released, or one that is lost for want of that node's vote.
func cutAtTheSet(ctx context.Context, l *redlock.Locker, p *redistest.Proxy, cut func(*redistest.Proxy), name string, win bool) error {
	struck := func(context.Context, *redlock.Lock) error {
		for begin := time.Now(); time.Since(begin) < soon; time.Sleep(5 * time.Millisecond) {
			if strings.Contains(p.String(), "struck") {
				return nil
			}
		}
		return fmt.Errorf("%s: the cut has not struck: %v", name, p)
	}
	cut(p)
	if win {
		return l.Do(ctx, name, time.Minute, struck)
	}
	// The second copy, on the next connection, may bring the vote that was missing.
	if k, err := l.TryAcquire(ctx, name+"-theirs", time.Minute); err == nil {
		defer func() { _ = k.Release(ctx) }()
	} else if !errors.Is(err, redlock.ErrNotAcquired) {
		return fmt.Errorf("%s: %w", name, err)
	}
	return struck(ctx, nil)
}

func TestANodeThatWakesUpHoldsNoKeyOfAttemptsLostMeanwhile(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	for _, s := range servers[:2] {
		c := plainClient(t, s)
		for i := range 8 {
			require.NoError(t, c.Set(t.Context(), fmt.Sprintf("theirs-%d", i), 1, 0).Err())
		}
	}
	var lockers []*redlock.Locker
	for range 4 {
		lockers = append(lockers, openURLs(t, redistest.URLs(servers), redlock.WithNodeTimeout(time.Second)))
	}
	for _, l := range lockers {
		require.NoError(t, l.Do(t.Context(), "warm", 4*time.Second, func(context.Context, *redlock.Lock) error { return nil }, redlock.Wait(soon)))
	}
	servers[2].PauseForTest(t)
	var running sync.WaitGroup
	for _, l := range lockers {
		for key := range 8 {
			running.Go(func() {
				for range 4 {
					_, err := l.TryAcquire(t.Context(), fmt.Sprintf("theirs-%d", key), time.Minute)
					if !errors.Is(err, redlock.ErrNotAcquired) {
						t.Errorf("acquired a key that others hold: %v", err)
					}
					time.Sleep(between(0, 100))
				}
			})
		}
	}
	running.Wait()
	require.NoError(t, servers[2].Resume())
	staysEmpty(t, plainClient(t, servers[2]))
}

// staysEmpty waits until a server has no keys, and then for as long as a command may be late and its release be
// repeated: two node timeouts of a second.
func staysEmpty(t *testing.T, direct *redis.Client) {
	t.Helper()
	empty := func() bool {
		left, err := direct.DBSize(t.Context()).Result()
		return err == nil && left == 0
	}
	eventually(t, empty)
	time.Sleep(2500 * time.Millisecond)
	require.True(t, empty(), "a key came back")
}
