package api

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// A wait for young nodes changes when a call runs. These tests show that it neither repeats work, nor skips the next run.

// callsWithAHold each lock "report" for pauseTTL, with a hold of an hour.
var callsWithAHold = map[string]func(ctx context.Context, l *redlock.Locker, work jobFunc) error{
	"TryDo": func(ctx context.Context, l *redlock.Locker, work jobFunc) error {
		return l.TryDo(ctx, "report", pauseTTL, work, redlock.MinHold(time.Hour))
	},
	"Do": func(ctx context.Context, l *redlock.Locker, work jobFunc) error {
		return l.Do(ctx, "report", pauseTTL, work, redlock.MinHold(time.Hour), redlock.Wait(time.Minute))
	},
	"Scheduled": func(ctx context.Context, l *redlock.Locker, work jobFunc) error {
		return l.TryDo(ctx, "report", pauseTTL, work, redlock.Scheduled(time.Hour, 0))
	},
}

func TestAHoldThatOnlyOneNodeRemembersRefusesTheWorkUntilItEnds(t *testing.T) {
	for verb, call := range callsWithAHold {
		for _, later := range []time.Duration{time.Second, 2 * pauseTTL} { // in the pause, and after it
			t.Run(fmt.Sprint(verb, " after ", later), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					first := w.Open()
					require.NoError(t, call(t.Context(), first, succeed))
					require.NoError(t, first.Close())
					onFirst(2, (*world.Node).RestartEmpty)(w)
					time.Sleep(later)

					l := w.OpenNow(unlogged)
					err := call(t.Context(), l, succeed)
					require.ErrorIs(t, err, redlock.ErrHeld)
					require.ErrorAs(t, err, new(*redlock.QuorumError))
					require.Less(t, l.Stats().Attempts, uint64(1000), "a waiter must back off")

					time.Sleep(w.Nodes[2].TTL("report") - 900*time.Millisecond)
					require.NoError(t, call(t.Context(), l, succeed), "the next run is due")
				})
			})
		}
	}
}

func TestAHoldOnOneNodeRefusesOnlyIfAYoungNodeMayHaveCompletedItsQuorum(t *testing.T) {
	const young, old = time.Minute, time.Hour + 2*time.Second
	for name, c := range map[string]struct {
		ages [3]time.Duration // the first node has the hold
		want error
	}{
		"all are old":           {ages: [3]time.Duration{old, old, old}},
		"two old nodes lack it": {ages: [3]time.Duration{young, old, old}},
		"a young node lacks it": {ages: [3]time.Duration{old, young, old}, want: redlock.ErrHeld},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				w.Nodes[0].Store("report", formerHold(), time.Hour)
				for i, age := range c.ages {
					w.Nodes[i].StartedAgo(age)
				}
				require.ErrorIs(t, callsWithAHold["TryDo"](t.Context(), w.Open(), succeed), c.want)
				hasLooked := w.Nodes[2].Commands(world.InspectScript.SHA+" 1 report") != nil
				require.Equal(t, c.ages != [3]time.Duration{old, old, old}, hasLooked)
			})
		})
	}
}

func TestAHungNodeDelaysNeitherTheRunNorTheSkipOfANewLockersJob(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[2].Hang()
		for _, want := range []error{nil, redlock.ErrHeld} {
			begin := time.Now()
			require.ErrorIs(t, callsWithAHold["TryDo"](t.Context(), w.OpenNow(), succeed), want)
			require.Less(t, time.Since(begin), 20*time.Millisecond)
		}
	})
}

func TestAnOrdinarySkipOnYoungNodesIsRefusedByTheirVotes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) { f.StartedAgo(time.Minute) })
		job, l := callsWithAHold["Scheduled"], w.Open()
		require.NoError(t, job(t.Context(), w.Open(), succeed))
		require.EqualError(t, job(t.Context(), l, succeed), `redlock: acquire "report": the key is held`)
	})
}

func TestAHoldCountsFromTheStartOfACallThatHasWaitedForYoungNodes(t *testing.T) {
	for verb, waited := range map[string]time.Duration{"TryDo": pauseLength, "Scheduled": pauseLength, "Do": 0} {
		runYoung(t, 1, func(t *testing.T, w *world.World) {
			require.NoError(t, callsWithAHold[verb](t.Context(), w.Open(unlogged), succeed))
			require.InDelta(t, (time.Hour - waited).Seconds(), w.Nodes[0].TTL("report").Seconds(), 0.5, verb)
		})
	}
}

func TestATryInAPauseDoesNotOutwaitAHolderThatHasRestoredItsKey(t *testing.T) {
	shared, two := optionList{redlock.Shared()}, optionList{redlock.Permits(2)}
	for name, c := range map[string]struct {
		holder, rival optionList
		keys          []string
		isRefused     bool
	}{
		"a plain lock":            {keys: []string{"job"}, isRefused: true},
		"a job without a hold":    {keys: []string{"job"}, rival: optionList{redlock.Scheduled(0, 0)}, isRefused: true},
		"the last of two keys":    {keys: []string{"free", "job"}, isRefused: true},
		"a writer after a reader": {keys: []string{"job"}, holder: shared, isRefused: true},
		"a second reader":         {keys: []string{"job"}, holder: shared, rival: shared},
		"a second permit":         {keys: []string{"job"}, rival: two},
	} {
		for _, nodes := range []int{1, 3} {
			world.Run(t, nodes, func(t *testing.T, w *world.World) {
				k := w.Hold(w.Open(), "job", pauseTTL, c.holder...)
				w.Each((*world.Node).RestartEmpty)
				time.Sleep(time.Second)
				released := world.Go(func() error { time.Sleep(5 * time.Second); return k.Release(t.Context()) })
				begin := time.Now()
				if _, err := w.OpenNow(unlogged).TryAcquireAll(t.Context(), c.keys, pauseTTL, c.rival...); c.isRefused {
					require.ErrorIs(t, err, redlock.ErrHeld, name)
					requireTook(t, 0, begin)
				} else {
					require.NoError(t, err, name)
				}
				require.NoError(t, <-released)
			})
		}
	}
}

// tellTime makes a node tell its uptime as Redis does: as the difference of two times of day in whole seconds.
func tellTime(f *world.Node) {
	f.Answer(func(c *server.Peer, command string) bool {
		if command == "INFO server" {
			c.WriteBulk(fmt.Sprintf("run_id:%s\r\nserver_time_usec:%d\r\nuptime_in_seconds:%d\r\n",
				f.RunID(), time.Now().UnixMicro(), time.Now().Unix()-f.Started().Unix()))
		}
		return command == "INFO server"
	})
}

func TestInstancesRunATickInAPauseOnceWheneverTheyMetTheNodes(t *testing.T) {
	for name, opts := range map[string]optionList{"plain": nil, "Scheduled": {redlock.Scheduled(0, 0)}} {
		for _, nodes := range []int{1, 3} {
			runYoung(t, nodes, func(t *testing.T, w *world.World) {
				w.Each(tellTime)
				var instances []*redlock.Locker
				for range 4 {
					instances = append(instances, w.Open(unlogged))
					time.Sleep(400 * time.Millisecond)
				}
				var calls []chan error
				for _, l := range instances {
					calls = append(calls, world.Go(func() error {
						return l.TryDo(t.Context(), "report", pauseTTL, func(context.Context, *redlock.Lock) error {
							time.Sleep(100 * time.Millisecond)
							return nil
						}, opts...)
					}))
				}
				runs := 0
				for _, call := range calls {
					if err := <-call; err != nil {
						require.ErrorIs(t, err, redlock.ErrNotAcquired, name)
						require.NotErrorIs(t, err, redlock.ErrNoQuorum, name)
					} else {
						runs++
					}
				}
				require.Equal(t, 1, runs, name)
			})
		}
	}
}

func TestALongerWaitIsAdvisedInAPauseOnlyIfTheDeadlineAllowsIt(t *testing.T) {
	for deadline, isAdvised := range map[time.Duration]bool{time.Minute: false, time.Hour: true} {
		runYoung(t, 1, func(t *testing.T, w *world.World) {
			ctx, cancel := context.WithTimeout(t.Context(), deadline)
			defer cancel()
			_, err := w.Open(unlogged).Acquire(ctx, "orders", 10*time.Minute, redlock.Wait(time.Second))
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.Equal(t, isAdvised, strings.Contains(err.Error(), "redlock.Wait"), err)
		})
	}
}

func TestASilentNodeLeavesACallWithAHoldTimeForTheVotesOfTheOthers(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) { f.StartedAgo(time.Minute) })
		l := w.Open()
		w.Nodes[2].Hang()
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, err := l.TryAcquire(ctx, "report", pauseTTL, redlock.MinHold(time.Hour))
		require.NoError(t, err)
	})
}

// The first node was down during a forced release, and has loaded the outdated hold from its disk.
func TestTheRestartOfTheOnlyNodeWithAHoldSkipsNoJob(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].Store("report", formerHold(), time.Hour)
		w.Nodes[0].StartedAgo(time.Minute)
		w.Nodes[2].Stop()
		require.ErrorIs(t, callsWithAHold["TryDo"](t.Context(), w.Open(), succeed), redlock.ErrNoQuorum)
	})
}

func TestAHoldOfASecondCostsANewLockerNoLook(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[2].Delay(100 * time.Millisecond)
		w.Hold(w.OpenNow(), "report", pauseTTL, redlock.MinHold(time.Second))
		require.Empty(t, w.Nodes[0].Commands(world.InspectScript.SHA+" 1 report"))
	})
}
