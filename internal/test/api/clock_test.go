package api

import (
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestSingleNodeThatLosesTimeIsReportedAndKeepsItsVote(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithMaxTTL(24 * time.Hour))
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Second)
		w.Nodes[2].Server().FastForward(3 * time.Second)
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		time.Sleep(time.Millisecond)
		require.InDelta(t, 3*time.Second, l.Stats().Nodes[2].LostTime, float64(5*time.Millisecond))
		require.Zero(t, l.Stats().Nodes[0].LostTime)
		w.Nodes[0].Stop()
		w.Hold(l, "free", 10*time.Second)
	})
}

func TestTimeLostOnAQuorumIsTakenOffAllLocks(t *testing.T) {
	for _, silent := range []bool{false, true} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open(redlock.WithMaxTTL(24 * time.Hour))
			witness, plain := w.Hold(l, "witness", time.Minute), w.Hold(l, "plain", time.Minute)
			short, auto := w.Hold(l, "short", 2*time.Second), w.Hold(l, "auto", time.Minute, redlock.AutoRenew())
			time.Sleep(time.Second)
			until := plain.Until()
			w.Each(func(f *world.Node) {
				f.Server().FastForward(3 * time.Second)
				f.Fail(func(command string) string {
					if silent && strings.Contains(command, world.InspectScript.SHA) {
						return "BUSY"
					}
					return ""
				})
			})
			require.NoError(t, witness.Renew(t.Context(), time.Minute))
			time.Sleep(10 * time.Millisecond)
			want := time.Now().Add(56 * time.Second * 91 / 100) // what the nodes report, less the margin
			if silent {
				want = until.Add(-3 * time.Second)
			}
			require.WithinDuration(t, want, plain.Until(), 50*time.Millisecond)
			require.ErrorIs(t, short.Err(), redlock.ErrLost)
			require.Greater(t, auto.Validity(), 54*time.Second, "renewed at once")
			require.Zero(t, l.Stats().Nodes[0].LostTime)
			w.Hold(l, "free", 10*time.Second)
		})
	}
}

func TestExpireByHandCostsNoOtherLockAnything(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		touched, other := w.Hold(l, "touched", time.Hour), w.Hold(l, "other", time.Minute)
		time.Sleep(time.Second)
		until := other.Until()
		w.Each(func(f *world.Node) { f.Server().SetTTL("touched", 10*time.Second) })
		require.NoError(t, touched.Renew(t.Context(), time.Hour))
		time.Sleep(time.Second)
		require.Equal(t, until, other.Until())
		w.Hold(l, "free", time.Hour)
	})
}

func TestJumpOfTheWallClockEndsOnlyLocksThatHaveExpired(t *testing.T) {
	for paused, want := range map[bool]error{false: nil, true: redlock.ErrLost} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			var jump atomic.Int64
			today := func() time.Time { return time.Now().Add(time.Duration(jump.Load())) }
			l := w.Open(world.WithClocks(world.Now, today))
			k := w.Hold(l, "orders", time.Minute)
			time.Sleep(time.Second)
			if paused {
				w.Each(func(f *world.Node) { f.Server().FastForward(time.Hour) })
			}
			jump.Store(int64(time.Hour))
			time.Sleep(600 * time.Millisecond)
			require.ErrorIs(t, k.Err(), want)
		})
	}
}

func TestLockerWithASlowedClockKeepsItsLockAndGetsFreeKeys(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := openRated(w, 11.0/12)
		k := w.Hold(l, "leader", 10*time.Second, redlock.AutoRenew())
		for range 30 {
			time.Sleep(time.Second)
			require.NoError(t, w.Hold(l, "free", time.Hour).Release(t.Context()))
		}
		require.NoError(t, k.Err())
	})
}

func TestSecondLossOfTimeIsVerifiedToo(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		a, b, plain := w.Hold(l, "a", time.Minute), w.Hold(l, "b", time.Minute), w.Hold(l, "plain", 20*time.Second)
		for i, k := range []*redlock.Lock{a, b} {
			time.Sleep(time.Second)
			w.Each(func(f *world.Node) { f.Server().FastForward(time.Duration(1+i*30) * time.Second) })
			require.NoError(t, k.Renew(t.Context(), time.Minute))
		}
		time.Sleep(time.Second)
		w.Hold(w.Open(), "plain", 20*time.Second)
		require.Error(t, plain.Err(), "two holders for %v", plain.Validity())
	})
}

func TestLocksAreVerifiedWhenTheNetworkIsBackAfterAPause(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var jump atomic.Int64
		today := func() time.Time { return time.Now().Add(time.Duration(jump.Load())) }
		l := w.Open(world.WithClocks(world.Now, today))
		k := w.Hold(l, "orders", time.Minute)
		time.Sleep(1100 * time.Millisecond)
		w.Each(func(f *world.Node) { f.Server().FastForward(time.Hour); f.Refuse(io.EOF) })
		jump.Store(int64(time.Hour))
		time.Sleep(time.Second)
		w.Each(func(f *world.Node) { f.Refuse(nil) })
		w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(15 * time.Second)
		require.Error(t, k.Err(), "two holders")
	})
}

// Timers of virtual time cannot stand still, so the pause sets the clock back.
func TestHolderLearnsOfItsLossAfterAPauseLongerThanItsLockerHasRun(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var paused atomic.Int64
		l := w.OpenWithClock(func() clock.Instant { return world.Now().Add(-time.Duration(paused.Load())) })
		k := w.Hold(l, "orders", 10*time.Second)
		paused.Store(int64(time.Minute))
		time.Sleep(11 * time.Second)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

// A process that is stopped, or whose machine is suspended, between the send and the reply reads
// the reply late. The lease began when it was sent.
func TestAStoppedClockOfTheHolderCountsFromBeforeTheSend(t *testing.T) {
	for _, stopped := range []time.Duration{9 * time.Second, 9098 * time.Millisecond, time.Minute} {
		t.Run(fmt.Sprint(stopped), func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				machine := &world.Machine{}
				l := w.Open(world.WithClocks(machine.Now, time.Now))
				w.Each(func(f *world.Node) { f.Delay(20 * time.Millisecond) })
				time.AfterFunc(10*time.Millisecond, func() { machine.SetSlept(stopped) })
				k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
				if stopped < 9098*time.Millisecond {
					require.NoError(t, err)
					require.LessOrEqual(t, k.Validity(), 10*time.Second-stopped-902*time.Millisecond)
					machine.SetSlept(stopped + time.Second) // and stopped again, between grant and use
					require.Zero(t, k.Validity())
					require.ErrorIs(t, k.Err(), redlock.ErrLost)
					return
				}
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.Regexp(t, `answered after (9\.1|1m0).*of a 10s ttl`, err.Error())
				time.Sleep(50 * time.Millisecond)
				w.RequireNoKey("orders")
			})
		})
	}
}

func TestClocksWithinTheDriftAllowanceRaiseNoAlarm(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for i, f := range w.Nodes {
			f.Delay(time.Duration(10+20*i) * time.Millisecond)
		}
		k := w.Hold(l, "orders", 10*time.Second)
		for range 50 {
			time.Sleep(5 * time.Second)
			for _, f := range w.Nodes {
				f.Server().FastForward(45 * time.Millisecond) // 0.9 %
			}
			require.NoError(t, k.Renew(t.Context(), 10*time.Second))
			time.Sleep(100 * time.Millisecond)
			require.Equal(t, 3, k.Nodes())
		}
	})
}

// The node answered a longer renewal with an error, so its key has the life that it had.
func TestANodeThatRefusedALongerRenewalIsNotTakenForOneWhoseClockRunsAhead(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.Nodes[0].Fail(refusing("ERR busy with something else", "EVALSHA"))
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		time.Sleep(time.Millisecond)
		w.Nodes[0].Fail(nil)
		w.Nodes[2].Stop() // so that the vote of the first node is needed
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		w.Hold(l, "other", time.Minute)
	})
}

// The second copy finds the short life that the first one has set. No node may lose its votes for that.
func TestTheSecondCopyOfAShorterRenewalMakesNoNodeAFastClock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Minute)
		time.Sleep(3 * time.Second)
		w.Each(cutOnce)
		_ = k.Renew(t.Context(), 10*time.Second)
		time.Sleep(time.Second)
		for i := range w.Nodes {
			require.Zero(t, l.Stats().Nodes[i].LostTime, "node %d kept time", i)
		}
		w.Hold(l, "another", time.Minute)
	})
}

func TestTimeLostOnABareQuorumEndsALock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		witness, k := w.Hold(l, "witness", time.Minute), w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Second)
		for _, f := range w.Nodes[:2] {
			f.Server().FastForward(20 * time.Second)
		}
		require.NoError(t, witness.Renew(t.Context(), time.Minute))
		time.Sleep(10 * time.Millisecond)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

// The node comes back from a snapshot that has one key with an old TTL, and lacks the other. The renewal precedes the restores.
func TestAnOldTTLFromASnapshotIsNotTakenForLostTime(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		n, l := w.Nodes[0], w.Open()
		witness, other := w.Hold(l, "witness", time.Minute), w.Hold(l, "other", 10*time.Second)
		time.Sleep(100 * time.Millisecond)
		n.FailPrefix("SET other", "OOM command not allowed")
		n.RestartEmpty()
		n.Store("witness", witness.Token(), 30*time.Second)
		require.NoError(t, witness.Renew(t.Context(), time.Minute))
		time.Sleep(10 * time.Millisecond)
		require.NoError(t, other.Err())
	})
}
