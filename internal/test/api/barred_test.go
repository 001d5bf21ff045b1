package api

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

const infoDenied = "NOPERM this user has no permissions to run the 'info' command"

func findingsByCode(t *testing.T, l *redlock.Locker) map[string]string {
	report, err := l.Check(t.Context())
	require.NoError(t, err)
	found := make(map[string]string)
	for _, f := range report.Findings {
		found[f.Code] += fmt.Sprint(f)
	}
	return found
}

func TestAUserWithoutINFOGetsNoLockUntilItHasTheRight(t *testing.T) {
	for name, open := range map[string]func(*world.World) *redlock.Locker{
		"servers": func(w *world.World) *redlock.Locker { return w.Open() },
		"Cluster": func(w *world.World) *redlock.Locker { return openSharded(w) },
	} {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			w.Each(func(f *world.Node) { refuse(f, "INFO", infoDenied) })
			l := open(w)
			_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
			require.ErrorIs(t, err, redlock.ErrNoQuorum, name)
			require.ErrorContains(t, err, "add +info to the rights of its user", name)
			require.ErrorContains(t, l.Ping(t.Context()), "add +info", name)
			require.Contains(t, findingsByCode(t, l)["vote-withheld"], "add +info", name)
			require.NotContains(t, findingsByCode(t, l), "no-run-id", name)
			w.RequireNoKey("orders")

			w.Each(func(f *world.Node) { f.Answer(nil) })
			time.Sleep(11 * time.Second)
			require.NoError(t, l.Ping(t.Context()), name)
			w.Hold(l, "orders", time.Minute)
		})
	}
}

// memory is what a node tells of its 1,000 bytes of memory, in which only locks can be evicted.
type memory struct{ used, asked atomic.Int32 }

func mayEvict(f *world.Node, policy string, used int32) *memory {
	m := new(memory)
	m.used.Store(used)
	runID := f.RunID()
	f.Answer(func(c *server.Peer, command string) bool {
		if command != "INFO" {
			return false
		}
		m.asked.Add(1)
		c.WriteBulk(fmt.Sprintf("# Server\r\nrun_id:%s\r\nuptime_in_seconds:86400\r\nrole:master\r\n"+
			"# Memory\r\nused_memory:%d\r\nmaxmemory:1000\r\nmaxmemory_policy:%s\r\n", runID, m.used.Load(), policy))
		return true
	})
	return m
}

func TestAServerThatEvictsHasNoVoteWhileItIsNearlyFull(t *testing.T) {
	onBothClients(t, "", func(t *testing.T, w *world.World, hides bool) {
		var memories []*memory
		w.Each(func(f *world.Node) { memories = append(memories, mayEvict(f, "volatile-lru", 500)) })
		fill := func(used int32) {
			for _, m := range memories {
				m.used.Store(used)
			}
			time.Sleep(11 * time.Second)
		}
		l := openGiven(w, hides, func(*redis.Options) {})
		held := w.Hold(l, "stock", time.Minute)

		fill(900)
		for _, l := range []*redlock.Locker{l, w.Open()} {
			_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, `maxmemory-policy "volatile-lru" can evict held locks: raise maxmemory`)
			require.ErrorContains(t, l.Ping(t.Context()), "noeviction")
			require.Contains(t, findingsByCode(t, l)["vote-withheld"], "nearly full")
		}
		require.NoError(t, held.Renew(t.Context(), time.Minute), "held locks go on")
		w.Hold(w.Open(redlock.WithRestartGuard(redlock.GuardOff)), "trial", time.Minute)

		fill(899)
		require.NoError(t, l.Ping(t.Context()))
		w.Hold(l, "orders", time.Minute)
	})
}

func TestAServerThatMayEvictGetsOneWarningWhileItHasRoom(t *testing.T) {
	for name, open := range map[string]func(*world.World, ...redlock.Option) *redlock.Locker{
		"Open": (*world.World).Open, "hidden": (*world.World).OpenHidden, "Cluster": openSharded,
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				var warnings atomic.Int32
				log := writerFunc(func(line []byte) (int, error) {
					assert.Regexp(t, "WARN.*evict.*node=.*(node 0|"+w.Nodes[0].Addr+")", string(line))
					warnings.Add(1)
					return len(line), nil
				})
				l := open(w, redlock.WithLogger(slog.New(slog.NewTextHandler(log, nil))))
				lockFor(w, l, 15*time.Second, time.Second, func() {})
				require.Zero(t, warnings.Load())

				mayEvict(w.Nodes[0], "volatile-lru", 100)
				lockFor(w, l, time.Minute, time.Second, func() {})
				require.EqualValues(t, 1, warnings.Load())
			})
		})
	}
}

func TestOneBarredNodeOfThreeStopsNoLock(t *testing.T) {
	for _, spoil := range []func(*world.Node){
		func(f *world.Node) { refuse(f, "INFO", infoDenied) },
		func(f *world.Node) { mayEvict(f, "allkeys-random", 1000) },
	} {
		for i := range 3 {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				spoil(w.Nodes[i])
				l := w.Open()
				require.NoError(t, l.Ping(t.Context()))
				require.Less(t, passKey(w, w.Open(), l), world.HandoverTime)
				k := w.Hold(l, "payroll", time.Minute)
				time.Sleep(time.Millisecond)
				require.Equal(t, 2, k.Nodes())
			})
		}
	}
}

func TestAFullShardRefusesOnlyItsOwnKeysUntilItHasRoom(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		full, l := mayEvict(w.Nodes[1], "volatile-ttl", 950), openSharded(w)
		w.Hold(l, wire.KeyIn(0), time.Minute)
		_, err := l.TryAcquire(t.Context(), wire.KeyIn(wire.Slots-1), time.Minute)
		why := "its primary " + w.Nodes[1].Addr + " has no vote while it is nearly full"
		require.ErrorContains(t, err, why)
		require.Contains(t, findingsByCode(t, l)["vote-withheld"], why)
		require.NoError(t, l.Ping(t.Context()))

		full.used.Store(100)
		time.Sleep(11 * time.Second)
		w.Hold(l, wire.KeyIn(wire.Slots-1), time.Minute)
	})
}
