package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// These tests are about a primary that shows no former history, as after its first replica has connected.

const promotedOnce = "cmdstat_replicaof:calls=1,usec=9,rejected_calls=0\r\n"

func (s *oldServer) leadWithoutFormerHistory(replicas int) *oldServer {
	s.replication.Store(new(fmt.Sprintf("role:master\r\nconnected_slaves:%d\r\nmaster_replid:abcdef12\r\nmaster_replid2:0000\r\n", replicas)))
	return s
}

func TestAPrimaryWithAReplicaCountsAsPromotedIfItHasRunREPLICAOF(t *testing.T) {
	const whole = pauseLength + time.Second
	for name, c := range map[string]struct {
		statistics string
		waits      time.Duration
	}{
		"REPLICAOF":       {"cmdstat_get:calls=7\r\n" + promotedOnce, whole},
		"SLAVEOF":         {"cmdstat_slaveof:calls=10,usec=9\r\n", whole},
		"a rejected call": {"cmdstat_replicaof:calls=0,usec=0,rejected_calls=1\r\n", 0},
		"other commands":  {"cmdstat_replconf:calls=5\r\n", 0},
		"no such section": {"-ERR unsupported section", 0},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				newOldServer(w.Nodes[0]).leadWithoutFormerHistory(1).statistics = c.statistics
				requireFirstLockAfter(w, c.waits)
				requireFirstLockAfter(w, 0)
			})
		})
	}
}

func TestAPrimaryThatIsTooBusyToTellItsCommandsHasNoVote(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		newOldServer(w.Nodes[0]).leadWithoutFormerHistory(1).statistics = "-BUSY Redis is busy running a script"
		require.ErrorContains(t, requirePause(t, w.Open()), "BUSY")
	})
}

func TestAPrimaryIsAskedForItsCommandsOnlyIfAReplicaMayHideAPromotion(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		s := newOldServer(w.Nodes[0]).leadWithoutFormerHistory(0)
		s.statistics = promotedOnce
		requireFirstLockAfter(w, 0)
		s.leadWithoutFormerHistory(1)
		w.Open(redlock.WithRestartGuard(redlock.GuardOff))
		s.promote("abcdef12", "connected_slaves:1\r\n")
		w.Open()
		require.Empty(t, s.Commands("INFO commandstats"))
	})
}

func TestARestoreDoesNotWaitForTheQuestionAboutCommands(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		node := w.Nodes[0]
		k := w.Hold(w.Open(), "orders", time.Minute)
		node.RestartEmpty()
		s := newOldServer(node).leadWithoutFormerHistory(1)
		time.Sleep(2 * time.Second)
		require.Equal(t, k.Token(), s.Value("orders"))
		require.Empty(t, s.Commands("INFO commandstats"))
	})
}

func TestAReplicaThatBecomesAPrimaryOnAnOpenConnectionCountsAsPromoted(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		s := newOldServer(w.Nodes[0])
		l := w.Open()
		time.Sleep(2 * time.Minute)
		s.leadWithoutFormerHistory(0)
		time.Sleep(15 * time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "may have failed over")
		dials := s.Dials()
		time.Sleep(time.Minute)
		w.Hold(l, "orders", pauseTTL)
		require.Equal(t, dials, s.Dials())
	})
}

// KeyDB's active replica accepts writes, but so do its peers.
func TestAnActiveReplicaHasNoVote(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		newOldServer(w.Nodes[0]).replication.Store(new("role:active-replica\r\n"))
		l := w.Open()
		require.ErrorContains(t, requirePause(t, l), "replica")
		require.False(t, l.Stats().Nodes[0].Up)
	})
}

func TestABackupIsNotTakenForAReplica(t *testing.T) {
	const backup = "slave0:ip=10.0.0.9,port=0,state=wait_bgsave,offset=0,lag=0\r\n"
	for name, c := range map[string]struct {
		listed []string
		waits  time.Duration
	}{
		"a backup":                 {[]string{backup}, 0},
		"a backup and a replica":   {[]string{backup, "slave1:ip=10.0.0.8,port=6379,state=wait_bgsave,offset=0,lag=0\r\n"}, pauseLength + time.Second},
		"a replica without a port": {[]string{"slave0:ip=10.0.0.8,port=0,state=online,offset=14,lag=0\r\n"}, pauseLength + time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				s := newOldServer(w.Nodes[0]).leadWithoutFormerHistory(len(c.listed))
				s.replication.Store(new(*s.replication.Load() + strings.Join(c.listed, "")))
				s.statistics = promotedOnce
				requireFirstLockAfter(w, c.waits)
			})
		})
	}
}

// openWithoutBursts returns a Locker behind a hook that refuses each pipeline within 30 ms of the one before.
func openWithoutBursts(w *world.World) *redlock.Locker {
	var admitted atomic.Int64
	client := redis.NewClient(&redis.Options{Addr: w.Nodes[0].Addr, Dialer: w.Nodes[0].Dial})
	w.T.Cleanup(func() { _ = client.Close() })
	client.AddHook(pipelineHook(func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
		if isLogin := commands[0].Name() == "client"; !isLogin {
			if time.Since(time.Unix(0, admitted.Load())) < 30*time.Millisecond {
				return errors.New("rate limit exceeded")
			}
			admitted.Store(time.Now().UnixNano())
		}
		return send(ctx, commands)
	}))
	return w.OpenClients([]redis.UniversalClient{world.HiddenClient{UniversalClient: client}}, unlogged)
}

func TestARateLimitWithoutBurstsNeitherStopsLocksNorHidesAPromotion(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(s *oldServer)
		waits   time.Duration
	}{
		"a replica":          {func(*oldServer) {}, 0},
		"a hidden promotion": {func(s *oldServer) { s.statistics = promotedOnce }, pauseLength},
		"a promotion":        {func(s *oldServer) { s.promote("abcdef12") }, pauseLength},
		"no INFO default": {func(s *oldServer) {
			s.Intercept(func(c *server.Peer, args []string) bool {
				isUnknown := slices.Equal(args, []string{"INFO", "default"})
				if isUnknown {
					c.WriteBulk("")
				}
				return isUnknown
			})
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				c.prepare(newOldServer(w.Nodes[0]).leadWithoutFormerHistory(1))
				begin := time.Now()
				_, err := openWithoutBursts(w).Acquire(t.Context(), "orders", pauseTTL, redlock.Wait(time.Minute))
				require.NoError(t, err)
				require.WithinRange(t, time.Now(), begin.Add(c.waits), begin.Add(c.waits+pauseLength/2))
			})
		})
	}
}
