package api

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestAcquireStoresTheTokenOnAllNodesAndReleaseDeletesIt(t *testing.T) {
	for _, n := range []int{1, 2, 3, 4, 5, 7} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			world.Run(t, n, func(t *testing.T, w *world.World) {
				l := w.Open()
				k := w.Hold(l, "orders", 10*time.Second)
				time.Sleep(time.Millisecond)
				require.Equal(t, n, w.Count("orders", k.Token()))
				require.Equal(t, n, k.Nodes())
				require.NoError(t, k.Err())
				require.NoError(t, k.Release(t.Context()))
				time.Sleep(time.Millisecond)
				w.RequireNoKey("orders")
				require.ErrorIs(t, k.Err(), redlock.ErrReleased)
				require.Zero(t, k.Validity())
				require.Zero(t, k.Nodes())
			})
		})
	}
}

func TestValidityCountsFromBeforeTheFirstSend(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for _, f := range w.Nodes {
			f.Delay(100 * time.Millisecond)
		}
		begin := time.Now()
		k := w.Hold(l, "orders", 10*time.Second)
		require.Greater(t, time.Since(begin), 100*time.Millisecond)
		want := begin.Add(10*time.Second - 900*time.Millisecond - 2*time.Millisecond)
		require.Equal(t, want, k.Until())
		require.Equal(t, time.Until(want), k.Validity())
	})
}

func TestAcquireEndsAtTheQuorumsLastGrantAndLateGrantsCount(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].Delay(150 * time.Millisecond)
		w.Nodes[3].Delay(150 * time.Millisecond)
		begin := time.Now()
		k := w.Hold(l, "orders", 10*time.Second)
		require.Less(t, time.Since(begin), time.Millisecond)
		require.Equal(t, 3, k.Nodes())
		time.Sleep(160 * time.Millisecond)
		require.Equal(t, 5, k.Nodes())
	})
}

func TestLateGrantOnALostAttemptIsUndone(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for _, f := range w.Nodes[:2] {
			require.NoError(t, f.Server().Set("orders", "someone"))
		}
		w.Nodes[2].Delay(100 * time.Millisecond)
		begin := time.Now()
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Less(t, time.Since(begin), time.Millisecond)
		time.Sleep(60 * time.Millisecond)
		require.NotEmpty(t, w.Nodes[2].Commands("SET orders"), "the late SET should have arrived")
		time.Sleep(300 * time.Millisecond)
		require.Empty(t, w.Nodes[2].Value("orders"))
	})
}

func TestAcquireEndsAtTheNodeTimeoutAndUndoesWhatItGot(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		for _, f := range w.Nodes[2:] {
			f.Hang()
		}
		begin := time.Now()
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.Equal(t, world.DefaultNodeTimeout, time.Since(begin))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorIs(t, err, redlock.ErrNotAcquired)
		require.NotErrorIs(t, err, redlock.ErrHeld)
		require.NotErrorIs(t, err, context.DeadlineExceeded, "a node's timeout is not the caller's")
		var q *redlock.QuorumError
		require.ErrorAs(t, err, &q)
		require.Equal(t, []int{3, 2, 0, 3}, []int{q.Quorum, q.Granted, q.Refused, q.Failed})
		require.Equal(t, w.Nodes[4].Addr, q.Nodes[4].Node)
		require.Regexp(t, noAnswer+"|timeout", q.Nodes[4].Err.Error())
		time.Sleep(time.Millisecond)
		require.Empty(t, w.Nodes[0].Value("orders"))
		require.Empty(t, w.Nodes[1].Value("orders"))
	})
}

func TestNodeTimeoutIsAtMostAQuarterOfTheTTL(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Each((*world.Node).Hang)
		begin := time.Now()
		_, err := l.TryAcquire(t.Context(), "orders", 100*time.Millisecond)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Equal(t, 25*time.Millisecond, time.Since(begin))
	})
}

func TestAQuorumThatAnswersAfterTheValidityIsRefusedAndUndone(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithDrift(0.9, 2*time.Millisecond)) // 8 ms of 100 ms are left
		for _, f := range w.Nodes {
			f.Delay(20 * time.Millisecond)
		}
		_, err := l.TryAcquire(t.Context(), "orders", 100*time.Millisecond)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "answered after 20")
		require.ErrorContains(t, err, "of a 100ms ttl")
		time.Sleep(30 * time.Millisecond)
		w.RequireNoKey("orders")
	})
}

func TestCancelInMidAcquireLeavesNoKey(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		for i, f := range w.Nodes {
			f.Delay(time.Duration(20+10*i) * time.Millisecond)
		}
		for cancelAfter := time.Duration(0); cancelAfter < 45*time.Millisecond; cancelAfter += 3 * time.Millisecond {
			ctx, cancel := context.WithTimeout(t.Context(), cancelAfter)
			begin := time.Now()
			k, err := l.TryAcquire(ctx, "orders", 10*time.Second)
			cancel()
			if err == nil { // enough nodes had answered by then
				require.NoError(t, k.Release(t.Context()))
			} else {
				require.Equal(t, cancelAfter, time.Since(begin), "the end of ctx ends the call at once")
				require.ErrorIs(t, err, context.DeadlineExceeded)
				require.ErrorIs(t, err, redlock.ErrNotAcquired)
			}
			time.Sleep(200 * time.Millisecond)
			w.RequireNoKey("orders")
		}
	})
}

func TestACancelledContextSendsNothing(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := l.TryAcquire(ctx, "orders", time.Second)
		require.ErrorIs(t, err, context.Canceled)
		requireClasses(t, err, redlock.ErrNotAcquired)
		_, err = l.Acquire(ctx, "orders", time.Second)
		require.ErrorIs(t, err, context.Canceled)
		time.Sleep(time.Second)
		for _, f := range w.Nodes {
			require.Empty(t, f.Commands("orders"))
		}
	})
}

func TestBadInputSendsNothing(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithNodeTimeout(150 * time.Millisecond))
		for want, call := range map[string]func() error{
			"key is empty": func() error { _, err := l.TryAcquire(t.Context(), "", time.Second); return err },
			"10ms …":       func() error { _, err := l.TryAcquire(t.Context(), "orders", 9*time.Millisecond); return err },
			"node timeout": func() error { _, err := l.TryAcquire(t.Context(), "orders", 150*time.Millisecond); return err },
			"TryAcquire does not": func() error {
				_, err := l.TryAcquire(t.Context(), "orders", time.Second, redlock.Wait(time.Second))
				return err
			},
			"Wait: -1s": func() error {
				_, err := l.Acquire(t.Context(), "orders", time.Second, redlock.Wait(-time.Second))
				return err
			},
			"MaxHold: 500ms": func() error {
				_, err := l.Acquire(t.Context(), "orders", time.Second, redlock.MaxHold(time.Second/2))
				return err
			},
			`Owner: "a b"`: func() error {
				_, err := l.Acquire(t.Context(), "orders", time.Second, redlock.Owner("a b"))
				return err
			},
			"ttl -1s": func() error {
				return l.Do(t.Context(), "orders", -time.Second, func(context.Context, *redlock.Lock) error {
					panic("ran")
				})
			},
		} {
			err := call()
			require.ErrorContains(t, err, want)
			require.NotErrorIs(t, err, redlock.ErrNotAcquired, "a mistake is not an outcome")
		}
		time.Sleep(time.Second)
		for _, f := range w.Nodes {
			require.Empty(t, f.Commands("orders"))
		}
	})
}

func TestHeldIsToldFromNoQuorumWhicheverNodeAnswersFirst(t *testing.T) {
	for slow := range 5 {
		world.Run(t, 5, func(t *testing.T, w *world.World) {
			l := w.Open()
			k := w.Hold(l, "orders", 10*time.Second)
			w.Nodes[1].Stop()
			w.Nodes[slow].Delay(50 * time.Millisecond)
			for range 2 { // the second meets an open breaker, whose failure comes first
				_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
				require.ErrorIs(t, err, redlock.ErrHeld)
				require.NotErrorIs(t, err, redlock.ErrNoQuorum)
			}
			require.NoError(t, k.Release(t.Context()))
			for _, f := range w.Nodes[2:] {
				f.Stop()
			}
			_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.NotErrorIs(t, err, redlock.ErrHeld)
		})
	}
}

func TestPlainSetNXOfAnotherClientExcludesOursAndTheReverse(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithOwner("host:1"))
		other := redis.NewClient(&redis.Options{Addr: "10.9.9.9:1", Dialer: w.Nodes[0].Dial})
		defer func() { _ = other.Close() }()
		for _, f := range w.Nodes {
			require.NoError(t, f.Server().Set("orders", "theirs"))
		}
		_, err := l.TryAcquire(t.Context(), "orders", time.Second)
		require.ErrorIs(t, err, redlock.ErrHeld)
		for _, f := range w.Nodes {
			require.Equal(t, "theirs", f.Value("orders"))
			f.Server().Del("orders")
		}
		k := w.Hold(l, "orders", time.Second)
		require.Regexp(t, `^host:1/[A-Za-z0-9_-]{22}$`, w.Nodes[0].Value("orders"))
		require.Equal(t, k.Token(), w.Nodes[0].Value("orders"))
		set, err := other.SetNX(t.Context(), "orders", "theirs", time.Second).Result()
		require.NoError(t, err)
		require.False(t, set)
	})
}

// With a shared token, the late undo of one attempt could delete the key of the next.
func TestEveryAttemptHasAFreshToken(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		_, err := l.Acquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, k.Release(t.Context()))
		for _, f := range w.Nodes {
			sets := f.Commands("SET orders") // those of scripts too
			seen := make(map[string]bool)
			for _, command := range sets {
				_, after, _ := strings.Cut(command, "orders ")
				seen[strings.Fields(after)[0]] = true
			}
			require.GreaterOrEqual(t, len(sets), 2)
			require.Len(t, seen, len(sets))
		}
	})
}

func TestTheLockIsNotReentrant(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "orders", 10*time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrHeld)
	})
}

func TestKeyPrefixIsStoredButNotShown(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithKeyPrefix("lock:"))
		k := w.Hold(l, "orders", 10*time.Second)
		require.Equal(t, "orders", k.Key())
		require.Equal(t, []string{"orders"}, k.Keys())
		require.Equal(t, k.Token(), w.Nodes[0].Value("lock:orders"))
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorContains(t, err, `acquire "orders"`)
	})
}

func TestTTLReachesTheNodesInWholeMillisecondsRoundedDown(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 1234*time.Millisecond+999*time.Microsecond)
		require.NotEmpty(t, w.Nodes[0].Commands("px 1234"))
		require.LessOrEqual(t, k.Validity(), 1234*time.Millisecond)
		require.NoError(t, k.Renew(t.Context(), 2345*time.Millisecond+1))
		require.InDelta(t, 2345*time.Millisecond, w.Nodes[0].TTL("orders"), float64(time.Millisecond))
	})
}

func TestAReplyThatIsNoVoteIsAFailureWithAdvice(t *testing.T) {
	for reply, advice := range map[string]string{
		"READONLY You can't write against a read only replica.": "address of its primary",
		"MOVED 3999 127.0.0.1:6381":                             "redis+cluster://127.0.0.1:6381",
		"NOAUTH Authentication required.":                       "password",
		"OOM command not allowed":                               "memory",
		"ERR something new":                                     "something new",
	} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			for _, f := range w.Nodes[:2] {
				f.Fail(refusing(reply, "SET"))
			}
			_, err := l.TryAcquire(t.Context(), "orders", time.Second)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.NotErrorIs(t, err, redlock.ErrHeld)
			require.ErrorContains(t, err, w.Nodes[0].Addr)
			require.ErrorContains(t, err, advice)
			time.Sleep(10 * time.Millisecond)
			w.RequireNoKey("orders")
		})
	}
}

func TestGoroutinesDoNotGrowWithTheNumberOfLocks(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "first", time.Minute, redlock.AutoRenew())
		synctest.Wait()
		before := goroutinesInBubble()
		for i := range 200 {
			w.Hold(l, fmt.Sprint("k", i), time.Minute, redlock.AutoRenew())
		}
		synctest.Wait()
		require.LessOrEqual(t, goroutinesInBubble(), before+1)
		time.Sleep(70 * time.Second) // over two renewals
		synctest.Wait()
		require.LessOrEqual(t, goroutinesInBubble(), before+1)
		require.Equal(t, 201, l.Stats().Holding)
	})
}

func TestCancelEndsEveryCallAtOnce(t *testing.T) {
	for name, open := range openAndNew { // New's clients sit out 5 s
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

func TestTheNodesKeepAKeyForItsTTLAndLongerThanTheHolderBelieves(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		world.SkipOn32Bits(t) // a year in milliseconds
		w.Each(func(f *world.Node) { f.StartedAgo(2 * maxTTL) })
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

// Random faults, and renewals with random TTLs in any number at once. While the machine is suspended,
// the nodes go on.
func TestALockThatIsValidStandsOnAQuorum(t *testing.T) {
	ttls := []time.Duration{50 * time.Millisecond, time.Second, 3 * time.Second, 10 * time.Second, time.Minute}
	for seed := range uint64(30) {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			rng := rand.New(rand.NewPCG(seed, 0))
			upTo := func(d time.Duration) time.Duration { return 1 + time.Duration(rng.Int64N(int64(d))) }
			machine, slept := &world.Machine{}, time.Duration(0)
			k := w.Hold(w.OpenWithClock(machine.Now), "orders", time.Minute)
			for k.Validity() > 0 && slept < time.Minute {
				switch f := w.Nodes[rng.IntN(3)]; rng.IntN(10) {
				case 0:
					f.Hang()
				case 1:
					f.Mute()
				case 2, 3:
					f.Resume()
				case 4:
					f.Cut()
				case 5:
					f.Delay(upTo(100 * time.Millisecond))
				case 6:
					d := upTo(5 * time.Second)
					slept += d
					w.Each(func(f *world.Node) { f.Server().FastForward(d) })
					machine.SetSlept(slept)
				default:
					go func(ttl time.Duration) { _ = k.Renew(t.Context(), ttl) }(ttls[rng.IntN(len(ttls))])
				}
				for range 3 {
					if k.Validity() > 0 {
						require.GreaterOrEqual(t, w.Count("orders", k.Token()), 2, "seed %d, valid for %v", seed, k.Validity())
					}
					time.Sleep(upTo(150 * time.Millisecond))
				}
			}
		})
	}
}

func TestASetWhoseReplyIsCutOffIsNotSentAgain(t *testing.T) {
	for name, open := range openAndNew { // New comes with the client library's retries
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := open(w)
				for _, f := range w.Nodes[:2] {
					f.Fail(func(command string) string {
						if strings.HasPrefix(command, "SET ") {
							f.Cut() // executed all the same
						}
						return ""
					})
				}
				_, err := l.TryAcquire(t.Context(), "orders", 30*time.Second)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.NotErrorIs(t, err, redlock.ErrHeld, "its own key, read as another's")
				time.Sleep(5 * time.Second)
				for _, set := range w.Nodes[0].Commands(" nx px ") {
					require.Len(t, w.Nodes[0].Commands(set), 1, "each round has a fresh token")
				}
				w.RequireNoKey("orders")
			})
		})
	}
}

// A proxy may answer for a node that has executed the command.
func TestAKeyThatWasStoredInSpiteOfAnErrorIsDeleted(t *testing.T) {
	for name, answer := range map[string]func(c *server.Peer){
		"an error":         func(c *server.Peer) { c.WriteError("ERR no answer from upstream") },
		"an unknown reply": func(c *server.Peer) { c.WriteInline("QUEUED") },
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				for _, f := range w.Nodes[:2] {
					f.Answer(func(c *server.Peer, command string) bool {
						words := strings.Fields(command)
						if words[0] != "SET" {
							return false
						}
						_ = f.Server().Set(words[1], words[2])
						answer(c)
						return true
					})
				}
				_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				time.Sleep(time.Second)
				w.RequireNoKey("orders")
			})
		})
	}
}

// A handle that is used after its end must not affect a later grant of the same key.
func TestEveryGrantIsAHandleOfItsOwn(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithOwner("one:1"))
		var mu sync.Mutex
		var handles []*redlock.Lock
		var wg sync.WaitGroup
		for range 50 {
			wg.Go(func() {
				k, err := l.Acquire(t.Context(), "orders", time.Minute, redlock.Wait(0))
				require.NoError(t, err)
				token, until := k.Token(), k.Until()
				require.NoError(t, k.Err())
				require.NoError(t, k.Release(t.Context()))
				time.Sleep(time.Second) // others hold the key meanwhile
				require.Equal(t, token, k.Token())
				require.Equal(t, until, k.Until())
				require.ErrorIs(t, k.Err(), redlock.ErrReleased)
				require.ErrorIs(t, k.Release(t.Context()), redlock.ErrReleased)
				mu.Lock()
				handles = append(handles, k)
				mu.Unlock()
			})
		}
		wg.Wait()
		tokens := make(map[string]bool)
		for _, k := range handles {
			tokens[k.Token()] = true
		}
		require.Len(t, tokens, 50)
	})
}

func TestAQueuedAcquireOfALostAttemptIsNotSent(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.OpenHidden()
		for _, f := range w.Nodes[:2] {
			f.FailPrefix("SET late", "ERR no")
		}
		w.Nodes[2].Delay(150 * time.Millisecond)
		first := w.Hold(l, "first", 10*time.Second) // keeps the slow node's worker busy
		time.Sleep(time.Millisecond)
		_, err := l.TryAcquire(t.Context(), "late", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		held := w.Hold(l, "held", 10*time.Second)
		time.Sleep(time.Second)
		require.Empty(t, w.Nodes[2].Commands("late"), "dropped from the queue, with nothing to undo")
		require.Equal(t, held.Token(), w.Nodes[2].Value("held"), "sent although the attempt was won without it")
		require.Equal(t, 3, first.Nodes())
	})
}

// The first round of an acquire with a fence is won while its call to a slow node is still queued.
// The second round is lost: that call must not leave a key after the undo.
func TestWhatIsQueuedOfAWonFirstRoundIsNotSentAfterTheUndo(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		world.SkipOn32Bits(t)
		l := w.OpenHidden(redlock.WithFencing()) // a pool, whose calls about one key wait for each other
		for i, f := range w.Nodes[:2] {
			f.SetFence(t, "orders", ahead(time.Duration(i+1)*time.Hour))
			f.FailPrefix("EVALSHA "+world.RenewScript.SHA, "ERR no")
		}
		w.Nodes[2].Delay(150 * time.Millisecond)
		w.Hold(l, "first", 10*time.Second) // keeps the worker of the slow node busy
		time.Sleep(time.Millisecond)
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		require.Empty(t, w.Nodes[2].Commands("orders"))
		w.RequireNoKey("orders")
	})
}

func TestHungNodeLeavesTimeToRepeatARound(t *testing.T) {
	for name, call := range lockCalls {
		if name == "inspect" { // it wants an answer from every node
			continue
		}
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				k := w.Hold(l, "orders", time.Minute)
				time.Sleep(10 * time.Millisecond)
				w.Nodes[2].Hang()
				w.Nodes[0].Deafen()
				require.NoError(t, call(t.Context(), l, k, time.Minute))
			})
		})
	}
}

func TestAcquireIsRepeatedIfItsConfirmationFails(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[1].Delay(20 * time.Millisecond)
		w.Nodes[2].Deafen()
		time.AfterFunc(2*time.Millisecond, w.Nodes[2].Cut)
		time.AfterFunc(5*time.Millisecond, w.Nodes[0].Stop)
		w.Hold(l, "orders", time.Minute)
	})
}

// A connection ends after its node has voted, and before the attempt is won: the node may have restarted.
func TestAVoteEndsWithTheNodeThatGaveIt(t *testing.T) {
	restart := func(f *world.Node) { f.Stop(); f.StartEmpty() }
	full := func(f *world.Node) { f.Fail(func(string) string { return "OOM" }) }
	open := func(w *world.World) *redlock.Locker { return w.Open() }
	openFenced := func(w *world.World) *redlock.Locker { return w.Open(redlock.WithFencing()) }
	openHidden := func(w *world.World) *redlock.Locker { return w.OpenHidden() }
	for name, c := range map[string]struct {
		open    func(w *world.World) *redlock.Locker
		before  func(f *world.Node) // to a node whose vote does not count
		within  func(f *world.Node) // to the node that votes first
		granted bool
	}{
		"restarted without its keys":                {open, full, restart, false},
		"… and with fences":                         {openFenced, full, restart, false},
		"… and with a client that hides it":         {openHidden, full, restart, false},
		"… and another one restarted before":        {open, restart, restart, false},
		"only the connection ended":                 {open, full, (*world.Node).Cut, true},
		"… with fences":                             {openFenced, full, (*world.Node).Cut, true},
		"nothing, with a client that would hide it": {openHidden, full, func(*world.Node) {}, true},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := c.open(w)
				time.Sleep(3 * time.Second)
				c.before(w.Nodes[1])
				w.Nodes[2].Delay(100 * time.Millisecond) // the second vote comes late
				time.Sleep(time.Second)
				time.AfterFunc(30*time.Millisecond, func() { c.within(w.Nodes[0]) })
				k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
				w.Nodes[1].Fail(nil)
				if !c.granted {
					require.ErrorIs(t, err, redlock.ErrNoQuorum)
					time.Sleep(time.Second)
					w.RequireNoKey("orders")
					return
				}
				require.NoError(t, err)
				require.Equal(t, 2, w.Count("orders", k.Token()))
				require.Equal(t, strings.Contains(name, "with fences"), k.Fence() > 0)
				require.NoError(t, k.Release(t.Context()))
			})
		})
	}
}

// Rounds are reused, and a slow node answers long after its round was won.
func TestLateGrantsDoNotCountForTheNextLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for _, f := range w.Nodes[1:] {
			require.NoError(t, f.Server().Set("taken", "theirs"))
		}
		w.Nodes[2].Delay(20 * time.Millisecond)
		for _, key := range []string{"a", "b", "c", "d", "e"} {
			w.Hold(l, key, time.Minute)
			_, err := l.TryAcquire(t.Context(), "taken", time.Minute)
			require.ErrorIs(t, err, redlock.ErrHeld)
		}
	})
}

func TestElapsedOfARefusalIncludesTheWaitForNodesThatHaveJustStarted(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		w.Nodes[0].RestartEmpty()
		l := w.Open(unlogged)
		time.AfterFunc(time.Second, func() { w.Nodes[0].Store("orders", newToken("holder"), time.Hour) })
		begin := time.Now()
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		var refusal *redlock.QuorumError
		require.ErrorAs(t, err, &refusal)
		require.Equal(t, time.Since(begin), refusal.Elapsed)
	})
}
