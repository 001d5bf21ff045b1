package redlock

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// refusedToNewProcesses starts a process every 20 ms for d, or 20 in all if d is long.
// None of them may get the key.
func (w *world) refusedToNewProcesses(key string, ttl, d time.Duration) {
	var calls []<-chan error
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(max(20*time.Millisecond, d/20)) {
		l := w.openNow()
		calls = append(calls, underWay(func() error {
			defer func() { _ = l.Close() }()
			_, err := l.TryAcquire(w.t.Context(), key, ttl)
			return err
		}))
	}
	for _, call := range calls {
		require.ErrorIs(w.t, <-call, ErrNotAcquired)
	}
}

// RESTART_RUNS=1000 tries each combination many times.
func TestCommonRestartCostsNoLockAndGrantsNoneTwice(t *testing.T) {
	const ttl = 30 * time.Second
	runs, _ := strconv.Atoi(os.Getenv("RESTART_RUNS"))
	for run := range max(16, runs) {
		nodes, down := 3+run%2*2, []time.Duration{0, 700, 3000, 10000}[run/2%4]*time.Millisecond
		opts := [][]AcquireOption{nil, {AutoRenew()}}[run/8%2]
		if runs == 0 && run%5 != 0 {
			continue
		}
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			inWorld(t, nodes, func(t *testing.T, w *world) {
				random := rand.New(rand.NewPCG(uint64(run), 0))
				k, idle := w.hold(w.open(), "orders", ttl, opts...), w.open()
				time.Sleep(time.Duration(random.Int64N(int64(14 * time.Second))))
				w.all((*fakeNode).Stop)
				time.Sleep(down)
				w.all(func(f *fakeNode) {
					time.Sleep(time.Duration(random.Int64N(int64(50 * time.Millisecond))))
					f.StartEmpty()
				})
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				fresh := w.openNow()
				byNew := underWay(func() error { _, err := fresh.TryAcquire(ctx, "free", ttl); return err })
				byOld := underWay(func() error { _, err := idle.Acquire(ctx, "vacant", ttl); return err })
				w.refusedToNewProcesses("orders", ttl, 2200*time.Millisecond)
				require.NoError(t, <-byNew)
				require.NoError(t, <-byOld)
				require.Equal(t, nodes, w.count("orders", k.Token()))
				require.NoError(t, k.Renew(t.Context(), ttl))
			})
		})
	}
}

func TestRollingRestartCostsNoLockAndTellsWhenFreeKeysAreGranted(t *testing.T) {
	for _, opts := range [][]AcquireOption{nil, {AutoRenew()}} {
		for _, nodes := range []int{3, 5} {
			inWorld(t, nodes, func(t *testing.T, w *world) {
				k := w.hold(w.open(), "orders", time.Minute, opts...)
				w.all(func(f *fakeNode) {
					f.RestartEmpty()
					w.refusedToNewProcesses("orders", time.Minute, 40*time.Millisecond)
					time.Sleep(7 * time.Second)
				})
				require.NoError(t, k.Renew(t.Context(), time.Minute))
				l := w.open()
				_, err := l.TryAcquire(t.Context(), "free", time.Minute)
				var text string
				_, scanned := fmt.Sscanf(err.Error(), `redlock: acquire "free": no quorum for %s`, &text)
				require.NoError(t, scanned, err)
				wait, err := time.ParseDuration(text[:len(text)-1])
				require.NoError(t, err)
				time.Sleep(wait - 100*time.Millisecond)
				_, err = l.TryAcquire(t.Context(), "free", time.Minute)
				require.ErrorIs(t, err, ErrNoQuorum)
				time.Sleep(200 * time.Millisecond)
				w.hold(l, "free", time.Minute)
			})
		}
	}
}

func TestFirstCallIsServedByNodesOfEveryAge(t *testing.T) {
	for _, nodes := range []int{1, 3, 5} {
		inWorld(t, nodes, func(t *testing.T, w *world) {
			for _, age := range []time.Duration{0, 500, 1000, 2000, 2500, 3000, 6000, 10000} {
				for _, ttl := range []time.Duration{100, 1000, 2000, 5000, 60000} {
					w.all(func(f *fakeNode) { f.StartedAgo(age * time.Millisecond) })
					l, begin := w.openNow(), time.Now()
					require.NoError(t, w.hold(l, "orders", ttl*time.Millisecond).Release(t.Context()))
					require.Less(t, time.Since(begin), min(2*time.Second, ttl*1020*time.Microsecond)+50*time.Millisecond)
					require.NoError(t, l.Close())
				}
			}
		})
	}
}

func TestWaitLimitCountsFromTheFirstVotesOfANewDeployment(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		w.all((*fakeNode).RestartEmpty)
		lockers := []*Locker{w.openNow(), w.openNow()}
		var calls []<-chan error
		for i := range 6 {
			calls = append(calls, underWay(func() error {
				return lockers[i%2].Do(t.Context(), "orders", time.Minute, func(context.Context, *Lock) error {
					time.Sleep(20 * time.Millisecond)
					return nil
				})
			}))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := lockers[0].TryAcquire(ctx, "stock", time.Minute)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		for _, call := range calls {
			require.NoError(t, <-call)
		}
	})
}

func TestRestoreIsNoRenewalAndCarriesFencesAndMinHold(t *testing.T) {
	for name, restart := range map[string]func(*fakeNode){"closed": (*fakeNode).RestartEmpty, "silent": (*fakeNode).Move} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				l := w.open(WithFencing())
				k, err := l.TryAcquireAll(t.Context(), []string{"a", "b"}, time.Minute)
				require.NoError(t, err)
				job := w.hold(l, "job", time.Second, MinHold(20*time.Second))
				require.NoError(t, job.Release(t.Context()))
				require.NoError(t, w.hold(l, "over", time.Minute).Release(t.Context()))
				until := k.Until()
				time.Sleep(10 * time.Second)
				w.all(restart)
				time.Sleep(time.Second)
				require.Equal(t, until, k.Until())
				require.Equal(t, 1, l.Stats().Holding)
				require.Equal(t, 3, w.count("job", released(job)))
				w.keyless("over")
				w.all(func(f *fakeNode) {
					require.Equal(t, k.Fence(), f.number("b"))
					require.Equal(t, job.Fence(), f.number("job"))
					require.InDelta(t, k.Validity()*101/100, f.TTL("b"), float64(50*time.Millisecond))
				})
				time.Sleep(10 * time.Second)
				w.keyless("job")
				require.Len(t, l.locks(), 1)
			})
		})
	}
}

func TestCallsRightAfterARestartSucceed(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", time.Minute)
		for _, call := range []func() error{
			func() error { return k.Renew(t.Context(), time.Minute) },
			func() error { return k.Release(t.Context()) },
		} {
			time.Sleep(5 * time.Second)
			w.all((*fakeNode).RestartEmpty)
			require.NoError(t, call())
		}
		time.Sleep(time.Second)
		w.keyless("orders")
		require.Zero(t, l.Stats().RenewFailed)
	})
}

func TestKeyThatVanishesAfterItsRestoreIsLost(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Minute)
		time.Sleep(time.Second)
		w.all((*fakeNode).RestartEmpty)
		time.Sleep(time.Second)
		w.all(func(f *fakeNode) { f.Server().FlushAll() })
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), ErrLost)
	})
}

// openBehind makes a locker whose dials fail while cut is set.
func (w *world) openBehind(cut *atomic.Bool) *Locker {
	var clients []redis.UniversalClient
	for _, f := range w.nodes {
		c := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if cut.Load() {
				return nil, syscall.ENETUNREACH
			}
			return f.Dial(ctx, network, addr)
		}})
		w.t.Cleanup(func() { _ = c.Close() })
		clients = append(clients, c)
	}
	l, err := New(clients)
	require.NoError(w.t, err)
	w.closeAtEnd(l)
	return l
}

func TestLateRestoreLosesTheLockOnlyAfterACommonRestart(t *testing.T) {
	for restarted, want := range map[int]error{2: nil, 3: ErrLost} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			var cut atomic.Bool
			k := w.hold(w.openBehind(&cut), "orders", time.Minute)
			time.Sleep(time.Second)
			cut.Store(true)
			for _, f := range w.nodes[:restarted] {
				f.RestartEmpty()
			}
			time.Sleep(2100 * time.Millisecond)
			cut.Store(false)
			time.Sleep(300 * time.Millisecond)
			require.ErrorIs(t, k.Err(), want)
		})
	}
}

func TestRestartLongAgoCostsALockerThatWasCutOffNothing(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		var cut atomic.Bool
		l := w.openBehind(&cut)
		time.Sleep(time.Second)
		cut.Store(true)
		w.all(func(f *fakeNode) { f.RestartEmpty(); time.Sleep(15 * time.Second) })
		cut.Store(false)
		time.Sleep(time.Second)
		w.hold(l, "orders", 10*time.Second)
	})
}

func TestRestoreNeverOverwritesAndIsOwedUntilDone(t *testing.T) {
	for stays, want := range map[time.Duration]error{time.Second: nil, time.Minute: ErrLost} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			k := w.hold(w.open(), "orders", time.Minute)
			time.Sleep(time.Second)
			w.all(func(f *fakeNode) { f.RestartEmpty(); f.store("orders", "from the disk", stays) })
			time.Sleep(900 * time.Millisecond)
			require.Equal(t, 3, w.count("orders", "from the disk"))
			time.Sleep(1300 * time.Millisecond)
			require.ErrorIs(t, k.Err(), want)
			require.Equal(t, want == nil, w.count("orders", k.Token()) == 3)
		})
	}
}

func TestRestoreThatArrivesAfterTheReleaseIsUndone(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k, f := w.hold(w.open(), "orders", time.Minute), w.nodes[0]
		time.Sleep(1100 * time.Millisecond)
		f.RestartEmpty()
		f.Fail(func(string) string { return "OOM" })
		time.Sleep(20 * time.Millisecond)
		f.Fail(nil)
		f.Up.Delay(300 * time.Millisecond) // for the next try
		time.Sleep(30 * time.Millisecond)
		f.Up.Delay(0)
		time.Sleep(120 * time.Millisecond)
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(200 * time.Millisecond)
		require.Equal(t, k.Token(), f.Value("orders"), "the late command")
		time.Sleep(time.Second)
		w.keyless("orders")
	})
}

// The restore is for the old until, so the vote must not give the lock a new one.
func TestVoteOfARenewalEndsWithItsConnection(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", 10*time.Second)
		w.nodes[2].Stop()
		time.Sleep(1100 * time.Millisecond)
		w.nodes[1].Delay(40 * time.Millisecond)
		time.AfterFunc(5*time.Millisecond, w.nodes[0].RestartEmpty)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		require.Greater(t, w.nodes[0].TTL("orders"), k.Validity())
	})
}

func TestFormerHandleDoesNotWinItsKeyBackByRestarts(t *testing.T) {
	for _, apart := range []time.Duration{0, 7 * time.Second} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			former := w.hold(w.open(), "orders", time.Minute)
			var cut atomic.Bool
			heir, err := w.openBehind(&cut).Resume(t.Context(), "orders", former.Token(), time.Minute)
			require.NoError(t, err)
			time.Sleep(time.Second)
			cut.Store(true) // the former handle comes first
			time.AfterFunc(300*time.Millisecond, func() { cut.Store(false) })
			w.all(func(f *fakeNode) { f.RestartEmpty(); time.Sleep(apart) })
			time.Sleep(3 * time.Second)
			require.Equal(t, 3, w.count("orders", heir.Token()))
			require.NoError(t, heir.Err())
			if apart > 0 {
				require.ErrorIs(t, former.Err(), ErrLost)
			}
		})
	}
}

func TestHolderNoticesARestartBehindAProxyThatKeepsItsConnection(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Minute)
		time.Sleep(time.Second)
		w.all(func(f *fakeNode) {
			f.Server().FlushAll()
			f.SetRunID("behind " + f.Addr)
			f.StartedAgo(0)
		})
		time.Sleep(600 * time.Millisecond)
		require.Equal(t, 3, w.count("orders", k.Token()))
	})
}

func TestGateWithoutAVoteStillWakesWaiters(t *testing.T) {
	for i := range 3 {
		inWorld(t, 3, func(t *testing.T, w *world) {
			w.nodes[i].RestartEmpty()
			k := w.hold(w.open(), "orders", time.Minute)
			next := w.waits(w.open(), "orders")
			time.Sleep(3 * time.Second)
			free := time.Now()
			require.NoError(t, k.Release(t.Context()))
			next.granted(t)
			require.Less(t, next.at.Sub(free), handoverTime)
			require.Empty(t, w.nodes[i].Commands("SET orders"))
		})
	}
}

func TestNodesReplacedOneByOneCostNoLock(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", 20*time.Second, AutoRenew())
		for _, f := range w.nodes[:2] {
			time.Sleep(time.Second)
			f.Stop()
			f.StartEmpty()
			f.StartedAgo(time.Minute) // the successor was started before the switch
			time.Sleep(2 * time.Minute)
			require.NoError(t, k.Err())
		}
	})
}

func TestFormerHandleKeepsNothingForItsMinHold(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		former := w.hold(w.open(), "orders", time.Minute, MinHold(time.Minute))
		var cut atomic.Bool
		heir, err := w.openBehind(&cut).Resume(t.Context(), "orders", former.Token(), time.Minute)
		require.NoError(t, err)
		require.ErrorIs(t, former.Release(t.Context()), ErrLost)
		time.Sleep(time.Second)
		cut.Store(true)
		w.all((*fakeNode).RestartEmpty)
		time.Sleep(50 * time.Millisecond)
		cut.Store(false)
		time.Sleep(3 * time.Second)
		require.NoError(t, heir.Err())
	})
}

func TestKeyReleasedByAnotherHandleIsNotRestored(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		first := w.hold(l, "orders", time.Minute)
		second, err := l.Resume(t.Context(), "orders", first.Token(), time.Minute, KeepToken())
		require.NoError(t, err)
		require.NoError(t, second.Release(t.Context()))
		time.Sleep(time.Second)
		w.all((*fakeNode).RestartEmpty)
		time.Sleep(3 * time.Second)
		w.keyless("orders")
	})
}

func TestLateRestoreIsALossWhileTheRestartMayHaveBeenCommon(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		var cut atomic.Bool
		k := w.hold(w.openBehind(&cut), "orders", time.Minute)
		time.Sleep(time.Second)
		cut.Store(true)
		w.all((*fakeNode).RestartEmpty)
		require.NoError(t, w.hold(w.open(), "orders", time.Minute).Release(t.Context()))
		w.nodes[2].Stop()
		cut.Store(false)
		time.Sleep(time.Second)
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), ErrLost, "another client has held it")
	})
}

func TestFormerHandleWithAutoRenewEndsInARollingRestart(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		former := w.hold(w.open(), "orders", time.Minute, AutoRenew())
		heir, err := w.open().Resume(t.Context(), "orders", former.Token(), time.Minute)
		require.NoError(t, err)
		require.NoError(t, heir.Release(t.Context()))
		w.all(func(f *fakeNode) { time.Sleep(7 * time.Second); f.RestartEmpty() })
		time.Sleep(3 * time.Minute)
		require.ErrorIs(t, former.Err(), ErrLost)
	})
}

// The obstacle goes between two tries of the restore, at about the time when the nodes begin to vote.
func TestALockThatCannotBeRestoredEndsBeforeTheNextGrant(t *testing.T) {
	for name, obstruct := range map[string]func(f *fakeNode, d time.Duration){
		"a former holder's token": func(f *fakeNode, d time.Duration) { f.store("job", newToken("former"), d) },
		"a full node": func(f *fakeNode, d time.Duration) {
			end := time.Now().Add(d)
			f.Fail(func(command string) string {
				if strings.HasPrefix(command, "SET job") && time.Now().Before(end) {
					return "OOM command not allowed"
				}
				return ""
			})
		},
	} {
		for d := 900 * time.Millisecond; d < 2300*time.Millisecond; d += 37 * time.Millisecond {
			inWorld(t, 3, func(t *testing.T, w *world) {
				k, rival := w.hold(w.open(), "job", 20*time.Second, AutoRenew()), w.open()
				time.Sleep(time.Second)
				w.all(func(f *fakeNode) { f.RestartEmpty(); obstruct(f, d) })
				time.Sleep(d)
				if _, err := rival.TryAcquire(t.Context(), "job", 20*time.Second); err == nil {
					require.ErrorIs(t, k.Err(), ErrLost, "%s for %v", name, d)
				}
				if d < 1300*time.Millisecond {
					require.NoError(t, k.Err(), "%s for %v", name, d)
				}
			})
		}
	}
}

func TestALockWhoseRestoreWasRefusedEndsWithoutAnotherAnswer(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		var cut atomic.Bool
		k := w.hold(w.openBehind(&cut), "job", time.Minute)
		time.Sleep(time.Second)
		w.all(func(f *fakeNode) { f.RestartEmpty(); f.store("job", newToken("former"), time.Second) })
		rival := w.open()
		time.Sleep(500 * time.Millisecond)
		cut.Store(true)
		w.all((*fakeNode).Cut)
		time.Sleep(time.Second)
		w.hold(rival, "job", time.Minute)
		require.ErrorIs(t, k.Err(), ErrLost)
	})
}
