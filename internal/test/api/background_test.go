package api

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// What a Locker does and keeps in the background is bounded, whatever the number of its holds, readers and debts.

// crowd is more locks than one batch of debts has.
const crowd = 600

func jobKey(i int) string { return fmt.Sprint("job", i) }

func holdJobs(w *world.World, l *redlock.Locker, n int, opts ...redlock.AcquireOption) (locks []*redlock.Lock) {
	var calls []*world.Acquiring
	for i := range n {
		calls = append(calls, w.StartAcquire(w.T.Context(), l, jobKey(i), time.Hour, opts...))
	}
	for _, call := range calls {
		locks = append(locks, call.Granted(w.T))
	}
	time.Sleep(10 * time.Millisecond)
	return locks
}

func releaseTogether(t *testing.T, locks []*redlock.Lock) {
	var results []chan error
	for _, k := range locks {
		results = append(results, world.Go(func() error { return k.Release(t.Context()) }))
	}
	for _, result := range results {
		require.NoError(t, <-result)
	}
}

// refuseJobs makes a node refuse every command about a job.
func refuseJobs(f *world.Node) { failContaining(f, " job", "OOM command not allowed") }

// sentAboutJobs returns the commands about jobs that Lockers have sent since Record, without those of scripts.
func sentAboutJobs(f *world.Node) []string {
	return slices.DeleteFunc(f.Commands(" job"), func(command string) bool {
		return !strings.HasPrefix(command, "EVAL") && !strings.Contains(strings.ToUpper(command), " NX")
	})
}

func countJobs(f *world.Node) int {
	return len(slices.DeleteFunc(f.Server().Keys(), func(key string) bool { return !strings.HasPrefix(key, "job") }))
}

func TestRefusingNodeGetsLittleTrafficUntilItRecovers(t *testing.T) {
	long.Test(t)
	minHold := redlock.MinHold(time.Hour)
	restart := func(f *world.Node) {
		f.RestartEmpty()
		refuseJobs(f)
	}
	for name, c := range map[string]struct {
		fall      func(w *world.World, l *redlock.Locker, f *world.Node)
		perSecond int
		keys      int // after the recovery
	}{
		"holds": {func(w *world.World, l *redlock.Locker, f *world.Node) {
			refuseJobs(f)
			releaseTogether(w.T, holdJobs(w, l, crowd, minHold))
		}, 20, crowd},
		"releases of readers": {func(w *world.World, l *redlock.Locker, f *world.Node) {
			readers := holdJobs(w, l, crowd, shared)
			refuseJobs(f)
			releaseTogether(w.T, readers)
		}, 20, 0},
		"restores of locks": {func(w *world.World, l *redlock.Locker, f *world.Node) {
			holdJobs(w, l, crowd)
			restart(f)
		}, 80, crowd},
		"restores of holds": {func(w *world.World, l *redlock.Locker, f *world.Node) {
			releaseTogether(w.T, holdJobs(w, l, crowd, minHold))
			time.Sleep(10 * time.Millisecond)
			restart(f)
		}, 80, crowd},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				f := w.Nodes[0]
				c.fall(w, w.Open(), f)
				time.Sleep(2 * time.Second)
				f.Record()
				time.Sleep(2 * time.Second)
				require.LessOrEqual(t, len(sentAboutJobs(f)), 2*c.perSecond)
				const trip = 10 * time.Millisecond
				f.Delay(trip)
				f.Fail(nil)
				time.Sleep(2*world.DefaultNodeTimeout + 10*trip) // a probe, and then batches that grow
				require.Equal(t, c.keys, countJobs(f))
			})
		})
	}
}

func TestRefusedHoldsDelayNoRelease(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, f := w.Open(), w.Nodes[0]
		k := w.Hold(l, "orders", time.Hour)
		refuseJobs(f)
		releaseTogether(t, holdJobs(w, l, crowd, redlock.MinHold(time.Hour)))
		time.Sleep(time.Second)
		f.Fail(func(string) string { return "BUSY" })
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(10 * time.Millisecond)
		refuseJobs(f)
		time.Sleep(2*world.DefaultNodeTimeout + 10*time.Millisecond)
		w.RequireNoKey("orders")
	})
}

func TestRestoreSendsHeldLocksBeforeOlderHolds(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, f := w.Open(), w.Nodes[0]
		releaseTogether(t, holdJobs(w, l, 5, redlock.MinHold(time.Hour)))
		w.Hold(l, "job that runs", 2*time.Hour)
		time.Sleep(time.Second)
		f.RestartEmpty()
		f.Record()
		time.Sleep(time.Second)
		require.Equal(t, 6, countJobs(f))
		require.Contains(t, sentAboutJobs(f)[0], "job that runs")
	})
}

func TestKeysWithOtherTokensDelayNoRestoreOfTheRest(t *testing.T) {
	const taken = 200
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, f := w.Open(), w.Nodes[0]
		holdJobs(w, l, taken)
		last := w.Hold(l, "job that ends last", 2*time.Hour)
		time.Sleep(time.Second)
		f.RestartEmpty()
		refuseJobs(f)
		for i := range taken {
			f.Store(jobKey(i), wire.NewToken("former"), time.Hour)
		}
		time.Sleep(1200 * time.Millisecond) // the probes are halfway through the locks
		f.Fail(nil)
		time.Sleep(200 * time.Millisecond)
		require.Equal(t, last.Token(), f.Value("job that ends last"))

		f.Record()
		time.Sleep(time.Second)
		require.LessOrEqual(t, len(sentAboutJobs(f)), 160)
	})
}

func TestEndedLockKeepsNothingOfItsCallersContext(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		type message struct{ _ [1 << 10]byte }
		l := w.Open(redlock.WithTrace(&redlock.Trace{Lost: func(context.Context, string, error) {}}))
		var handle *redlock.Lock
		m := new(message)
		watch := weak.Make(m)
		ctx := context.WithValue(t.Context(), message{}, m)
		require.NoError(t, l.Do(ctx, "orders", time.Minute, func(_ context.Context, k *redlock.Lock) error {
			handle = k
			return nil
		}, redlock.MinHold(time.Hour)))
		time.Sleep(time.Second)
		runtime.GC()
		require.Nil(t, watch.Value())
		require.ErrorIs(t, handle.Err(), redlock.ErrReleased)
	})
}
