package api

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestDetachPassesOnEveryKindOfLock(t *testing.T) {
	type options = []redlock.AcquireOption
	for name, c := range map[string]struct {
		keys            []string
		acquire, resume options
	}{
		"AutoRenew":    {[]string{"a"}, options{redlock.AutoRenew()}, nil},
		"several keys": {[]string{"a", "b"}, nil, nil},
		"permit":       {[]string{"a"}, options{redlock.Permits(3)}, options{redlock.Permits(3)}},
		"reader":       {[]string{"a"}, options{redlock.Shared()}, options{redlock.KeepToken()}},
		"MinHold":      {[]string{"a"}, options{redlock.MinHold(time.Hour)}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				web, worker := w.Open(redlock.WithFencing()), w.Open(redlock.WithFencing())
				k := w.HoldAll(web, c.keys, 20*time.Second, c.acquire...)
				token := k.Detach()
				require.Equal(t, k.Token(), token)
				<-k.Done()
				for _, err := range []error{k.Err(), k.Renew(t.Context(), time.Minute), k.Release(t.Context())} {
					require.ErrorIs(t, err, redlock.ErrReleased)
				}
				time.Sleep(11 * time.Second)
				for _, key := range c.keys {
					next, err := worker.Resume(t.Context(), key, token, time.Minute, c.resume...)
					require.NoError(t, err)
					require.True(t, name == "reader" || next.Fence() > k.Fence())
					require.NoError(t, next.Release(t.Context()))
				}
				w.Each(func(n *world.Node) { n.RestartEmpty() })
				time.Sleep(3 * time.Second)
				w.RequireNoKey("a")
				time.Sleep(time.Minute)
				stats := web.Stats()
				stats.Nodes = nil
				require.Equal(t, redlock.Stats{Attempts: 1, Acquired: 1}, stats)
			})
		})
	}
}

func TestDetachReturnsNoTokenUnlessTheLockIsHeld(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var machine world.Machine
		l := w.OpenWithClock(machine.Now)
		lost, released, detached := w.Hold(l, "a", time.Minute), w.Hold(l, "b", time.Hour), w.Hold(l, "c", time.Hour)
		require.NoError(t, released.Release(t.Context()))
		detached.Detach()
		machine.SetSlept(time.Minute) // no timer has told the loss
		for _, k := range []*redlock.Lock{lost, released, detached, {}, nil} {
			require.Empty(t, k.Detach())
		}
		require.ErrorIs(t, lost.Err(), redlock.ErrLost)
	})
}

func TestDetachedLockStillReachesANodeThatIsConnecting(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[2].Delay(10 * time.Millisecond)
		token := w.Hold(w.OpenNow(), "a", time.Minute).Detach()
		time.Sleep(time.Second)
		require.Equal(t, 3, w.Count("a", token))
	})
}

func TestDetachEndsARenewalThatIsUnderWay(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "a", time.Minute)
		w.Each(func(n *world.Node) { n.Hang() })
		begin := time.Now()
		time.AfterFunc(time.Millisecond, func() { k.Detach() })
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrReleased)
		require.Equal(t, time.Millisecond, time.Since(begin))
	})
}

func TestCallerBehindADetachedLockIsWokenByItsReleaseElsewhere(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		web := w.Open(world.Patient)
		k := w.StartAcquire(t.Context(), web, "a", time.Minute).Granted(t)
		next := w.StartAcquire(t.Context(), web, "a", time.Minute, redlock.WaitForever())
		time.Sleep(time.Second)
		resumed, err := w.Open().Resume(t.Context(), "a", k.Detach(), time.Minute)
		require.NoError(t, err)
		time.Sleep(time.Second)
		require.False(t, next.IsOver())
		require.NoError(t, resumed.Release(t.Context()))
		released := time.Now()
		next.Granted(t)
		require.WithinDuration(t, released, next.At, world.HandoverTime)
	})
}

func TestDoTryDoAndLeadLeaveADetachedKeyAlone(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, tokens := w.Open(), make(map[string]string)
		detach := func(ctx context.Context, k *redlock.Lock) error {
			tokens[k.Key()] = k.Detach()
			<-ctx.Done()
			require.ErrorIs(t, context.Cause(ctx), redlock.ErrReleased)
			return nil
		}
		require.NoError(t, l.Do(t.Context(), "do", time.Minute, detach))
		require.NoError(t, l.TryDo(t.Context(), "job", time.Minute, detach, redlock.Scheduled(time.Hour, 2*time.Hour)))
		require.NoError(t, l.Lead(t.Context(), "lead", time.Minute, detach))
		require.NoError(t, l.Do(t.Context(), "nested", time.Minute, func(ctx context.Context, _ *redlock.Lock) error {
			require.ErrorIs(t, l.Do(ctx, "nested", time.Minute, detach, redlock.Reentrant()), redlock.ErrLost)
			return nil
		}, redlock.Reentrant()))
		time.Sleep(time.Second)
		require.Len(t, tokens, 4)
		for key, token := range tokens {
			require.Equal(t, 3, w.Count(key, token), key)
		}
		time.Sleep(time.Minute)
		for key := range tokens {
			w.RequireNoKey(key)
		}
		require.Zero(t, l.Stats().Lost)
	})
}

func TestLockerKeepsNoDetachedLockInMemory(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		var handles []weak.Pointer[redlock.Lock]
		for i := range 200 {
			k := w.StartAcquire(t.Context(), l, fmt.Sprint(i), time.Hour, redlock.AutoRenew()).Granted(t)
			k.Detach()
			handles = append(handles, weak.Make(k))
		}
		time.Sleep(time.Minute)
		runtime.GC()
		runtime.GC() // the first leaves the contents of pools
		kept := 0
		for _, h := range handles {
			if h.Value() != nil {
				kept++
			}
		}
		require.Less(t, kept, 20, "only buffers and stopped timers may refer to a few")
	})
}
