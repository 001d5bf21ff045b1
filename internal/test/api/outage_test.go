package api

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestTheSlowestNodeDoesNotSetTheLatencyOfRenewAndRelease(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		w.Nodes[0].Delay(150 * time.Millisecond)
		w.Nodes[3].Delay(150 * time.Millisecond)
		begin := time.Now()
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.NoError(t, k.Release(t.Context()))
		require.Less(t, time.Since(begin), 2*time.Millisecond)
	})
}

func TestAMinorityThatIsDownNeverMatters(t *testing.T) {
	for name, fault := range map[string]func(*world.Node){
		"refused": (*world.Node).Stop,
		"hung":    (*world.Node).Hang,
		"black hole": func(f *world.Node) {
			f.Refuse(context.DeadlineExceeded) // what a dial timeout says
		},
		"wrong password": func(f *world.Node) { f.Server().RequireAuth("other") },
	} {
		for _, before := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, before Open %v", name, before), func(t *testing.T) {
				world.Run(t, 5, func(t *testing.T, w *world.World) {
					if before {
						fault(w.Nodes[1])
						fault(w.Nodes[4])
					}
					l := w.Open()
					if !before {
						fault(w.Nodes[1])
						fault(w.Nodes[4])
					}
					begin := time.Now()
					for i := range 20 {
						k := w.Hold(l, fmt.Sprint("orders", i), 10*time.Second)
						require.GreaterOrEqual(t, k.Nodes(), 3)
						require.NoError(t, k.Renew(t.Context(), 10*time.Second))
						require.NoError(t, k.Release(t.Context()))
					}
					require.Less(t, time.Since(begin), 30*time.Millisecond)
				})
			})
		}
	}
}

func TestAMinorityInAnyTroubleNeverMattersInAnyCall(t *testing.T) {
	replying := func(reply string) func(f *world.Node) {
		return func(f *world.Node) { f.SetRunID(""); f.Fail(func(string) string { return reply }) }
	}
	for name, fault := range map[string]func(f *world.Node){
		"name does not resolve": func(f *world.Node) {
			f.Refuse(&net.DNSError{Err: "no such host", Name: "redis-2", IsNotFound: true})
		},
		"hung after accept":    (*world.Node).Hang,
		"replies lost":         (*world.Node).Mute,
		"slower than anything": func(f *world.Node) { f.Delay(time.Hour) },
		"cuts every connection": func(f *world.Node) {
			f.Fail(func(string) string { f.Cut(); return "" })
		},
		"loading":       replying("LOADING Redis is loading the dataset in memory"),
		"busy":          replying("BUSY Redis is busy running a script"),
		"cannot write":  replying("MISCONF Redis is configured to save RDB snapshots"),
		"no rights":     replying("NOPERM this user has no permissions"),
		"knows nothing": replying("ERR unknown command"),
	} {
		for kind, open := range map[string]func(w *world.World) *redlock.Locker{
			"Open": func(w *world.World) *redlock.Locker { return w.OpenNow() },
			"New":  func(w *world.World) *redlock.Locker { return w.OpenDefault() },
		} {
			t.Run(name+", "+kind, func(t *testing.T) {
				world.Run(t, 5, func(t *testing.T, w *world.World) {
					fault(w.Nodes[0])
					fault(w.Nodes[3])
					begin := time.Now()
					l := open(w)
					for i := range 3 {
						key := fmt.Sprint("orders", i)
						k := w.Hold(l, key, 10*time.Second)
						require.NoError(t, k.Renew(t.Context(), 10*time.Second))
						require.NoError(t, k.Release(t.Context()))
						k, err := l.Acquire(t.Context(), key, 10*time.Second)
						require.NoError(t, err)
						require.NoError(t, k.Release(t.Context()))
						require.NoError(t, l.Do(t.Context(), key, 10*time.Second,
							func(context.Context, *redlock.Lock) error { return nil }))
					}
					require.Less(t, time.Since(begin), 40*time.Millisecond)
					begin = time.Now()
					_ = l.Close() // it names the nodes that are stuck
					require.LessOrEqual(t, time.Since(begin), 4*world.DefaultNodeTimeout)
					w.Each((*world.Node).Resume)
					time.Sleep(time.Minute) // a client must not be closed in mid-handshake: mutexes stop virtual time
				})
			})
		}
	}
}

func TestADegradedQuorumIsSeenAtTheFirstFailure(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var r recorder
		var l *redlock.Locker
		l = w.Open(redlock.WithTrace(r.trace(&l)))
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		time.Sleep(time.Second)
		require.Equal(t, 3, k.Nodes())
		w.Nodes[1].Stop()
		time.Sleep(5 * time.Second) // one renewal
		require.NoError(t, k.Err(), "nothing has happened to the lock yet")
		require.Equal(t, 2, k.Nodes())
		require.True(t, r.has("down 10.0.0.2:6379"))
		s := l.Stats().Nodes[1]
		require.False(t, s.Up)
		require.ErrorContains(t, s.Err, "connection refused")

		other := w.Open() // and waiting for a contended lock is visible too
		waiting := world.Go(func() error { _, err := other.Acquire(t.Context(), "orders", time.Second); return err })
		time.Sleep(time.Millisecond)
		require.Equal(t, 1, other.Stats().Waiting)
		require.ErrorIs(t, <-waiting, redlock.ErrHeld)
		require.Zero(t, other.Stats().Waiting)
		require.NotZero(t, other.Stats().Held)
	})
}

func TestTheSlowestNodesSetNoLatencyOfAnyCall(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		for i, f := range w.Nodes {
			f.Delay(time.Duration(10*(i+1)) * time.Millisecond) // 10, 20 … 50 ms
		}
		take := func(name string, call func() error) {
			time.Sleep(time.Second)
			begin := time.Now()
			require.NoError(t, call(), name)
			require.InDelta(t, 30*time.Millisecond, time.Since(begin), float64(time.Millisecond), name)
		}
		take("TryAcquire", func() error { _, err := l.TryAcquire(t.Context(), "a", 10*time.Second); return err })
		take("Acquire", func() error { _, err := l.Acquire(t.Context(), "b", 10*time.Second); return err })
		k := w.Hold(l, "c", 10*time.Second)
		take("Renew", func() error { return k.Renew(t.Context(), 10*time.Second) })
		take("Release", func() error { return k.Release(t.Context()) })
	})
}

func TestCallsToANodeThatHangsPileNothingUp(t *testing.T) {
	for name, open := range openAndNew {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := open(w)
				require.NoError(t, w.Hold(l, "first", time.Minute).Release(t.Context()))
				w.Nodes[2].Hang()
				synctest.Wait()
				before := goroutinesInBubble()
				for i := range 200 {
					require.NoError(t, w.Hold(l, fmt.Sprint("k", i%7), time.Minute).Release(t.Context()))
					time.Sleep(15 * time.Millisecond)
				}
				synctest.Wait()
				s := l.Stats().Nodes[2]
				more := goroutinesInBubble() - before
				t.Logf("%d goroutines more, %d calls queued, %d releases owed, %d dials", more, s.Queued, s.Debts, w.Nodes[2].Dials())
				// Each connection to a fake node takes a few goroutines of its own.
				require.Less(t, more, 10*w.Nodes[2].Dials())
				require.Less(t, w.Nodes[2].Dials(), 20, "in three seconds")
				require.False(t, s.Up, "or calls pile up on its connection, which Queued does not count")
				require.Less(t, s.Queued, 50)
				require.Less(t, s.Debts, 50)
			})
		})
	}
}

// A node that answers, but later than the node timeout, stalls with each batch.
func TestDialsOfANodeSlowerThanTheNodeTimeoutAreBounded(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithNodeTimeout(20 * time.Millisecond))
		w.Nodes[1].Delay(30 * time.Millisecond)
		dials := w.Nodes[1].Dials()
		for i := range 400 {
			require.NoError(t, w.Hold(l, fmt.Sprint("k", i%7), 10*time.Second).Release(t.Context()))
			time.Sleep(25 * time.Millisecond)
		}
		dials = w.Nodes[1].Dials() - dials
		t.Logf("%.1f dials a second", float64(dials)/10)
		require.Less(t, dials, 50, "about one in 250 ms, for ten seconds")
	})
}

func TestDialsOfAFlappingNodeAreBounded(t *testing.T) {
	for name, open := range openAndNew {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := open(w)
				f := w.Nodes[1]
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				var wg sync.WaitGroup
				wg.Go(func() {
					for ctx.Err() == nil { // down and up again every fraction of a second
						time.Sleep(10*time.Millisecond + w.Within(200*time.Millisecond))
						f.Refuse(fakenode.ErrRefused)
						time.Sleep(10*time.Millisecond + w.Within(200*time.Millisecond))
						f.Refuse(nil)
					}
				})
				dials := f.Dials()
				for i := 0; ctx.Err() == nil; i++ {
					require.NoError(t, w.Hold(l, fmt.Sprint("k", i%7), 10*time.Second).Release(t.Context()))
					time.Sleep(25 * time.Millisecond)
				}
				wg.Wait()
				dials = f.Dials() - dials
				t.Logf("%.1f dials a second", float64(dials)/10)
				require.Less(t, dials, 150, "in ten seconds")
				time.Sleep(4 * time.Second)
				require.True(t, l.Stats().Nodes[1].Up, "and used again once it is steady")
			})
		})
	}
}

// Some in-memory stand-ins keep every key for ever. A minority of them costs its own votes.
func TestAKeyThatNeverExpiresOnAMinorityBlocksNobody(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Second)
		time.Sleep(time.Millisecond)
		for _, f := range w.Nodes {
			require.NoError(t, f.Server().Set("orders", k.Token())) // without a ttl
		}
		require.NoError(t, k.Renew(t.Context(), time.Second), "no ttl is no sign of a clock that runs ahead")
		for _, f := range w.Nodes[:2] {
			require.NoError(t, f.Server().Set("orders", k.Token()))
		}
		<-k.Done()
		time.Sleep(time.Minute) // its holder has crashed
		for range 3 {
			next := w.Hold(l, "orders", time.Second)
			require.NoError(t, next.Renew(t.Context(), time.Second))
			require.NoError(t, next.Release(t.Context()))
		}
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		time.Sleep(time.Millisecond)
		w.RequireNoKey("orders") // a late release frees even those
	})
}

// A node that cannot keep up answers all the time, so it never counts as down. Its backlog is on the
// connection, or in the queue if the client carries one pipeline at a time.
func TestASlowNodeCostsABoundedQueue(t *testing.T) {
	long.Test(t)
	const callers, roundTrip, timeout, lasts = 24, 5 * time.Millisecond, 200 * time.Millisecond, 2 * time.Second
	t.Run("on the connection", func(t *testing.T) {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l, slow := w.Open(redlock.WithNodeTimeout(timeout)), w.Nodes[0]
			w.Each(func(f *world.Node) { f.Delay(roundTrip) })
			slow.Up.Limit(100_000) // about a quarter of what the callers send
			_, failed := cycleKeys(w, l, callers, lasts)
			require.Zero(t, failed)
			slow.Record()
			time.Sleep(10 * lasts)
			backlog := len(slow.Commands("SET own"))
			require.Positive(t, backlog, "the node has kept up")
			require.LessOrEqual(t, backlog, callers*int(timeout/(2*roundTrip)), "the acquires of one node timeout")
		})
	})
	t.Run("of wake-ups", func(t *testing.T) {
		for phase := range 6 { // the backlog grows and drains about every six node timeouts
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open(redlock.WithNodeTimeout(timeout))
				w.Each(func(f *world.Node) { f.Delay(roundTrip) })
				slow := w.GateOf(l, "orders")
				slow.Up.Limit(5000) // less than half of what one wake-up for each release would take
				for end := time.Now().Add(5*lasts + time.Duration(phase)*timeout); time.Now().Before(end); {
					require.NoError(t, w.Hold(l, "orders", time.Minute).Release(t.Context()))
				}
				slow.Record()
				time.Sleep(time.Minute)
				sent := len(slow.Commands("SET orders")) + len(slow.Commands("EVALSHA")) // the record also has what scripts call
				require.LessOrEqual(t, sent, int(timeout/roundTrip)+2, "the commands of one node timeout")
			})
		}
	})
	t.Run("in the queue", func(t *testing.T) {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l, slow := w.OpenHidden(), 0
			if w.GateOf(l, "orders") == w.Nodes[slow] { // a gate gets every release
				slow++
			}
			w.Nodes[slow].Delay(150 * time.Millisecond)
			w.Hold(l, "sent", time.Minute)
			w.Hold(l, "queued", time.Minute) // withdrawn calls at the head of the queue would leave anyway
			longest := 0
			for range 300 {
				require.NoError(t, w.Hold(l, "orders", time.Minute).Release(t.Context()))
				longest = max(longest, l.Stats().Nodes[slow].Queued)
			}
			require.Greater(t, longest, 1, "the node has kept up")
			require.LessOrEqual(t, longest, 64, "the length at which withdrawn calls are purged")
		})
	})
}

func TestADeadNodeIsProbedAFewTimesASecondAndCostsNothing(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[1].Stop()
		w.Nodes[2].Hang()
		dials := w.Nodes[1].Dials()
		for i := range 300 {
			begin := time.Now()
			k, err := l.TryAcquire(t.Context(), fmt.Sprint("k", i), 10*time.Second)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.Nil(t, k)
			if i > 5 {
				require.Less(t, time.Since(begin), time.Millisecond)
				require.ErrorContains(t, err, "connection refused")
			}
			time.Sleep(100 * time.Millisecond)
		}
		require.Less(t, w.Nodes[1].Dials()-dials, 60, "in half a minute")
		require.Less(t, l.Stats().Nodes[1].Debts, 10, "nothing was sent, so nothing is owed")

		w.Nodes[1].StartEmpty()
		w.Nodes[2].Resume()
		time.Sleep(3 * time.Second)
		k := w.Hold(l, "after", time.Second)
		time.Sleep(time.Millisecond)
		require.Equal(t, 3, k.Nodes())
	})
}

func TestANodeThatCutsEveryConnectionIsNotDialledInALoop(t *testing.T) {
	long.Test(t)
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[1].Fail(func(command string) string {
			if strings.HasPrefix(command, "SET ") {
				w.Nodes[1].Cut()
			}
			return ""
		})
		for i := range 2000 {
			require.NoError(t, w.Hold(l, fmt.Sprint("k", i), 10*time.Second).Release(t.Context()))
			time.Sleep(5 * time.Millisecond)
		}
		require.Less(t, w.Nodes[1].Dials(), 60, "in ten seconds")
	})
}
