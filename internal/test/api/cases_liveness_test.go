package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/world"
)

// What keeps people waiting for such locks.

// Contenders that each win a few nodes could split the votes forever.
func TestFiftyContendersMakeProgress(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var lockers []*redlock.Locker
		for i := range 50 {
			lockers = append(lockers, w.Open(redlock.WithOwner(fmt.Sprint("host:", i))))
		}
		var holders, attempts atomic.Int32
		begin := time.Now()
		var wg sync.WaitGroup
		for _, l := range lockers {
			wg.Go(func() {
				k, err := l.Acquire(t.Context(), "orders", 10*time.Second, redlock.Wait(time.Minute))
				require.NoError(t, err)
				require.EqualValues(t, 1, holders.Add(1), "two holders")
				time.Sleep(time.Millisecond)
				holders.Add(-1)
				require.NoError(t, k.Release(t.Context()))
				s := l.Stats()
				attempts.Add(int32(s.Acquired + s.Held + s.NoQuorum))
			})
		}
		wg.Wait()
		took := time.Since(begin)
		t.Logf("50 grants in %v: %.0f a second, %.1f attempts for each", took, 50/took.Seconds(), float64(attempts.Load())/50)
		require.Less(t, took, 15*time.Second)
		require.Less(t, attempts.Load(), int32(2500))
		time.Sleep(time.Second)
		w.RequireNoKey("orders")
	})
}

// The SETs wait in the sockets; their undo is refused by the overdue workers, and owed before it is
// known that the SETs were cut off.
func TestNodesThatHungForLongerThanTheTTLWakeUpWithNoKeyOfALostAttempt(t *testing.T) {
	for name, open := range map[string]func(w *world.World) *redlock.Locker{
		"Open": func(w *world.World) *redlock.Locker { return w.Open() },
		"New":  func(w *world.World) *redlock.Locker { return w.OpenDefault() },
	} {
		for hung := 1; hung <= 3; hung++ {
			t.Run(fmt.Sprint(name, ", hung ", hung), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					l := open(w)
					for _, f := range w.Nodes[:hung] {
						f.Hang()
					}
					k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
					if hung == 1 {
						require.NoError(t, err)
						require.NoError(t, k.Release(t.Context()))
					} else {
						require.ErrorIs(t, err, redlock.ErrNoQuorum)
					}
					time.Sleep(time.Minute)
					w.Each((*world.Node).Resume)
					time.Sleep(4 * time.Second)
					w.RequireNoKey("orders")
				})
			})
		}
	}
}

func TestCancelEndsEveryCallAtOnce(t *testing.T) {
	for name, open := range map[string]func(w *world.World) *redlock.Locker{
		"Open": func(w *world.World) *redlock.Locker { return w.Open() },
		"New":  func(w *world.World) *redlock.Locker { return w.OpenDefault() }, // whose clients sit out 5 s
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := open(w)
				k := w.Hold(l, "orders", time.Minute)
				time.Sleep(time.Millisecond)
				w.Each((*world.Node).Hang)
				ctx, cancel := context.WithCancel(t.Context())
				calls := map[string]chan error{
					"Renew":         world.Go(func() error { return k.Renew(ctx, time.Minute) }),
					"another Renew": world.Go(func() error { return k.Renew(ctx, time.Minute) }),
					"TryAcquire":    world.Go(func() error { _, err := l.TryAcquire(ctx, "a", time.Minute); return err }),
					"Acquire": world.Go(func() error {
						_, err := l.Acquire(ctx, "b", time.Minute, redlock.Wait(0))
						return err
					}),
					"Do": world.Go(func() error {
						return l.Do(ctx, "c", time.Minute, func(context.Context, *redlock.Lock) error { panic("ran") })
					}),
				}
				time.Sleep(50 * time.Millisecond)
				cancel()
				begin := time.Now()
				for call, done := range calls {
					require.ErrorIs(t, <-done, context.Canceled, call)
					require.Zero(t, time.Since(begin), call)
				}
				require.NoError(t, k.Err())
			})
		})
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
					require.LessOrEqual(t, time.Since(begin), 800*time.Millisecond)
					w.Each((*world.Node).Resume)
					time.Sleep(time.Minute) // a client must not be closed in mid-handshake: mutexes stop virtual time
				})
			})
		}
	}
}

func TestReleaseOfALostLockIsOneBoundedRound(t *testing.T) {
	for name, fault := range map[string]func(f *world.Node){
		"well": func(*world.Node) {}, "hung": (*world.Node).Hang, "down": (*world.Node).Stop, "mute": (*world.Node).Mute,
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				k := w.Hold(w.Open(), "orders", time.Second)
				time.Sleep(time.Minute)
				w.Each(fault)
				begin := time.Now()
				require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
				require.LessOrEqual(t, time.Since(begin), 200*time.Millisecond)
				time.Sleep(time.Second)
				require.LessOrEqual(t, len(w.Nodes[0].Commands("EVALSHA")), 1)
			})
		})
	}
}

// Several keys in one lock do not exist in this version: whoever takes one after the other, in
// opposite orders, is told so by the wait limit.
func TestTwoLocksTakenInOppositeOrdersEndByTheWaitLimit(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		both := func(first, second string) func() error {
			l := w.Open()
			return func() error {
				k := w.Hold(l, first, time.Minute)
				defer func() { require.NoError(t, k.Release(t.Context())) }()
				time.Sleep(10 * time.Millisecond)
				_, err := l.Acquire(t.Context(), second, time.Minute)
				return err
			}
		}
		ab, ba := both("a", "b"), both("b", "a")
		begin := time.Now()
		one, other := world.Go(ab), world.Go(ba)
		err1, err2 := <-one, <-other
		require.ErrorIs(t, errors.Join(err1, err2), redlock.ErrHeld)
		require.Less(t, time.Since(begin), 1700*time.Millisecond)
	})
}

func TestScriptsThatVanishUnderLoadFailNoCall(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for range 3 {
			var wg sync.WaitGroup
			for i := range 20 {
				wg.Go(func() {
					k := w.Hold(l, fmt.Sprint("k", i), 10*time.Second)
					require.NoError(t, k.Renew(t.Context(), 10*time.Second))
					require.NoError(t, k.Release(t.Context()))
				})
			}
			time.Sleep(300 * time.Microsecond) // in the middle of it
			w.Each((*world.Node).FlushScripts)
			wg.Wait()
		}
		for i := range 20 {
			w.RequireNoKey(fmt.Sprint("k", i))
		}
	})
}

func TestTheNodesKeepAKeyForItsTTLAndLongerThanTheHolderBelieves(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		world.SkipOn32Bits(t) // a year in milliseconds
		l := w.Open()
		check := func(k *redlock.Lock, asked time.Duration) {
			time.Sleep(time.Millisecond)
			for _, f := range w.Nodes {
				left := f.TTL("orders")
				require.LessOrEqual(t, left, asked.Truncate(time.Millisecond)-time.Millisecond)
				require.Greater(t, left, asked-3*time.Millisecond)
				require.Greater(t, left, k.Validity())
			}
		}
		for _, ttl := range []time.Duration{
			10 * time.Millisecond, 10*time.Millisecond + 999_999, 33_333_333, 1234*time.Millisecond + 567_890,
			1500 * time.Millisecond, 90 * time.Minute, 365 * 24 * time.Hour,
		} {
			k := w.Hold(l, "orders", ttl)
			check(k, ttl)
			require.NoError(t, k.Renew(t.Context(), ttl+777_777))
			check(k, ttl+777_777)
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(time.Millisecond)
		}
	})
}

func TestAHundredWaitersNeitherSpinNorHang(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "orders", time.Minute)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for range 100 {
			wg.Go(func() {
				_, err := l.Acquire(ctx, "orders", time.Minute, redlock.Wait(0))
				require.ErrorIs(t, err, context.Canceled)
				require.ErrorIs(t, err, redlock.ErrHeld)
			})
		}
		time.Sleep(10 * time.Second)
		require.Equal(t, 100, l.Stats().Waiting)
		attempts := l.Stats().Attempts
		t.Logf("%d attempts in 10 s", attempts)
		require.Less(t, attempts, uint64(25), "one of them asks, the others queue behind it")
		require.Greater(t, attempts, uint64(8), "a wake-up may get lost")
		cancel()
		begin := time.Now()
		wg.Wait()
		require.Zero(t, time.Since(begin))
	})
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

// What makes calls slow, or servers busy with new connections.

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
	for name, open := range map[string]func(w *world.World) *redlock.Locker{
		"Open": func(w *world.World) *redlock.Locker { return w.Open() },
		"New":  func(w *world.World) *redlock.Locker { return w.OpenDefault() },
	} {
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

// A node that answers, but later than the node timeout, costs a connection with each batch.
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
		require.Less(t, dials, 60, "every 250 ms or sooner, in ten seconds")
	})
}

func TestDialsOfAFlappingNodeAreBounded(t *testing.T) {
	for name, open := range map[string]func(w *world.World) *redlock.Locker{
		"Open": func(w *world.World) *redlock.Locker { return w.Open() },
		"New":  func(w *world.World) *redlock.Locker { return w.OpenDefault() },
	} {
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

// Servers that are older than, or only look like, the ones that the client library expects.

func refusing(reply string, commands ...string) func(command string) string {
	return func(command string) string {
		for _, c := range commands {
			if name, _, _ := strings.Cut(command, " "); strings.EqualFold(name, c) {
				return reply
			}
		}
		return ""
	}
}

func TestAnOldServerWithoutHELLOAndCLIENTSETINFOWorks(t *testing.T) {
	for name, open := range map[string]func(w *world.World) *redlock.Locker{
		"Open": func(w *world.World) *redlock.Locker { return w.Open() },
		"New":  func(w *world.World) *redlock.Locker { return w.OpenDefault() }, // whose clients do ask for them
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				w.Each(func(f *world.Node) { f.Fail(refusing("ERR unknown command", "HELLO", "CLIENT")) })
				l := open(w)
				for range 3 {
					k := w.Hold(l, "orders", 10*time.Second)
					time.Sleep(time.Millisecond)
					require.Equal(t, 3, k.Nodes())
					require.NoError(t, k.Renew(t.Context(), 10*time.Second))
					require.NoError(t, k.Release(t.Context()))
					time.Sleep(time.Millisecond)
					w.RequireNoKey("orders")
					w.Each((*world.Node).Cut) // and greet anew
					notice(w, l)
					notice(w, l) // a lost attempt leaves the last node unasked
				}
				for _, f := range w.Nodes {
					require.NotEmpty(t, f.Commands("HELLO"), "the client library does ask")
					if name == "Open" {
						require.Empty(t, f.Commands("CLIENT"))
					}
				}
			})
		})
	}
}

func TestANodeWithoutINFOIsUnknownNotWithheld(t *testing.T) {
	for _, reply := range []string{
		"ERR unknown command 'INFO'",
		"NOPERM this user has no permissions to run the 'info' command",
		"ERR syntax error",
	} {
		for name, open := range map[string]func(w *world.World) *redlock.Locker{
			"Open": func(w *world.World) *redlock.Locker { return w.Open() },
			"New":  func(w *world.World) *redlock.Locker { return w.OpenDefault() },
		} {
			t.Run(name+", "+reply, func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					mute := func(f *world.Node) {
						f.SetRunID("")
						f.Fail(refusing(reply, "INFO"))
					}
					w.Each(mute)
					l := open(w)
					k := w.Hold(l, "orders", 10*time.Second)
					time.Sleep(time.Millisecond)
					require.Equal(t, 3, k.Nodes())
					require.NoError(t, k.Renew(t.Context(), 10*time.Second))
					require.NoError(t, k.Release(t.Context()))
					w.Each(func(f *world.Node) { f.Stop(); f.StartEmpty(); mute(f) })
					notice(w, l)
					w.Hold(l, "orders", 10*time.Second)
					time.Sleep(3 * time.Second)
					for _, n := range l.Stats().Nodes {
						require.True(t, n.Up)
						require.Zero(t, n.Restarts, "not known, and not claimed")
					}
				})
			})
		}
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
