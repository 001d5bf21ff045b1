package api

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
)

// Each machine's process exits after its call, so the nodes alone remember the job.
func TestThirtyNightsHaveThirtyRuns(t *testing.T) {
	const day = 24 * time.Hour
	holds := []time.Duration{day - 5*time.Minute, 5 * time.Minute, time.Hour, 12 * time.Hour}
	for _, hold := range holds[:long.Size(1, len(holds))] {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			random := rand.New(rand.NewPCG(1, uint64(hold)))
			upTo := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }
			w.Each((*world.Node).RestartEmpty)
			var runs atomic.Int32
			machine := func(late time.Duration) {
				time.Sleep(late)
				l := w.OpenNow()
				err := l.TryDo(t.Context(), "report", 20*time.Second, func(context.Context, *redlock.Lock) error {
					runs.Add(1)
					time.Sleep(time.Second)
					return nil
				}, redlock.MinHold(hold))
				assert.True(t, err == nil || errors.Is(err, redlock.ErrHeld), "%v", err)
				assert.NoError(t, l.Close())
			}
			for night := range 30 {
				restart, spread := upTo(day-time.Minute), time.Minute
				if night%2 == 1 { // among the starts
					restart = upTo(time.Minute)
				}
				if night%5 == 0 { // the machines split the votes
					spread = time.Microsecond
				}
				time.AfterFunc(restart, w.Nodes[random.IntN(3)].RestartEmpty)
				var machines sync.WaitGroup
				for range 5 {
					late := upTo(spread)
					machines.Go(func() { machine(late) })
				}
				time.Sleep(day)
				machines.Wait()
				require.EqualValues(t, night+1, runs.Load(), "with a hold of %v", hold)
			}
		})
	}
}

func TestTheHoldReachesEveryNodeAndEndsOnTime(t *testing.T) {
	const hold = time.Minute
	type fault struct{ begin, end func(*world.Node) }
	for name, fault := range map[string]fault{
		"silent":      {(*world.Node).Hang, (*world.Node).Resume},
		"unreachable": {func(f *world.Node) { f.Refuse(errors.New("no route")) }, func(f *world.Node) { f.Refuse(nil) }},
		"busy": {func(f *world.Node) {
			f.Fail(func(string) string { return "BUSY" })
		}, func(f *world.Node) { f.Fail(nil) }},
	} {
		for _, ttl := range []time.Duration{3 * time.Second, time.Hour} {
			for _, faulty := range []int{1, 3} {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					w.Nodes[2].Store("job", "a rival's attempt", 7*time.Second)
					l := w.Open()
					begin := time.Now()
					k := w.Hold(l, "job", ttl, redlock.MinHold(hold))
					for _, f := range w.Nodes[:faulty] {
						fault.begin(f)
					}
					time.Sleep(time.Second)
					require.ErrorIs(t, k.Release(t.Context()), redlock.ErrNoQuorum, name)
					time.Sleep(4 * time.Second)
					w.Each(fault.end)
					time.Sleep(3 * time.Second)
					require.Equal(t, 3, w.Count("job", released(k)), name)
					for i, f := range w.Nodes {
						require.InDelta(t, hold, time.Since(begin)+f.TTL("job"), float64(2*time.Millisecond), name)
						require.Zero(t, l.Stats().Nodes[i].Debts, name)
					}
				})
			}
		}
	}
}

func TestCloseSendsTheHoldToANodeThatDidNotVote(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].Store("job", "a rival's attempt", time.Second)
		l := w.Open()
		k := w.Hold(l, "job", time.Minute, redlock.MinHold(time.Hour))
		require.NoError(t, k.Release(t.Context()))
		time.AfterFunc(50*time.Millisecond, func() { w.Nodes[0].Server().Del("job") })
		require.NoError(t, l.Close())
		require.Equal(t, 3, w.Count("job", released(k)))
	})
}

func TestAHoldThatWasDeletedThroughItsLockerIsNoLongerOwed(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].Store("job", "a rival's attempt", time.Second)
		l := w.Open()
		k := w.Hold(l, "job", time.Minute, redlock.MinHold(time.Hour))
		require.NoError(t, k.Release(t.Context()))
		hold, err := l.Resume(t.Context(), "job", released(k), time.Minute, redlock.KeepToken())
		require.NoError(t, err)
		require.NoError(t, hold.Release(t.Context()))
		time.Sleep(2 * time.Second)
		w.RequireNoKey("job")
	})
}

func TestAHoldThatEndsDuringTheReleaseHidesNoLoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "job", time.Minute, redlock.MinHold(20*time.Millisecond))
		time.Sleep(10 * time.Millisecond)
		w.Each(func(f *world.Node) { f.Server().FlushAll(); f.Delay(30 * time.Millisecond) })
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
	})
}

func TestAHoldThatExpiresBetweenTheRoundsOfItsReleaseIsNoLoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].Store("job", "a rival's attempt", time.Minute)
		k := w.Hold(w.Open(), "job", time.Minute, redlock.MinHold(10*time.Millisecond))
		w.Nodes[2].Delay(10 * time.Millisecond)
		w.Nodes[2].Answer(func(_ *server.Peer, command string) bool {
			if strings.Contains(command, " reset ") {
				time.AfterFunc(time.Millisecond, w.Nodes[2].Cut)
			}
			return false
		})
		require.NotErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
	})
}
