package e2e

import (
	"context"
	"fmt"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// The tests here try a few quick cases. On a quiet machine they can try each kind of start and restart:
//
//	LIMITS=1 go test -v -count 10 -parallel 8 -run 'Together|RollingRestart|Fresh' ./internal/test/e2e

// asNewProcess makes one attempt through a Locker that has never met the nodes. A granted key is left to its TTL.
func asNewProcess(ctx context.Context, urls []string, key string, ttl time.Duration, mode redlock.GuardMode) error {
	l, err := redlock.Open(urls, redlock.WithNodeTimeout(min(ttl/2, 2*time.Second)), redlock.WithRestartGuard(mode), unannounced)
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }()
	_, err = l.TryAcquire(ctx, key, ttl)
	return err
}

// besiege lets new processes ask for the held keys in turn, and fails the test if one gets a key. The function that
// it returns waits for their answers and counts them.
func (r *realNodes) besiege(mode redlock.GuardMode, ttl time.Duration, held ...*redlock.Lock) (end func() int32) {
	every := 20 * time.Millisecond
	if !isQuiet() {
		every *= 10 // so many new connections would starve the tests beside this one
	}
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	var asked atomic.Int32
	running.Go(func() {
		for i := 0; sleep(ctx, every); i++ {
			k := held[i%len(held)]
			running.Go(func() {
				err := asNewProcess(r.t.Context(), redistest.URLs(r.servers), k.Key(), ttl, mode)
				assert.ErrorIs(r.t, err, redlock.ErrNotAcquired, "the holder has %v left (%v)", k.Validity(), k.Err())
				asked.Add(1)
			})
		}
	})
	end = func() int32 { cancel(); running.Wait(); return asked.Load() }
	r.t.Cleanup(func() { end() })
	return end
}

// survivesPowerCut checks that k stays its holder's alone, and that a free key is granted. The rivals have
// GuardBrief, so only the restore protects k.
func (r *realNodes) survivesPowerCut(k *redlock.Lock, ttl, down time.Duration) {
	t := r.t
	r.atOnce((*redistest.Server).Kill)
	lead := min(down, 700*time.Millisecond) // earlier processes would give up before any node is back
	time.Sleep(down - lead)
	endSiege := r.besiege(redlock.GuardBrief, ttl, k)
	time.Sleep(lead)
	r.atOnce((*redistest.Server).Restart)
	begin := time.Now()
	require.NoError(t, asNewProcess(t.Context(), redistest.URLs(r.servers), "free", ttl, redlock.GuardBrief))
	served := time.Since(begin)
	require.ErrorIs(t, asNewProcess(t.Context(), redistest.URLs(r.servers), k.Key(), ttl, redlock.GuardBrief), redlock.ErrHeld)
	t.Logf("a free key after %v; %d new processes refused", served.Round(time.Millisecond), endSiege())
	require.NoError(t, k.Err())
	eventually(t, func() bool { return r.storing(k) == len(r.servers) }) // our clients may hold dead connections
	require.NoError(t, k.Renew(t.Context(), ttl))
}

func TestRealServersRestartedTogetherKeepTheirHolder(t *testing.T) {
	t.Parallel()
	type kind struct {
		nodes  int
		down   time.Duration
		renews bool
	}
	kinds := []kind{{3, 0, false}, {3, 700 * time.Millisecond, true}}
	if isQuiet() {
		kinds = nil
		for _, nodes := range []int{3, 5} {
			for _, down := range []time.Duration{0, 700 * time.Millisecond, 3 * time.Second, 10 * time.Second} {
				kinds = append(kinds, kind{nodes, down, false}, kind{nodes, down, true})
			}
		}
	}
	for _, c := range kinds {
		t.Run(fmt.Sprintf("%d nodes, down %v, AutoRenew %v", c.nodes, c.down, c.renews), func(t *testing.T) {
			t.Parallel()
			ttl := time.Minute
			if c.renews {
				ttl = 5*time.Second + 3*c.down/2 // a renewal is due while the nodes are down or young
			}
			r := startReal(t, c.nodes)
			k := r.hold(r.open(), "orders", ttl, c.renews)
			r.survivesPowerCut(k, ttl, c.down)
			require.NoError(t, k.Release(t.Context()))
		})
	}
}

// A snapshot has only the earlier of two locks, and an append-only file has both.
func TestRealServersRestartedTogetherWithDataKeepTheirHolders(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{"RDB": nil, "AOF": redistest.Persistent()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startReal(t, 3, args...)
			l := r.open(redlock.WithFencing())
			saved := r.hold(l, "invoices", time.Minute, false)
			for _, c := range r.clients {
				require.NoError(t, c.Set(t.Context(), "data", 1, 0).Err())
				require.NoError(t, c.Save(t.Context()).Err())
			}
			later := r.hold(l, "orders", time.Minute, false)
			r.survivesPowerCut(later, time.Minute, 0)
			require.Contains(t, r.keys(), "data")
			for _, k := range []*redlock.Lock{saved, later} {
				state := inspected(t, l, k.Key())
				require.Equal(t, k.Fence(), state.Fence)
				require.NoError(t, k.Release(t.Context()))
			}
		})
	}
}

func TestRealServersInARollingRestartKeepTheirHolderAndSayWhenTheyVote(t *testing.T) {
	t.Parallel()
	if !isQuiet() {
		long.Test(t)
		rollingRestart(t, 3, 3*time.Second)
		return
	}
	for _, nodes := range []int{3, 5} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			t.Parallel()
			rollingRestart(t, nodes, 7*time.Second)
		})
	}
}

// rollingRestart restarts all nodes in turn under two holders, one with AutoRenew and one without.
func rollingRestart(t *testing.T, nodes int, gap time.Duration) {
	ttl := time.Duration(nodes/2)*gap + 10*time.Second // a majority is too young for 10 s after the last restart
	r := startReal(t, nodes)
	held := []*redlock.Lock{r.hold(r.open(), "orders", ttl, true), r.hold(r.open(), "invoices", 2*time.Minute, false)}
	endSiege := r.besiege(redlock.GuardStrict, ttl, held...) // under GuardAuto they would wait, and not ask
	restartEmpty(t, r.servers[0])
	for _, s := range r.servers[1:] {
		time.Sleep(gap)
		restartEmpty(t, s)
	}
	l := r.open(redlock.WithRestartGuard(redlock.GuardStrict))
	_, err := l.TryAcquire(t.Context(), "free", ttl)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	t.Log(err)
	match := regexp.MustCompile(`no quorum for another ([^\s:]+)`).FindStringSubmatch(err.Error())
	require.NotNil(t, match, "the error does not say when the key can be had")
	promised, err := time.ParseDuration(match[1])
	require.NoError(t, err)
	require.Less(t, promised, ttl)
	time.Sleep(promised + 100*time.Millisecond) // the text is rounded
	_, err = l.TryAcquire(t.Context(), "free", ttl)
	require.NoError(t, err)
	t.Logf("%d new processes refused", endSiege())
	for _, k := range held {
		require.Equal(t, nodes, r.storing(k))
		require.NoError(t, k.Release(t.Context()))
	}
}

// Whatever the age of the servers, a first call is not refused, and is served once they have run for its TTL.
func TestFreshServersGrantAFirstLockAfterItsTTL(t *testing.T) {
	t.Parallel()
	ages, every := 10*time.Second, 70*time.Millisecond
	ttls := []time.Duration{
		100 * time.Millisecond, 300 * time.Millisecond, time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second,
	}
	if !isQuiet() {
		// A round gets a quarter of its TTL, so short ones need a quiet machine, or the virtual time of package api.
		ages, every, ttls = 3*time.Second, 140*time.Millisecond, []time.Duration{shortTTL}
	}
	for _, n := range []int{1, 3, 5} {
		t.Run(fmt.Sprint(n, " nodes"), func(t *testing.T) {
			t.Parallel()
			beforeStart := time.Now()
			urls := redistest.URLs(redistest.FreshForTest(t, n))
			var calls sync.WaitGroup
			for i, begin := 0, time.Now(); time.Since(begin) < ages; i++ {
				age, ttl := time.Since(begin), ttls[i%len(ttls)]
				calls.Go(func() {
					assert.NoError(t, asNewProcess(t.Context(), urls, fmt.Sprint("key", i), ttl, redlock.GuardAuto), "%v old, ttl %v", age, ttl)
					assert.Greater(t, time.Since(beforeStart), ttl)
				})
				time.Sleep(every)
			}
			calls.Wait()
		})
	}
}
