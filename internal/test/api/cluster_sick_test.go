package api

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// These tests are about a shard that answers reads, but refuses or pauses writes.

func isWrite(command string) bool {
	return strings.HasPrefix(command, "SET ") || strings.HasPrefix(command, "EVAL")
}

// pauseWrites is CLIENT PAUSE WRITE.
func (p *primary) pauseWrites(d time.Duration) {
	synctest.Wait()
	end := time.Now().Add(d)
	p.refuse(func(string) bool {
		time.Sleep(time.Until(end))
		return false
	})
}

// refuseWrites answers each write with this error for d.
func (p *primary) refuseWrites(reply string, d time.Duration) {
	end, tell := time.Now().Add(d), clusterPrimarysInfo(p.Node, false, new(atomic.Int32))
	p.Answer(func(c *server.Peer, command string) bool {
		if isWrite(command) && time.Now().Before(end) {
			c.WriteError(reply)
			return true
		}
		return tell(c, command)
	})
}

// withEachShardSick runs test twice, so that the sick shard is once the youngest, and once the one that a greeting tries first.
func withEachShardSick(t *testing.T, test func(t *testing.T, w *world.World, sick, healthy *primary)) {
	for _, isLowSick := range []bool{true, false} {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			low, high := primariesOf(w)
			low.StartedAgo(2 * time.Hour)
			if isLowSick {
				test(t, w, low, high)
			} else {
				test(t, w, high, low)
			}
		})
	}
}

func TestASickShardCostsOnlyItsOwnKeys(t *testing.T) {
	const length, step = 16 * time.Second, 100 * time.Millisecond
	for name, sicken := range map[string]func(*primary){
		"refuses": func(p *primary) { p.refuseWrites(noReplicas, length) },
		"pauses":  func(p *primary) { p.pauseWrites(length) },
	} {
		t.Run(name, func(t *testing.T) {
			withEachShardSick(t, func(t *testing.T, w *world.World, sick, healthy *primary) {
				l := openSharded(w)
				sick.holdEveryKind(w, l, long.Size(90, 300))
				time.Sleep(2 * time.Second) // so that the sick shard's locks end first, and lead the queue
				locks := healthy.holdEveryKind(w, l, 30)
				sicken(sick)
				for i := range int(length / step) {
					go func() { _, _ = l.TryAcquire(t.Context(), sick.key(1000+i), holdersTTL) }()
					time.Sleep(step / 2)
					if isNoticed := time.Duration(i)*step > time.Second; isNoticed {
						begin := time.Now()
						w.Hold(l, healthy.key(1000+i), time.Minute)
						require.Less(t, time.Since(begin), 10*time.Millisecond)
					}
					for _, k := range locks {
						require.Greater(t, k.Validity(), holdersTTL*2/5, "it is renewed on time")
					}
					time.Sleep(step / 2)
				}
				w.Hold(l, sick.key(-1), holdersTTL)
			})
		})
	}
}

func TestAYoungPrimaryThatPausesWritesCostsOnlyItsOwnKeys(t *testing.T) {
	withEachShardSick(t, func(t *testing.T, w *world.World, sick, healthy *primary) {
		sick.StartedAgo(time.Minute)
		l := openSharded(w)
		time.Sleep(time.Second)
		sick.pauseWrites(10 * time.Second)
		_, err := l.TryAcquire(t.Context(), sick.key(0), holdersTTL)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		w.Hold(l, healthy.key(0), holdersTTL)
		time.Sleep(10 * time.Second)
	})
}

// No acquire succeeds meanwhile, so the whole Cluster seems to refuse everything.
func TestAShardThatRefusesWritesDelaysNoRenewalOfAnother(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		healthy, sick := primariesOf(w)
		l := openSharded(w)
		sick.holdEveryKind(w, l, 150)
		time.Sleep(3 * time.Second) // so that the sick shard's locks end first, and lead the queue
		locks := healthy.holdEveryKind(w, l, 3)
		sick.refuseWrites(noReplicas, holdersTTL)
		time.Sleep(holdersTTL * 3 / 5)
		for _, k := range locks {
			require.Greater(t, k.Validity(), holdersTTL/2)
		}
	})
}

func TestANewLockerServesTheOtherShardsWhileOnePausesWrites(t *testing.T) {
	withEachShardSick(t, func(t *testing.T, w *world.World, sick, healthy *primary) {
		sick.pauseWrites(10 * time.Second)
		w.Hold(openSharded(w), healthy.key(0), holdersTTL)
		time.Sleep(10 * time.Second)
	})
}

func TestAPausedShardSaysSoAndKeepsItsLocksWhileAnotherRestarts(t *testing.T) {
	withEachShardSick(t, func(t *testing.T, w *world.World, sick, healthy *primary) {
		l := openSharded(w)
		time.Sleep(time.Second) // the primaries may have exported keys until the first look
		k := w.Hold(l, sick.key(0), holdersTTL)
		sick.pauseWrites(8 * time.Second)
		_, err := l.TryAcquire(t.Context(), sick.key(1), holdersTTL)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		_, err = l.TryAcquire(t.Context(), sick.key(2), holdersTTL)
		require.ErrorContains(t, err, "primary "+sick.Addr)
		healthy.restart("")
		time.Sleep(8 * time.Second)
		require.NoError(t, k.Renew(t.Context(), holdersTTL))
	})
}

func TestCloseDoesNotWaitForAPausedShard(t *testing.T) {
	withEachShardSick(t, func(t *testing.T, w *world.World, sick, _ *primary) {
		l := openSharded(w)
		time.Sleep(time.Second)
		sick.pauseWrites(30 * time.Second)
		_, err := l.TryAcquire(t.Context(), sick.key(0), time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(20 * time.Second)
		require.NoError(t, l.Close())
		time.Sleep(10 * time.Second)
	})
}

func TestOnlyAShardsSuccessorCanShowAKey(t *testing.T) {
	for uptime, want := range map[time.Duration]error{asSuccessor: nil, asRestarted: redlock.ErrLost} {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			low, _ := primariesOf(w)
			k := w.Hold(openSharded(w), low.key(0), time.Minute)
			comeBackRefusing(low.Node, uptime, noReplicas)
			tell := clusterPrimarysInfo(low.Node, false, new(atomic.Int32))
			low.Answer(func(c *server.Peer, command string) bool {
				return refuseWrite(c, command, noReplicas) || tell(c, command)
			})
			time.Sleep(10 * time.Second)
			require.ErrorIs(t, k.Err(), want)
		})
	}
}

// Only a young primary can show that it still refuses keys after a restart.
func TestOnlyAYoungPrimaryIsTriedWithAWrite(t *testing.T) {
	withEachShardSick(t, func(t *testing.T, w *world.World, young, old *primary) {
		young.StartedAgo(time.Minute)
		young.Record()
		old.Record()
		w.Hold(openSharded(w), old.key(0), holdersTTL)
		require.NotEmpty(t, young.Commands("PEXPIRE "+wire.GreetingKey))
		require.Empty(t, old.Commands("PEXPIRE "+wire.GreetingKey))
	})
}
