package api

import (
	"context"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
)

// refusedToNewProcesses starts a process every 20 ms for d, or 20 in all if d is long.
// None of them may get the key.
func refusedToNewProcesses(w *world.World, key string, ttl, d time.Duration, mode redlock.GuardMode) {
	var calls []<-chan error
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(max(20*time.Millisecond, d/20)) {
		l := w.OpenNow(redlock.WithRestartGuard(mode))
		calls = append(calls, world.Go(func() error {
			defer func() { _ = l.Close() }()
			_, err := l.TryAcquire(w.T.Context(), key, ttl)
			return err
		}))
	}
	for _, call := range calls {
		require.ErrorIs(w.T, <-call, redlock.ErrNotAcquired)
	}
}

func TestCommonRestartCostsNoLockAndGrantsNoneTwice(t *testing.T) {
	const ttl = 33 * time.Second // valid for 30 s without a renewal; the last rival's answer can come after 28.5 s
	for run := range 16 {
		nodes, down := 3+run%2*2, []time.Duration{0, 700, 3000, 10000}[run/2%4]*time.Millisecond
		opts := [][]redlock.AcquireOption{nil, {redlock.AutoRenew()}}[run/8%2]
		if !long.Enabled() && run%5 != 0 {
			continue
		}
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			world.Run(t, nodes, func(t *testing.T, w *world.World) {
				k, idle := w.Hold(w.Open(), "orders", ttl, opts...), w.Open()
				time.Sleep(w.Within(14 * time.Second))
				w.Each((*world.Node).Stop)
				time.Sleep(down)
				w.Each(func(f *world.Node) {
					time.Sleep(w.Within(50 * time.Millisecond))
					f.StartEmpty()
				})
				ctx, cancel := context.WithTimeout(t.Context(), ttl+3*time.Second)
				defer cancel()
				fresh := w.OpenNow(unlogged)
				byNew := world.Go(func() error { _, err := fresh.TryAcquire(ctx, "free", ttl); return err })
				byOld := world.Go(func() error { _, err := idle.Acquire(ctx, "vacant", ttl); return err })
				refusedToNewProcesses(w, "orders", ttl, 2200*time.Millisecond, redlock.GuardBrief) // the quickest rivals
				require.Equal(t, nodes, w.Count("orders", k.Token()))
				require.NoError(t, k.Renew(t.Context(), ttl))
				require.NoError(t, <-byNew)
				require.NoError(t, <-byOld)
			})
		})
	}
}

func TestRollingRestartCostsNoLockAndTellsWhenFreeKeysAreGranted(t *testing.T) {
	for _, opts := range [][]redlock.AcquireOption{nil, {redlock.AutoRenew()}} {
		for _, nodes := range []int{3, 5} {
			world.Run(t, nodes, func(t *testing.T, w *world.World) {
				k := w.Hold(w.Open(), "orders", time.Minute, opts...)
				w.Each(func(f *world.Node) {
					f.RestartEmpty()
					refusedToNewProcesses(w, "orders", time.Minute, 40*time.Millisecond, redlock.GuardStrict)
					time.Sleep(7 * time.Second)
				})
				require.NoError(t, k.Renew(t.Context(), time.Minute))
				l := w.Open(redlock.WithRestartGuard(redlock.GuardStrict)) // or its calls would wait
				_, err := l.TryAcquire(t.Context(), "free", time.Minute)
				var text string
				_, scanned := fmt.Sscanf(err.Error(), `redlock: acquire "free": no quorum for another %s`, &text)
				require.NoError(t, scanned, err)
				wait, err := time.ParseDuration(strings.TrimSuffix(text, ":"))
				require.NoError(t, err)
				time.Sleep(wait - 100*time.Millisecond)
				_, err = l.TryAcquire(t.Context(), "free", time.Minute)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				time.Sleep(200 * time.Millisecond)
				w.Hold(l, "free", time.Minute)
			})
		}
	}
}

// Some services bill by the request, and docs/nodes.md tells what an idle Locker sends.
func TestALockerRestsOnceItsLockIsRestoredAndReleased(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		w.Nodes[0].RestartEmpty()
		time.Sleep(time.Second)
		require.NoError(t, k.Release(t.Context()))
		w.Nodes[0].Record()
		time.Sleep(time.Minute)
		require.InDelta(t, 12, len(w.Nodes[0].Commands("INFO")), 3)
		stacks := make([]byte, 1<<20)
		require.NotContains(t, string(stacks[:runtime.Stack(stacks, true)]), "/lock/lease.", "a goroutine is left")
	})
}

func TestCallsRightAfterARestartSucceed(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Minute)
		for _, call := range []func() error{
			func() error { return k.Renew(t.Context(), time.Minute) },
			func() error { return k.Release(t.Context()) },
		} {
			time.Sleep(5 * time.Second)
			w.Each((*world.Node).RestartEmpty)
			require.NoError(t, call())
		}
		time.Sleep(time.Second)
		w.RequireNoKey("orders")
		require.Zero(t, l.Stats().RenewFailed)
	})
}

func TestKeyThatVanishesAfterItsRestoreIsLost(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(time.Second)
		w.Each((*world.Node).RestartEmpty)
		time.Sleep(time.Second)
		w.Each(func(f *world.Node) { f.Server().FlushAll() })
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrLost)
	})
}

// openBehind makes a locker whose dials fail while cut is set.
func openBehind(w *world.World, cut *atomic.Bool) *redlock.Locker {
	var clients []redis.UniversalClient
	for _, f := range w.Nodes {
		c := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if cut.Load() {
				return nil, syscall.ENETUNREACH
			}
			return f.Dial(ctx, network, addr)
		}})
		w.T.Cleanup(func() { _ = c.Close() })
		clients = append(clients, c)
	}
	return w.OpenClients(clients)
}

func TestLateRestoreLosesTheLockOnlyAfterACommonRestart(t *testing.T) {
	for restarted, want := range map[int]error{2: nil, 3: redlock.ErrLost} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			var cut atomic.Bool
			k := w.Hold(openBehind(w, &cut), "orders", time.Minute)
			time.Sleep(time.Second)
			cut.Store(true)
			for _, f := range w.Nodes[:restarted] {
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
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var cut atomic.Bool
		l := openBehind(w, &cut)
		time.Sleep(time.Second)
		cut.Store(true)
		w.Each(func(f *world.Node) { f.RestartEmpty(); time.Sleep(15 * time.Second) })
		cut.Store(false)
		time.Sleep(time.Second)
		w.Hold(l, "orders", 10*time.Second)
	})
}

func TestRestoreNeverOverwritesAndIsOwedUntilDone(t *testing.T) {
	for stays, want := range map[time.Duration]error{time.Second: nil, time.Minute: redlock.ErrLost} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			k := w.Hold(w.Open(), "orders", time.Minute)
			time.Sleep(time.Second)
			w.Each(func(f *world.Node) { f.RestartEmpty(); f.Store("orders", "from the disk", stays) })
			time.Sleep(900 * time.Millisecond)
			require.Equal(t, 3, w.Count("orders", "from the disk"))
			time.Sleep(1300 * time.Millisecond)
			require.ErrorIs(t, k.Err(), want)
			require.Equal(t, want == nil, w.Count("orders", k.Token()) == 3)
		})
	}
}

func TestRestoreThatArrivesAfterTheReleaseIsUndone(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k, f := w.Hold(w.Open(), "orders", time.Minute), w.Nodes[0]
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
		w.RequireNoKey("orders")
	})
}

// The restore is for the old until, so the vote must not give the lock a new one.
func TestVoteOfARenewalEndsWithItsConnection(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 10*time.Second)
		w.Nodes[2].Stop()
		time.Sleep(1100 * time.Millisecond)
		w.Nodes[1].Delay(40 * time.Millisecond)
		time.AfterFunc(5*time.Millisecond, w.Nodes[0].RestartEmpty)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		require.Greater(t, w.Nodes[0].TTL("orders"), k.Validity())
	})
}

func TestFormerHandleDoesNotWinItsKeyBackByRestarts(t *testing.T) {
	for _, apart := range []time.Duration{0, 7 * time.Second} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			former := w.Hold(w.Open(), "orders", time.Minute)
			var cut atomic.Bool
			heir, err := openBehind(w, &cut).Resume(t.Context(), "orders", former.Token(), time.Minute)
			require.NoError(t, err)
			time.Sleep(time.Second)
			cut.Store(true) // the former handle comes first
			time.AfterFunc(300*time.Millisecond, func() { cut.Store(false) })
			w.Each(func(f *world.Node) { f.RestartEmpty(); time.Sleep(apart) })
			time.Sleep(3 * time.Second)
			require.Equal(t, 3, w.Count("orders", heir.Token()))
			require.NoError(t, heir.Err())
			if apart > 0 {
				require.ErrorIs(t, former.Err(), redlock.ErrLost)
			}
		})
	}
}

func TestHolderNoticesARestartBehindAProxyThatKeepsItsConnection(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(time.Second)
		w.Each(func(f *world.Node) {
			f.Server().FlushAll()
			f.SetRunID("behind " + f.Addr)
			f.StartedAgo(0)
		})
		time.Sleep(600 * time.Millisecond)
		require.Equal(t, 3, w.Count("orders", k.Token()))
	})
}

func TestNodesReplacedOneByOneCostNoLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 20*time.Second, redlock.AutoRenew())
		for _, f := range w.Nodes[:2] {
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
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		former := w.Hold(w.Open(), "orders", time.Minute, redlock.MinHold(time.Minute))
		var cut atomic.Bool
		heir, err := openBehind(w, &cut).Resume(t.Context(), "orders", former.Token(), time.Minute)
		require.NoError(t, err)
		require.ErrorIs(t, former.Release(t.Context()), redlock.ErrLost)
		time.Sleep(time.Second)
		cut.Store(true)
		w.Each((*world.Node).RestartEmpty)
		time.Sleep(50 * time.Millisecond)
		cut.Store(false)
		time.Sleep(3 * time.Second)
		require.NoError(t, heir.Err())
	})
}

func TestKeyReleasedByAnotherHandleIsNotRestored(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		first := w.Hold(l, "orders", time.Minute)
		second, err := l.Resume(t.Context(), "orders", first.Token(), time.Minute, redlock.KeepToken())
		require.NoError(t, err)
		require.NoError(t, second.Release(t.Context()))
		time.Sleep(time.Second)
		w.Each((*world.Node).RestartEmpty)
		time.Sleep(3 * time.Second)
		w.RequireNoKey("orders")
	})
}

func TestLateRestoreIsALossWhileTheRestartMayHaveBeenCommon(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var cut atomic.Bool
		k := w.Hold(openBehind(w, &cut), "orders", time.Minute)
		time.Sleep(time.Second)
		cut.Store(true)
		w.Each((*world.Node).RestartEmpty)
		require.NoError(t, w.Hold(w.Open(guardBrief), "orders", time.Minute).Release(t.Context()))
		w.Nodes[2].Stop()
		cut.Store(false)
		time.Sleep(time.Second)
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrLost, "another client has held it")
	})
}

func TestFormerHandleWithAutoRenewEndsInARollingRestart(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		former := w.Hold(w.Open(), "orders", time.Minute, redlock.AutoRenew())
		heir, err := w.Open().Resume(t.Context(), "orders", former.Token(), time.Minute)
		require.NoError(t, err)
		require.NoError(t, heir.Release(t.Context()))
		w.Each(func(f *world.Node) { time.Sleep(7 * time.Second); f.RestartEmpty() })
		time.Sleep(3 * time.Minute)
		require.ErrorIs(t, former.Err(), redlock.ErrLost)
	})
}

// The obstacle goes between two tries of the restore, at about the time when the nodes begin to vote.
func TestALockThatCannotBeRestoredEndsBeforeTheNextGrant(t *testing.T) {
	for name, obstruct := range map[string]func(f *world.Node, d time.Duration){
		"a former holder's token": func(f *world.Node, d time.Duration) { f.Store("job", newToken("former"), d) },
		"a full node": func(f *world.Node, d time.Duration) {
			end := time.Now().Add(d)
			f.Fail(func(command string) string {
				if strings.HasPrefix(command, "SET job") && time.Now().Before(end) {
					return "OOM command not allowed"
				}
				return ""
			})
		},
	} {
		grants := 0
		for d := 900 * time.Millisecond; d < 2300*time.Millisecond; d += long.Size(5*37*time.Millisecond, 37*time.Millisecond) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				k, rival := w.Hold(w.Open(), "job", 20*time.Second, redlock.AutoRenew()), w.Open(guardBrief)
				time.Sleep(time.Second)
				w.Each(func(f *world.Node) { f.RestartEmpty(); obstruct(f, d) })
				time.Sleep(d)
				if _, err := rival.TryAcquire(t.Context(), "job", 20*time.Second); err == nil {
					grants++
					require.ErrorIs(t, k.Err(), redlock.ErrLost, "%s for %v", name, d)
				}
				if d < 1300*time.Millisecond {
					require.NoError(t, k.Err(), "%s for %v", name, d)
				}
			})
		}
		require.Positive(t, grants, name)
	}
}

func TestALockWhoseRestoreWasRefusedEndsWithoutAnotherAnswer(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var cut atomic.Bool
		k := w.Hold(openBehind(w, &cut), "job", time.Minute)
		time.Sleep(time.Second)
		w.Each(func(f *world.Node) { f.RestartEmpty(); f.Store("job", newToken("former"), time.Second) })
		rival := w.Open(guardBrief)
		time.Sleep(500 * time.Millisecond)
		cut.Store(true)
		w.Each((*world.Node).Cut)
		time.Sleep(time.Second)
		w.Hold(rival, "job", time.Minute)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

func TestRestoreIsNoRenewalAndCarriesFencesAndMinHold(t *testing.T) {
	for name, restart := range map[string]func(*world.Node){
		"closed": (*world.Node).RestartEmpty, "silent": (*world.Node).MoveSilently,
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open(redlock.WithFencing())
				k := w.HoldAll(l, []string{"a", "b"}, time.Minute)
				job := w.Hold(l, "job", time.Second, redlock.MinHold(20*time.Second))
				require.NoError(t, job.Release(t.Context()))
				require.NoError(t, w.Hold(l, "over", time.Minute).Release(t.Context()))
				until := k.Until()
				time.Sleep(10 * time.Second)
				w.Each(restart)
				time.Sleep(time.Second)
				require.Equal(t, until, k.Until())
				require.Equal(t, 1, l.Stats().Holding)
				require.Equal(t, 3, w.Count("job", released(job)))
				w.RequireNoKey("over")
				w.Each(func(f *world.Node) {
					require.Equal(t, k.Fence(), f.Fence("b"))
					require.Equal(t, job.Fence(), f.Fence("job"))
					require.InDelta(t, k.Validity()*100/91, f.TTL("b"), float64(110*time.Millisecond)) // 9 % of the second since the restart
				})
				time.Sleep(10 * time.Second)
				w.RequireNoKey("job")
				require.Len(t, seam.LayersOf(l).Leases.All(), 1)
			})
		})
	}
}

// Connections die without a word, and what is begun during the outage hangs for ever.
func TestAHolderMeetsANodeSoonAfterAPowerCut(t *testing.T) {
	const ms = time.Millisecond
	for _, hangs := range []string{"dial", "greeting"} {
		for _, timeout := range []time.Duration{200 * ms, 5000 * ms} {
			for _, outage := range []time.Duration{0, 900 * ms, 1600 * ms, 3100 * ms, 30_000 * ms} {
				onBothClients(t, fmt.Sprint(hangs, " ", timeout, outage), func(t *testing.T, w *world.World, hides bool) {
					var off atomic.Bool
					var open atomic.Int32
					l := openGiven(w, hides, func(o *redis.Options) {
						o.DialerRetries, o.PipelinePoolSize = 1, -1 // a small pool would soon refuse to dial
						slowDials(o, &open, func() time.Duration {
							if off.Load() && hangs == "dial" {
								return time.Hour
							}
							return 0
						})
						wrapConns(o, func(c net.Conn) net.Conn {
							if off.Load() {
								w.Nodes[0].Deafen()
							}
							return c
						})
					}, redlock.WithNodeTimeout(timeout))
					w.Hold(l, "orders", time.Hour)
					off.Store(true)
					w.Nodes[0].Deafen()
					w.Nodes[0].SetRunID("after the power cut")
					time.Sleep(outage)
					require.Less(t, open.Load(), int32(60))
					off.Store(false)
					time.Sleep(max(0, 500*ms-outage) + 270*ms) // a probe period, a greeting, and a last look at the old connection
					require.Equal(t, 1, l.Stats().Nodes[0].Restarts)
					if !hides {
						require.Zero(t, open.Load(), "the other dials are cancelled")
					}
				})
			}
		}
	}
}

func TestBusyHolderRestoresBehindAProxyThatKeepsItsConnections(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Minute)
		time.Sleep(5 * time.Second)
		w.Each(func(f *world.Node) { f.Server().FlushAll(); f.SetRunID("behind " + f.Addr); f.StartedAgo(0) })
		for range 7 {
			_, _ = l.Inspect(t.Context(), "stock")
			time.Sleep(100 * time.Millisecond)
		}
		require.NoError(t, k.Err())
		require.Equal(t, 3, w.Count("orders", k.Token()))
	})
}

func TestPowerCutThatSwallowsDialsGrantsNoLockTwice(t *testing.T) {
	for _, timeout := range []time.Duration{200 * time.Millisecond, time.Second, 5 * time.Second} {
		for outage := 5 * time.Second; outage < 12*time.Second; outage += 1300 * time.Millisecond {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				var dialTime atomic.Int64
				k := w.Hold(openGiven(w, false, func(o *redis.Options) {
					slowDials(o, new(atomic.Int32), func() time.Duration { return time.Duration(dialTime.Load()) })
				}, redlock.WithNodeTimeout(timeout)), "orders", time.Minute)
				dialTime.Store(int64(time.Hour))
				w.Nodes[0].Deafen()
				time.Sleep(outage)
				w.Nodes[0].MoveSilently()
				dialTime.Store(0)
				_, err := w.Open(guardBrief).TryAcquire(t.Context(), "orders", time.Minute)
				require.ErrorIs(t, err, redlock.ErrHeld, "timeout %v, outage %v", timeout, outage)
				require.NoError(t, k.Err())
			})
		}
	}
}

func TestRestoredKeyOutlastsItsLockByTheDriftAllowance(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Minute)
		time.Sleep(time.Second)
		w.Each((*world.Node).RestartEmpty)
		time.Sleep(time.Second)
		state := inspected(w, l, "orders")
		require.Greater(t, state.TTL, k.Validity()*109/100)
	})
}

func TestLateRestoreWithAFenceIsALoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(redlock.WithFencing()), "orders", time.Minute)
		time.Sleep(time.Second)
		w.Each(func(f *world.Node) { f.RestartEmpty(); f.Refuse(io.EOF) })
		time.Sleep(5 * time.Second)
		w.Each(func(f *world.Node) { f.Refuse(nil) })
		time.Sleep(time.Second)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

func TestFormerHandleLearnsOfItsHeirAfterOneRestart(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		former := w.Hold(w.Open(), "orders", time.Minute)
		_, err := w.Open().Resume(t.Context(), "orders", former.Token(), time.Minute)
		require.NoError(t, err)
		time.Sleep(time.Second)
		w.Nodes[0].RestartEmpty()
		time.Sleep(3 * time.Second)
		require.ErrorIs(t, former.Err(), redlock.ErrLost)
	})
}
