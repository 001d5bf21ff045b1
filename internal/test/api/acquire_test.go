package api

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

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
		want := begin.Add(10*time.Second - 100*time.Millisecond - 2*time.Millisecond)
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
		require.Equal(t, 200*time.Millisecond, time.Since(begin))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorIs(t, err, redlock.ErrNotAcquired)
		require.NotErrorIs(t, err, redlock.ErrHeld)
		require.NotErrorIs(t, err, context.DeadlineExceeded, "a node's timeout is not the caller's")
		var q *redlock.QuorumError
		require.ErrorAs(t, err, &q)
		require.Equal(t, []int{3, 2, 0, 3}, []int{q.Quorum, q.Granted, q.Refused, q.Failed})
		require.Equal(t, w.Nodes[4].Addr, q.Nodes[4].Node)
		require.Regexp(t, "no answer within 200ms|timeout", q.Nodes[4].Err.Error())
		time.Sleep(time.Millisecond)
		require.Empty(t, w.Nodes[0].Value("orders"))
		require.Empty(t, w.Nodes[1].Value("orders"))
	})
}

func TestNodeTimeoutIsAtMostAQuarterOfTheTTL(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for _, f := range w.Nodes {
			f.Hang()
		}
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
		require.ErrorIs(t, err, redlock.ErrNotAcquired)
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
		"MOVED 3999 127.0.0.1:6381":                             "independent nodes",
		"NOAUTH Authentication required.":                       "password",
		"OOM command not allowed":                               "memory",
		"ERR something new":                                     "something new",
	} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			for _, f := range w.Nodes[:2] {
				f.Fail(func(command string) string {
					if strings.HasPrefix(command, "SET ") {
						return reply
					}
					return ""
				})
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

func TestClientsWithDefaultSettingsNeitherHangNorMisvote(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.OpenDefault()
		k := w.Hold(l, "orders", 10*time.Second)
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.NoError(t, k.Release(t.Context()))

		w.Nodes[0].Mute() // executes, but its reply is lost until the client's own timeout of 5 s
		w.Nodes[1].Mute()
		begin := time.Now()
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, redlock.ErrHeld, "the client must not send SET again and read its own key as taken")
		require.Equal(t, 200*time.Millisecond, time.Since(begin))
		time.Sleep(time.Millisecond)
		begin = time.Now()
		_, err = l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Zero(t, time.Since(begin), "a worker that is overdue costs nothing")

		time.Sleep(6 * time.Second)
		require.Len(t, w.Nodes[0].Commands("SET orders"), 2, "one for each lock, none repeated")
		w.Nodes[0].Resume()
		w.Nodes[1].Resume()
		time.Sleep(4 * time.Second)
		w.RequireNoKey("orders")
		require.NoError(t, w.Hold(l, "orders", 10*time.Second).Release(t.Context()))
	})
}

// A SET whose reply is lost may have run: the node is owed a release, and ErrHeld would be wrong.
func TestALostReplyIsADebtNotARefusal(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].Mute()
		w.Nodes[1].Mute()
		_, err := l.TryAcquire(t.Context(), "orders", 60*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotEmpty(t, w.Nodes[0].Value("orders"))
		w.Nodes[0].Resume()
		w.Nodes[1].Resume()
		time.Sleep(2500 * time.Millisecond)
		w.RequireNoKey("orders")
		require.Len(t, w.Nodes[0].Commands("SET orders"), 1)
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
