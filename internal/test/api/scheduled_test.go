package api

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/redlocktest"
)

const (
	jobTTL = 20 * time.Second
	hold   = 5 * time.Minute
)

type jobFunc = func(context.Context, *redlock.Lock) error

func succeed(context.Context, *redlock.Lock) error { return nil }

func hang(ctx context.Context, _ *redlock.Lock) error {
	<-ctx.Done()
	return nil
}

// outcome is how often a tick ran, and what its instances reported.
type outcome struct {
	runs     int32
	reported error
}

var ranOnce = outcome{runs: 1}

// tick starts the job on all instances, and waits for them. They report all errors but ErrHeld.
func tick(ctx context.Context, instances []*redlock.Locker, key string, limit time.Duration, job jobFunc) outcome {
	var runs atomic.Int32
	var all sync.WaitGroup
	errs := make([]error, len(instances))
	for i, locker := range instances {
		all.Go(func() {
			err := locker.TryDo(ctx, key, jobTTL, func(ctx context.Context, lock *redlock.Lock) error {
				runs.Add(1)
				return job(ctx, lock)
			}, redlock.Scheduled(hold, limit))
			if !errors.Is(err, redlock.ErrHeld) {
				errs[i] = err
			}
		})
	}
	all.Wait()
	return outcome{runs.Load(), errors.Join(errs...)}
}

// connect returns n instances that have made their first contact.
func connect(t *testing.T, n int, open func(...redlock.Option) *redlock.Locker) (instances []*redlock.Locker) {
	t.Helper()
	for range n {
		locker := open()
		require.NoError(t, locker.Do(t.Context(), "contact", jobTTL, succeed, redlock.Wait(time.Minute)))
		instances = append(instances, locker)
	}
	return instances
}

// read holds key as a reader until the returned function is called.
func read(t *testing.T, locker *redlock.Locker, key string) (leave func()) {
	t.Helper()
	lock, err := locker.Acquire(t.Context(), key, jobTTL, redlock.Shared(), redlock.AutoRenew(), redlock.Wait(time.Minute))
	require.NoError(t, err)
	return func() { _ = lock.Release(t.Context()) }
}

func TestEachTickRunsOnceAndALateStartSkipsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		instances := connect(t, 3, redlocktest.Nodes(t, 3).Locker)
		require.Equal(t, ranOnce, tick(t.Context(), instances, "report", time.Hour, succeed))
		time.Sleep(hold - 20*time.Second)
		require.Equal(t, outcome{}, tick(t.Context(), instances, "report", time.Hour, succeed))
		time.Sleep(20 * time.Second)
		require.Equal(t, ranOnce, tick(t.Context(), instances, "report", time.Hour, succeed))
	})
}

func TestAFailedJobIsReportedAndNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		instances := connect(t, 3, redlocktest.Nodes(t, 3).Locker)
		got := tick(t.Context(), instances, "report", time.Hour, func(context.Context, *redlock.Lock) error {
			return fmt.Errorf("another key: %w", redlock.ErrHeld)
		})
		require.EqualValues(t, 1, got.runs)
		require.ErrorContains(t, got.reported, "another key")
	})
}

func TestATickThatMeetsAReaderRunsOnceOrIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		instances, leave := connect(t, 3, nodes.Locker), read(t, nodes.Locker(), "report")
		got := tick(t.Context(), instances, "report", time.Hour, succeed)
		require.Zero(t, got.runs)
		require.ErrorContains(t, got.reported, "readers hold its key")

		time.AfterFunc(2500*time.Millisecond, leave)
		require.Equal(t, ranOnce, tick(t.Context(), instances, "report", time.Hour, succeed))
	})
}

func TestARefusalWithoutAHolderIsRetried(t *testing.T) {
	for name, afterRefusal := range map[string]func(redlocktest.Set){
		"the holder has gone": redlocktest.Set.Forget,
		"the look fails": func(nodes redlocktest.Set) {
			nodes.Forget()
			nodes.Hang()
			time.AfterFunc(2*time.Second, nodes.Resume)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := redlocktest.Nodes(t, 1)
			instances := connect(t, 1, nodes.Locker)
			read(t, nodes.Locker(), "report")
			nodes.Delay(20 * time.Millisecond)
			time.AfterFunc(25*time.Millisecond, func() { afterRefusal(nodes) })
			require.Equal(t, ranOnce, tick(t.Context(), instances, "report", time.Hour, succeed), name)
		})
	}
}

func TestATickRunsOnceAfterAPauseOfTheNodes(t *testing.T) {
	for _, n := range []int{1, 3} {
		for _, pause := range []time.Duration{150, 250, 700, 1190, 1250, 4000} {
			synctest.Test(t, func(t *testing.T) {
				nodes := redlocktest.Nodes(t, n)
				instances := connect(t, 3, nodes.Locker)
				nodes.Hang()
				time.AfterFunc(pause*time.Millisecond, nodes.Resume)
				require.Equal(t, ranOnce, tick(t.Context(), instances, "report", time.Hour, succeed), "%d nodes, %d ms", n, pause)
			})
		}
	}
}

func TestTheTokenOfAnAttemptThatTimedOutDoesNotPassForARun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 1)
		instances := connect(t, 3, nodes.Locker)
		require.NoError(t, nodes[0].Client().Set(t.Context(), "report", wire.NewToken("web1"), 400*time.Millisecond).Err())
		require.Equal(t, ranOnce, tick(t.Context(), instances, "report", time.Hour, succeed))
	})
}

func TestAValueWithoutAnExpiryDoesNotPassForARun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 1)
		require.NoError(t, nodes[0].Client().Set(t.Context(), "report", "data", 0).Err())
		require.Error(t, tick(t.Context(), connect(t, 1, nodes.Locker), "report", time.Hour, succeed).reported)
	})
}

func TestTheLockOfAnotherLibraryIsReportedAndItsJobIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 1)
		instances := connect(t, 1, nodes.Locker)
		require.NoError(t, nodes[0].Client().Set(t.Context(), "report", "redsync's value", 8*time.Second).Err())
		got := tick(t.Context(), instances, "report", time.Hour, succeed)
		require.Zero(t, got.runs)
		require.ErrorIs(t, got.reported, redlock.ErrNotAcquired)
		require.ErrorContains(t, got.reported, "another program has set its key")
	})
}

func TestAHolderRightAfterAnOutageDoesNotPassForARun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 1)
		instances := connect(t, 1, nodes.Locker)
		nodes.Fail("BUSY")
		time.AfterFunc(700*time.Millisecond, func() {
			nodes.Fail("")
			nodes[0].Client().Set(t.Context(), "report", wire.NewToken("web1"), 400*time.Millisecond)
		})
		require.Equal(t, ranOnce, tick(t.Context(), instances, "report", time.Hour, succeed))
	})
}

func TestTheHoldCountsFromTheFirstAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 1)
		instances, begun := connect(t, 1, nodes.Locker), time.Now()
		time.AfterFunc(8*time.Second, read(t, nodes.Locker(), "report"))
		require.Equal(t, ranOnce, tick(t.Context(), instances, "report", time.Hour, succeed))
		require.WithinDuration(t, begun.Add(hold), time.Now().Add(nodes[0].TTL("report")), 100*time.Millisecond)
	})
}

func TestAMachineThatWasSuspendedBetweenRetriesDoesNotRunAnOldTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, machine := redlocktest.Nodes(t, 1), new(world.Machine)
		locker := nodes.Locker(world.WithClocks(machine.Now, time.Now))
		leave := read(t, nodes.Locker(), "report")
		time.AfterFunc(1100*time.Millisecond, func() {
			leave()
			machine.SetSlept(time.Hour)
		})
		got := tick(t.Context(), []*redlock.Locker{locker}, "report", time.Hour, succeed)
		require.Zero(t, got.runs)
		require.ErrorIs(t, got.reported, redlock.ErrNotAcquired)
	})
}

func TestWhatMakesNoSenseBesideScheduledIsRefusedByName(t *testing.T) {
	locker, ctx := redlocktest.Nodes(t, 1).Locker(redlock.WithMaxTTL(time.Hour)), t.Context()
	scheduled := redlock.Scheduled(hold, time.Hour)
	for name, option := range map[string]redlock.AcquireOption{
		"MinHold": redlock.MinHold(hold), "MaxHold": redlock.MaxHold(time.Hour), "Shared": redlock.Shared(),
		"Permits": redlock.Permits(2), "Reentrant": redlock.Reentrant(), "Wait": redlock.WaitForever(),
	} {
		require.ErrorContains(t, locker.TryDo(ctx, "report", jobTTL, succeed, scheduled, option), name)
		require.ErrorContains(t, locker.TryDo(ctx, "report", jobTTL, succeed, option, scheduled), name)
	}
	errOf := func(_ *redlock.Lock, err error) error { return err }
	for want, errs := range map[string][]error{
		"Scheduled: a call that waits": {
			locker.Do(ctx, "report", jobTTL, succeed, scheduled),
			locker.Lead(ctx, "report", jobTTL, succeed, scheduled),
			errOf(locker.Acquire(ctx, "report", jobTTL, scheduled)),
		},
		"Scheduled: Resume":            {errOf(locker.Resume(ctx, "report", "token", jobTTL, scheduled))},
		"Scheduled: a job has one key": {errOf(locker.TryAcquireAll(ctx, []string{"a", "b"}, jobTTL, scheduled))},
		"Scheduled: minHold": {
			locker.TryDo(ctx, "report", jobTTL, succeed, redlock.Scheduled(-hold, 0)),
			locker.TryDo(ctx, "report", jobTTL, succeed, redlock.Scheduled(2*time.Hour, 0)),
		},
		"Scheduled: maxHold": {locker.TryDo(ctx, "report", jobTTL, succeed, redlock.Scheduled(hold, time.Second))},
	} {
		for _, err := range errs {
			require.ErrorContains(t, err, want)
		}
	}
	require.Zero(t, locker.Stats().Attempts)
}

func TestAnOutageIsReportedAfterTenSecondsOrWhenCtxEnds(t *testing.T) {
	for timeout, want := range map[time.Duration]error{time.Hour: redlock.ErrNoQuorum, time.Second: context.DeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			nodes := redlocktest.Nodes(t, 3)
			instances, begun := connect(t, 3, nodes.Locker), time.Now()
			nodes.Hang()
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			require.ErrorIs(t, tick(ctx, instances, "report", time.Hour, succeed).reported, want)
			require.WithinDuration(t, begun.Add(min(timeout, 10*time.Second)), time.Now(), 1200*time.Millisecond)
		})
	}
}

func TestAHungJobIsReportedAndTheNextTickRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		instances := connect(t, 3, redlocktest.Nodes(t, 1).Locker)
		ctx, cancel := context.WithTimeout(t.Context(), 2*hold)
		defer cancel()
		got := tick(ctx, instances, "report", hold, hang)
		require.EqualValues(t, 1, got.runs)
		require.ErrorIs(t, got.reported, redlock.ErrLost)
		require.ErrorContains(t, got.reported, "MaxHold")
		require.Equal(t, ranOnce, tick(ctx, instances, "report", hold, succeed))
	})
}

func TestAJobWithTwoKeysWaitsForReadersAndRunsOnce(t *testing.T) {
	for stays, wantRuns := range map[time.Duration]int32{time.Minute: 1, 11 * time.Minute: 0} {
		synctest.Test(t, func(t *testing.T) {
			nodes, ctx := redlocktest.Nodes(t, 1), t.Context()
			leaving := time.AfterFunc(stays, read(t, nodes.Locker(), "schema"))
			defer leaving.Stop()
			var runs, reports atomic.Int32
			compact := func(context.Context, *redlock.Lock) error {
				runs.Add(1)
				return nil
			}
			start := func(locker *redlock.Locker) error {
				return locker.TryDo(ctx, "compact", 20*time.Second, func(ctx context.Context, _ *redlock.Lock) error {
					return locker.Do(ctx, "schema", 20*time.Second, compact, redlock.Wait(10*time.Minute))
				}, redlock.Scheduled(5*time.Minute, time.Hour))
			}
			var all sync.WaitGroup
			for _, locker := range connect(t, 3, nodes.Locker) {
				all.Go(func() {
					if err := start(locker); err != nil && !errors.Is(err, redlock.ErrHeld) {
						reports.Add(1)
					}
				})
			}
			all.Wait()
			require.Equal(t, wantRuns, runs.Load())
			require.Equal(t, 1-wantRuns, reports.Load())
		})
	}
}

func TestRealServerRunsEachOfFiveTicksOnceOrReportsIt(t *testing.T) {
	long.Test(t)
	if !redistest.CanPause() {
		t.Skip("cannot pause a server")
	}
	t.Parallel() // it mostly waits
	ctx, server := t.Context(), redistest.ForTest(t, 1)[0]
	open := func(...redlock.Option) *redlock.Locker {
		locker, err := redlock.Open([]string{server.URL()})
		require.NoError(t, err)
		t.Cleanup(func() { _ = locker.Close() })
		return locker
	}
	instances := connect(t, 3, open)

	// The limit is at least the TTL, so the next three ticks have keys of their own and run meanwhile.
	hung := make(chan outcome, 1)
	go func() { hung <- tick(ctx, instances, "report", jobTTL, hang) }()
	require.Equal(t, ranOnce, tick(ctx, instances, "report:2", time.Hour, succeed), "an ordinary tick")

	require.NoError(t, server.Pause())
	time.AfterFunc(700*time.Millisecond, func() { _ = server.Resume() })
	require.Equal(t, ranOnce, tick(ctx, instances, "report:3", time.Hour, succeed), "a pause")

	read(t, open(), "report:4")
	got := tick(ctx, instances, "report:4", time.Hour, succeed)
	require.Zero(t, got.runs, "a reader")
	require.ErrorContains(t, got.reported, "readers hold its key")

	got = <-hung
	require.EqualValues(t, 1, got.runs, "a hung job")
	require.ErrorIs(t, got.reported, redlock.ErrLost)
	require.Equal(t, ranOnce, tick(ctx, instances, "report", time.Hour, succeed), "the tick after a hung job")
}
