package api

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/test/world"
)

var guardBrief = redlock.WithRestartGuard(redlock.GuardBrief)

// What INFO persistence shows of the data that a server has loaded, after the field "loading".
const (
	loadedNothing  = "rdb_last_load_keys_expired:0\r\nrdb_last_load_keys_loaded:0\r\naof_enabled:0\r\n"
	loadedSnapshot = "rdb_last_load_keys_expired:0\r\nrdb_last_load_keys_loaded:7\r\naof_enabled:0\r\n"
)

var waysToLoad = map[string]string{
	"a snapshot":                 loadedSnapshot,
	"a snapshot of expired keys": "rdb_last_load_keys_expired:7\r\nrdb_last_load_keys_loaded:0\r\naof_enabled:0\r\n",
	"an append-only file":        "rdb_last_load_keys_expired:0\r\nrdb_last_load_keys_loaded:0\r\naof_enabled:1\r\n",
	"before Redis 7":             "aof_enabled:0\r\n",
}

// loadFor makes a node load its data for d from now on, and returns when that will end.
func loadFor(f *world.Node, d time.Duration, persistence string) (ready time.Time) {
	ready = time.Now().Add(d)
	f.Answer(func(c *server.Peer, command string) bool {
		loading := time.Now().Before(ready)
		name, _, _ := strings.Cut(command, " ")
		switch {
		case command == "INFO persistence" && loading:
			c.WriteBulk("loading:1\r\n" + persistence)
		case command == "INFO persistence":
			c.WriteBulk("loading:0\r\n" + persistence)
		case loading && name != "INFO" && name != "HELLO" && name != "SUBSCRIBE":
			c.WriteError("LOADING Redis is loading the dataset in memory")
		default:
			return false
		}
		return true
	})
	return ready
}

// restartLoading restarts a node from data without any lock, after an outage that every holder notices.
func restartLoading(f *world.Node, d time.Duration, persistence string) (ready time.Time) {
	f.Stop()
	time.Sleep(time.Second)
	f.StartEmpty()
	return loadFor(f, d, persistence)
}

func TestGuardBriefLeavesTimeToRestoreAfterLoading(t *testing.T) {
	const ttl = 30 * time.Second
	for name, persistence := range waysToLoad {
		t.Run(name, func(t *testing.T) {
			for _, loading := range []time.Duration{time.Second, 5 * time.Second, ttl*91/100 - 2700*time.Millisecond} {
				world.Run(t, 1, func(t *testing.T, w *world.World) {
					k := w.Hold(w.Open(guardBrief), "job", ttl, redlock.AutoRenew())
					ready := restartLoading(w.Nodes[0], loading, persistence)
					early := w.Open(guardBrief)
					time.Sleep(time.Until(ready))

					for _, rival := range []*redlock.Locker{w.OpenNow(guardBrief), early} {
						_, err := rival.TryAcquire(t.Context(), "job", ttl)
						require.ErrorIs(t, err, redlock.ErrHeld, "after loading for %v", loading)
					}
					require.NoError(t, k.Renew(t.Context(), ttl))
				})
			}
		})
	}
}

func TestGuardBriefDelaysANewLockerOnlyWhileALostKeyMayBeHeld(t *testing.T) {
	const ttl = time.Minute // its guard window is 61.2 s
	for name, c := range map[string]struct {
		persistence  string
		uptime, wait time.Duration
	}{
		"it has loaded nothing":    {loadedNothing, 10 * time.Second, 0},
		"it has loaded data":       {loadedSnapshot, 10 * time.Second, guard.Grace},
		"the window is ending":     {loadedSnapshot, 61 * time.Second, 1200 * time.Millisecond},
		"the window has ended":     {loadedSnapshot, 63 * time.Second, 0},
		"it has run for some days": {loadedSnapshot, 100 * time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				w.Nodes[0].StartedAgo(c.uptime)
				begin := loadFor(w.Nodes[0], 0, c.persistence)
				l := w.OpenNow(guardBrief)
				w.Hold(l, "first", ttl)
				w.Hold(l, "second", ttl)
				require.InDelta(t, c.wait, time.Since(begin), float64(20*time.Millisecond))
			})
		})
	}
}

// openUnaware opens a Locker over a wrapped client that drops idle connections. If it has nothing to ask during an
// outage, none of its calls fails.
func openUnaware(w *world.World) *redlock.Locker {
	c := redis.NewClient(&redis.Options{Addr: w.Nodes[0].Addr, Dialer: w.Nodes[0].Dial, ConnMaxIdleTime: time.Second})
	w.T.Cleanup(func() { _ = c.Close() })
	l := w.OpenClients([]redis.UniversalClient{world.HiddenClient{UniversalClient: c}}, guardBrief)
	time.Sleep(10 * time.Millisecond)
	return l
}

func TestGuardBriefLeavesTimeToRestoreAfterARestartThatHidesInThePool(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		k, rival := w.Hold(w.Open(guardBrief), "job", time.Minute), openUnaware(w)
		time.Sleep(time.Until(restartLoading(w.Nodes[0], 3500*time.Millisecond, loadedSnapshot)))
		_, err := rival.TryAcquire(t.Context(), "job", time.Minute)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
	})
}

func TestGuardBriefNoticesLoadingAfterARestartThatHidesInThePool(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		k, rival := w.Hold(w.Open(guardBrief), "job", time.Minute), openUnaware(w)
		time.Sleep(time.Until(restartLoading(w.Nodes[0], 8*time.Second, loadedSnapshot)))
		// The rival asks a loading node only once a second, so it must wait to learn that the loading has ended.
		_, err := rival.Acquire(t.Context(), "job", time.Minute, redlock.Wait(5*time.Second))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
	})
}

// A new Locker cannot see a failover, so it does not wait for the holder to restore its key.
func TestUnderGuardBriefAnotherTokenAfterAFailoverEndsTheLock(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		primary, replica := w.Nodes[0], world.NewNode(t, 1)
		t.Cleanup(replica.End)
		var address signpost
		address.target.Store(primary)
		endpoints := []world.Endpoint{{Addr: primary.Addr, Dial: address.dial}}
		holder := w.OpenAt(endpoints, guardBrief)
		kept, taken := w.Hold(holder, "kept", time.Minute), w.Hold(holder, "taken", time.Minute)

		address.target.Store(replica)
		rival := w.Hold(w.OpenAt(endpoints, guardBrief), "taken", time.Minute)
		primary.Refuse(net.ErrClosed)
		time.Sleep(time.Second)
		require.NoError(t, rival.Release(t.Context()))
		time.Sleep(2 * guard.Grace)
		require.ErrorIs(t, taken.Err(), redlock.ErrLost)
		require.NoError(t, kept.Renew(t.Context(), time.Minute))
	})
}

func TestARefusalDoesNotWaitForTheVoteOfARestartedNode(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Hold(w.Open(), "orders", time.Minute)
		w.Nodes[2].RestartEmpty()
		l, begin := w.Open(guardBrief), time.Now()
		requireRefused(t, l)
		require.Less(t, time.Since(begin), world.DefaultNodeTimeout)
	})
}
