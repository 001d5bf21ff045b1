package api

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// These tests are about what the trouble of one shard does to held locks.

const holdersTTL = 20 * time.Second

// primary is a node that poses as a primary in cluster mode, and can refuse commands.
type primary struct {
	*world.Node
	tag     string
	refusal atomic.Pointer[func(command string) bool]
}

func primariesOf(w *world.World) (low, high *primary) {
	low = &primary{Node: w.Nodes[0], tag: wire.KeyIn(0)}
	high = &primary{Node: w.Nodes[1], tag: wire.KeyIn(wire.Slots - 1)}
	for _, p := range []*primary{low, high} {
		p.refuse(func(string) bool { return false })
		tell := clusterPrimarysInfo(p.Node, false, new(atomic.Int32))
		p.Answer(func(c *server.Peer, command string) bool {
			hasKey := strings.HasPrefix(command, "SET ") || strings.HasPrefix(command, "EVAL")
			if hasKey && (*p.refusal.Load())(command) {
				c.WriteError("CLUSTERDOWN The cluster is down")
				return true
			}
			return tell(c, command)
		})
	}
	return low, high
}

func (p *primary) refuse(refuses func(command string) bool) { p.refusal.Store(&refuses) }

func (p *primary) key(i int) string { return fmt.Sprintf("{%s}lock%d", p.tag, i) }

// restart brings the primary back empty. Like a real one, it refuses all keys for two seconds. After that it goes on
// refusing the commands with this text, unless that is empty.
func (p *primary) restart(text string) {
	serves := time.Now().Add(2 * time.Second)
	p.refuse(func(command string) bool {
		return time.Now().Before(serves) || text != "" && strings.Contains(command, text)
	})
	p.RestartEmpty()
}

// holdEveryKind takes n locks on the primary, which renew themselves.
func (p *primary) holdEveryKind(w *world.World, l *redlock.Locker, n int) (locks []*redlock.Lock) {
	for i := range n {
		kind := []redlock.AcquireOption{redlock.Permits(1), redlock.Permits(3), redlock.Shared()}[i%3]
		locks = append(locks, w.Hold(l, p.key(i), holdersTTL, kind, redlock.AutoRenew()))
	}
	return locks
}

func requireAllHeld(t *testing.T, locks []*redlock.Lock) {
	t.Helper()
	for _, k := range locks {
		require.NoError(t, k.Err())
	}
}

func TestLocksOnAnotherShardNeedNoRestore(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		low, high := primariesOf(w)
		l := openSharded(w)
		time.Sleep(time.Second) // the primaries may have exported keys until the first look
		locks := low.holdEveryKind(w, l, 3)
		low.refuse(func(command string) bool { return strings.Contains(command, "}lock") })
		low.Record()
		high.restart("")
		time.Sleep(6 * time.Second)
		require.Zero(t, len(low.Commands("}lock")), "commands for its locks")
		low.refuse(func(string) bool { return false })
		time.Sleep(holdersTTL)
		requireAllHeld(t, locks)
	})
}

func TestLocksOutliveTheRestartOfTheirPrimary(t *testing.T) {
	for phase := time.Duration(0); phase < time.Second; phase += long.Size(520*time.Millisecond, 130*time.Millisecond) {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			low, _ := primariesOf(w)
			locks := low.holdEveryKind(w, openSharded(w), 30)
			time.Sleep(time.Second + phase)
			low.restart("")
			time.Sleep(holdersTTL)
			requireAllHeld(t, locks)
		})
	}
}

func TestAHolderThatCannotRestoreEndsBeforeANewLockerGetsItsKey(t *testing.T) {
	for _, opensAfter := range []time.Duration{0, time.Second, 2 * time.Second} {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			low, _ := primariesOf(w)
			k := w.Hold(openSharded(w), low.key(0), holdersTTL)
			time.Sleep(time.Second)
			low.restart(k.Token())
			time.Sleep(opensAfter)
			_, err := openSharded(w, guardBrief).Acquire(t.Context(), low.key(0), holdersTTL, redlock.Wait(5*time.Second))
			require.NoError(t, err)
			require.ErrorIs(t, k.Err(), redlock.ErrLost)
		})
	}
}

func TestADeadPrimaryStarvesNoRenewalOfAnotherShard(t *testing.T) {
	long.Test(t)
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		low, high := primariesOf(w)
		l := openSharded(w)
		high.holdEveryKind(w, l, 100)
		time.Sleep(3 * time.Second) // so that the dead primary's locks end first, and lead the queue
		locks := low.holdEveryKind(w, l, 100)
		high.Stop()
		for range 2 * holdersTTL / (10 * time.Millisecond) {
			time.Sleep(10 * time.Millisecond)
			for _, k := range locks {
				require.Greater(t, k.Validity(), holdersTTL*2/5, "it is renewed on time")
			}
		}
	})
}

// The retries alone are more than the Locker can send.
func TestRetriesOnOneShardDoNotCrowdOutTheRenewalsOfAnother(t *testing.T) {
	long.Test(t)
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		low, high := primariesOf(w)
		l := openSharded(w, redlock.WithNodeTimeout(time.Second))
		high.holdEveryKind(w, l, 200)
		time.Sleep(time.Second)
		locks := low.holdEveryKind(w, l, 30)
		high.Delay(300 * time.Millisecond)
		failContaining(high.Node, "}lock", "WRONGTYPE Operation against a key holding the wrong kind of value")
		time.Sleep(holdersTTL * 4 / 5)
		for _, k := range locks {
			require.Greater(t, k.Validity(), holdersTTL/2)
		}
	})
}

func TestRenewalsAreLaunchedSlowlyWhileAWholeClusterIsDown(t *testing.T) {
	long.Test(t)
	for _, fault := range []func(*primary){
		(*primary).Stop,
		func(p *primary) { p.refuse(func(string) bool { return true }) },
	} {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			low, high := primariesOf(w)
			l := openSharded(w)
			low.holdEveryKind(w, l, 300)
			fault(low)
			fault(high)
			time.Sleep(holdersTTL * 3 / 5)
			before := l.Stats().RenewFailed
			time.Sleep(5 * time.Second)
			require.InDelta(t, 100, (l.Stats().RenewFailed-before)/5, 10, "failures a second with %v", l.Stats().Nodes[0].Err)
		})
	}
}

func TestAHolderWhosePrimaryIsSilentWhileAnotherRestartsEndsBeforeRivalsVote(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		low, high := primariesOf(w)
		l := openSharded(w)
		time.Sleep(time.Second)
		k := w.Hold(l, low.key(0), holdersTTL)
		low.Stop() // for all that the holder knows, it has restarted too
		high.restart("")
		time.Sleep(4 * time.Second)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

func TestANewLockerWhoseTrialIsForbiddenWaitsForARestartedPrimaryToo(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		low, _ := primariesOf(w)
		tell := clusterPrimarysInfo(low.Node, false, new(atomic.Int32))
		low.Answer(func(c *server.Peer, command string) bool {
			if strings.Contains(command, wire.GreetingKey) {
				c.WriteError("NOPERM no permissions to access a key")
				return true
			}
			return tell(c, command)
		})
		low.RestartEmpty()
		begin := time.Now()
		_, err := openSharded(w, guardBrief).Acquire(t.Context(), low.key(0), holdersTTL, redlock.Wait(10*time.Second))
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(begin), 4*time.Second)
	})
}

func TestADeadPrimaryDoesNotTakeAWorkingClusterOutOfService(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		low, high := primariesOf(w)
		l := openSharded(w)
		w.Hold(l, low.key(0), holdersTTL)
		high.Stop()
		time.Sleep(2 * time.Second)
		require.NoError(t, w.Hold(l, low.key(1), holdersTTL).Release(t.Context()))
		for i := range 10 {
			_, err := l.TryAcquire(t.Context(), high.key(i), holdersTTL)
			require.ErrorContains(t, err, "primary "+high.Addr)
		}
		stats := l.Stats().Nodes[0]
		require.NoError(t, stats.Err)
		require.Equal(t, 1, stats.PrimariesDown)
		require.Contains(t, stats.Primaries, high.Addr)
	})
}

func TestAMoveFromAPlainServerToAClusterPausesEverySlot(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		plain, cluster := w.Nodes[0], w.Nodes[1]
		tell := clusterPrimarysInfo(cluster, false, new(atomic.Int32))
		cluster.Answer(func(c *server.Peer, command string) bool {
			if command == "INFO server" {
				command = "INFO"
			}
			return tell(c, command)
		})
		var address signpost
		address.target.Store(plain)
		l := openThrough(w, []redis.UniversalClient{redis.NewClient(&redis.Options{Addr: plain.Addr, Dialer: address.dial})})
		address.target.Store(cluster)
		plain.Stop()
		time.Sleep(6 * time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", holdersTTL)
		require.ErrorContains(t, err, "vote withheld")
	})
}
