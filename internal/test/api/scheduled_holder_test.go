package api

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/jobretry"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/redlocktest"
)

// strand makes a node store the next token but end that command with fault, and refuse to delete the token for d.
func strand(f *world.Node, d time.Duration, fault func(*world.Node)) {
	var token atomic.Pointer[string]
	end := time.Now().Add(d)
	f.Answer(func(c *server.Peer, command string) bool {
		words := strings.Fields(command)
		if words[0] == "SET" && token.CompareAndSwap(nil, &words[2]) {
			f.Store(words[1], words[2], jobTTL)
			fault(f)
		}
		if dead := token.Load(); dead == nil || !strings.Contains(command, *dead) || time.Now().After(end) {
			return false
		}
		c.WriteError("BUSY")
		return true
	})
}

func muteBriefly(f *world.Node) {
	f.Mute()
	time.AfterFunc(300*time.Millisecond, f.Resume)
}

func TestAJobIsNeverSkippedForADeadTokenOfItsOwnLocker(t *testing.T) {
	for name, test := range map[string]struct {
		fault   func(*world.Node)
		earlier redlock.AcquireOption // of a call before the tick
	}{
		"a stall":             {fault: muteBriefly},
		"a broken connection": {fault: (*world.Node).Cut},
		"an earlier tick":     {muteBriefly, redlock.Scheduled(0, 0)},
		"an earlier lock":     {muteBriefly, redlock.AutoRenew()},
	} {
		for rollback, runs := range map[time.Duration]bool{6 * time.Second: true, time.Minute: false} {
			for _, n := range []int{1, 3} {
				world.Run(t, n, func(t *testing.T, w *world.World) {
					instances := connect(t, 1, w.OpenDefault)
					w.Each(func(f *world.Node) { strand(f, rollback, test.fault) })
					if test.earlier != nil {
						require.ErrorIs(t, instances[0].TryDo(t.Context(), "report", jobTTL, succeed, test.earlier), redlock.ErrNotAcquired)
						time.Sleep(2 * time.Second)
					}
					got := tick(t.Context(), instances, "report", time.Hour, succeed)
					if runs {
						require.Equal(t, ranOnce, got, name)
					} else {
						require.ErrorContains(t, got.reported, "has left its token", name)
					}
				})
			}
		}
	}
}

func TestTheTokenOfAFailedReleaseIsARunOnlyWithinItsHold(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		locker, scheduled := w.OpenDefault(), redlock.Scheduled(4*time.Second, 0)
		lock := w.Hold(locker, "report", jobTTL, scheduled)
		failContaining(w.Nodes[0], lock.Token(), "BUSY")
		require.ErrorIs(t, lock.Release(t.Context()), redlock.ErrNoQuorum)
		require.ErrorIs(t, locker.TryDo(t.Context(), "report", jobTTL, succeed, scheduled), redlock.ErrHeld)
		time.Sleep(4 * time.Second)
		require.ErrorContains(t, locker.TryDo(t.Context(), "report", jobTTL, succeed, scheduled), "has left its token")
	})
}

// failFirstAttempt makes the first attempt of a job meet an outage. The second follows 250 ms later.
func failFirstAttempt(nodes redlocktest.Set) {
	nodes.Fail("BUSY")
	time.AfterFunc(10*time.Millisecond, func() { nodes.Fail("") })
}

func TestARunningJobIsSkippedAtOnceWithoutAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		instances := connect(t, 2, redlocktest.Nodes(t, 3).Locker)
		_, err := instances[0].TryAcquire(t.Context(), "report", jobTTL, redlock.Scheduled(hold, 0))
		require.NoError(t, err)
		begun := time.Now()
		require.ErrorIs(t, instances[1].TryDo(t.Context(), "report", jobTTL, succeed, redlock.Scheduled(hold, 0)), redlock.ErrHeld)
		require.Less(t, time.Since(begun), 10*time.Millisecond)
	})
}

func TestTheDeadTokenOfAnotherInstanceDoesNotPassForARun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 1)
		instances := connect(t, 3, nodes.Locker)
		require.NoError(t, nodes[0].Client().Set(t.Context(), "report", wire.NewToken("web1"), jobTTL).Err())
		failFirstAttempt(nodes)
		time.AfterFunc(900*time.Millisecond, nodes.Forget)
		require.Equal(t, ranOnce, tick(t.Context(), instances, "report", time.Hour, succeed))
	})
}

func TestARunThatEndsWhileItIsWatchedIsNotRepeated(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct{ hold, late, lasts, skipsIn time.Duration }{
		"it has ended":         {hold, 100 * ms, 50 * ms, 0},
		"it leaves a hold":     {hold, 100 * ms, 450 * ms, 250 * ms},
		"it goes on":           {hold, 100 * ms, 2000 * ms, 1000 * ms},
		"its hold ends soon":   {4000 * ms, 2650 * ms, 4100 * ms, 600 * ms},
		"it outlasts its hold": {4000 * ms, 3650 * ms, 4100 * ms, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := redlocktest.Nodes(t, 3)
			instances, scheduled := connect(t, 2, nodes.Locker), redlock.Scheduled(test.hold, 0)
			lock, err := instances[0].TryAcquire(t.Context(), "report", jobTTL, scheduled)
			require.NoError(t, err)
			defer time.AfterFunc(test.lasts, func() { _ = lock.Release(t.Context()) }).Stop()
			time.Sleep(test.late)
			failFirstAttempt(nodes)
			begun := time.Now().Add(250 * ms)
			require.ErrorIs(t, instances[1].TryDo(t.Context(), "report", jobTTL, succeed, scheduled), redlock.ErrHeld, name)
			require.WithinDuration(t, begun.Add(test.skipsIn), time.Now(), 10*ms, name)
		})
	}
}

func TestASkipStaysSilentIfTheWatchIsCutShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 1)
		instances := connect(t, 1, nodes.Locker)
		require.NoError(t, nodes[0].Client().Set(t.Context(), "report", wire.NewToken("web1"), jobTTL).Err())
		ctx, cancel := context.WithTimeout(t.Context(), 350*time.Millisecond)
		defer cancel()
		failFirstAttempt(nodes)
		require.Zero(t, tick(ctx, instances, "report", time.Hour, succeed), "by ctx")
		failFirstAttempt(nodes)
		time.AfterFunc(350*time.Millisecond, nodes.Hang)
		require.Zero(t, tick(t.Context(), instances, "report", time.Hour, succeed), "by an outage")
		nodes.Resume()
		time.Sleep(5 * time.Second)
		ctx, cancel = context.WithTimeout(t.Context(), 550*time.Millisecond)
		defer cancel()
		failFirstAttempt(nodes)
		time.AfterFunc(350*time.Millisecond, nodes.Hang)
		require.Zero(t, tick(ctx, instances, "report", time.Hour, succeed), "by ctx, while it waits for an answer")
	})
}

func TestTheLockOfAnotherLibraryIsNotWaitedOut(t *testing.T) {
	for name, fault := range map[string]func(redlocktest.Set){
		"it ends soon": func(redlocktest.Set) {},
		"after an outage": func(nodes redlocktest.Set) {
			nodes.Fail("BUSY")
			time.AfterFunc(100*time.Millisecond, func() { nodes.Fail("") })
		},
		"only one node answers": func(nodes redlocktest.Set) {
			nodes[1:].Hang()
			time.AfterFunc(2*time.Second, nodes.Resume)
		},
		"one of its two nodes is down": func(nodes redlocktest.Set) {
			nodes[0].Forget()
			nodes[1].Stop()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := redlocktest.Nodes(t, 3)
			instances := connect(t, 1, nodes.Locker)
			for _, n := range nodes {
				require.NoError(t, n.Client().Set(t.Context(), "report", "redsync's value", 900*time.Millisecond).Err())
			}
			fault(nodes)
			got := tick(t.Context(), instances, "report", time.Hour, succeed)
			require.Zero(t, got.runs, name)
			require.ErrorIs(t, got.reported, redlock.ErrNotAcquired, name)
		})
	}
}

// afterEachAttempt calls do between an attempt and whatever the call does next.
func afterEachAttempt(do func()) redlock.Option {
	return redlock.WithTrace(&redlock.Trace{AttemptDone: func(context.Context, redlock.AttemptInfo) { do() }})
}

func busyForTwoSeconds(f *world.Node) {
	f.Fail(func(string) string { return "BUSY" })
	time.AfterFunc(2*time.Second, func() { f.Fail(nil) })
}

// restartAllButFirst leaves value on node 0, and lets the other nodes restart without their keys.
func restartAllButFirst(w *world.World, value string) {
	w.Nodes[0].Store("report", value, time.Minute)
	for _, f := range w.Nodes[1:] {
		f.RestartEmpty()
	}
	time.Sleep(5 * time.Second)
}

func formerHold() string { return wire.Released("web1", wire.NewToken("web1")) }

func TestALeftoverOnTheOnlyNodeThatCanVoteSkipsNoJob(t *testing.T) {
	for name, happens := range map[string]func(w *world.World){
		"a hold, in an outage without a restart": func(w *world.World) {
			w.Nodes[0].Store("report", formerHold(), time.Minute)
			busyForTwoSeconds(w.Nodes[1])
			busyForTwoSeconds(w.Nodes[2])
		},
		"a list, in an outage": func(w *world.World) {
			_, _ = w.Nodes[0].Server().Push("report", "data")
			w.Nodes[0].Server().SetTTL("report", time.Minute)
			busyForTwoSeconds(w.Nodes[1])
			busyForTwoSeconds(w.Nodes[2])
		},
		"a dead token, after a restart": func(w *world.World) { restartAllButFirst(w, wire.NewToken("web1")) },
	} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			instances := connect(t, 1, w.Open)
			happens(w)
			require.Equal(t, ranOnce, tick(t.Context(), instances, "report", time.Hour, succeed), name)
		})
	}
}

// The holder is gone when the job asks who has refused it. Another library's value on one node cannot be a lock.
func TestAForeignValueOnAMinorityDoesNotEndTheRetries(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].Store("report", "redsync's value", time.Minute)
		w.Nodes[1].Store("report", wire.Readers, time.Minute)
		w.Nodes[2].Store("report", wire.Readers, time.Minute)
		l := w.Open(afterEachAttempt(func() {
			w.Each(func(f *world.Node) {
				if f.Value("report") == wire.Readers {
					f.Server().Del("report")
				}
			})
		}))
		require.Equal(t, ranOnce, tick(t.Context(), []*redlock.Locker{l}, "report", time.Hour, succeed))
	})
}

// Otherwise every later run would be skipped in silence.
func TestATokenThatHasLostItsExpiryDoesNotPassForARun(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		w.Nodes[0].Store("report", wire.NewToken("web1"), 0)
		requireClasses(t, w.Open().TryDo(t.Context(), "report", jobTTL, succeed, redlock.Scheduled(time.Second, 0)),
			redlock.ErrNotAcquired)
	})
}

func TestAJobWhoseContextEndsBeforeItFindsTheHolderIsReported(t *testing.T) {
	for name, happens := range map[string]func(w *world.World){
		"a refusal": func(w *world.World) { w.Hold(w.Open(), "report", jobTTL) },
		"a restart": func(w *world.World) {
			restartAllButFirst(w, formerHold())
			busyForTwoSeconds(w.Nodes[0]) // so the first attempt does not find the hold
		},
	} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			l := w.Open(afterEachAttempt(cancel))
			happens(w)
			got := tick(ctx, []*redlock.Locker{l}, "report", time.Hour, succeed)
			require.ErrorIs(t, got.reported, context.Canceled, name)
		})
	}
}

// Otherwise the key would stay locked by a lock that no caller has.
func TestARetryThatWinsAsItsContextEndsReturnsTheLock(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		l := w.Open(afterEachAttempt(func() {
			if w.Nodes[0].Value("report") != "" {
				cancel()
			}
		}))
		busyForTwoSeconds(w.Nodes[0])
		_, err := l.TryAcquire(ctx, "report", jobTTL, redlock.Scheduled(hold, 0))
		require.NoError(t, err)
	})
}

// asCommandJob returns the option by which "redlock run" starts a job that is already late.
func asCommandJob(late time.Duration, isOutage bool) redlock.AcquireOption {
	return seam.AsJob(&jobretry.Call{Late: late, IsOutage: func(error) bool { return isOutage }}).(redlock.AcquireOption)
}

func TestAJobOfTheCommandRetriesADoubtfulRefusalAndCountsItsHoldFromItsStart(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].Store("report", wire.NewToken("web1"), 5*time.Second)
		due := time.Now().Add(-3 * time.Second)
		k := w.Hold(l, "report", jobTTL, redlock.MinHold(hold), asCommandJob(3*time.Second, true))
		require.NoError(t, k.Release(t.Context()))
		require.WithinDuration(t, due.Add(hold), time.Now().Add(w.Nodes[0].TTL("report")), 100*time.Millisecond)
	})
}

func TestAHoldOnTheRemainingNodeSkipsOnlyAJobThatItStandsFor(t *testing.T) {
	for name, c := range map[string]struct {
		keys []string
		opts optionList
	}{
		"another permit is free": {[]string{"report"}, optionList{redlock.MinHold(hold), redlock.Permits(2)}},
		"the job has more keys":  {[]string{"report", "orders"}, optionList{redlock.MinHold(hold)}},
		"the job has no hold":    {[]string{"report"}, nil},
	} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			restartAllButFirst(w, formerHold())
			_, err := l.TryAcquireAll(t.Context(), c.keys, jobTTL, append(c.opts, asCommandJob(0, false))...)
			require.NotErrorIs(t, err, jobretry.ErrHasRun, name)
		})
	}
}
