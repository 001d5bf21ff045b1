package api

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// What goes wrong with the safety of such locks, one test for each kind of trouble that the other
// files do not cover as a whole.

func TestALateRenewalDoesNotReviveALostLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := w.Open(), w.Open()
		k := w.Hold(a, "orders", time.Second)
		until := k.Until()
		time.Sleep(time.Until(until) - 20*time.Millisecond)
		w.Each(func(f *world.Node) { f.Delay(50 * time.Millisecond) }) // all grant, 30 ms after until
		require.ErrorIs(t, k.Renew(t.Context(), time.Second), redlock.ErrLost)
		require.Zero(t, time.Since(until), "told at until")
		time.Sleep(100 * time.Millisecond)
		require.NotZero(t, w.Count("orders", k.Token()), "the grants did come, afterwards")
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		require.Equal(t, until, k.Until())
		require.Zero(t, k.Validity())

		w.Each(func(f *world.Node) { f.Delay(0) })
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		next := w.Hold(b, "orders", 10*time.Second)
		require.NoError(t, next.Release(t.Context())) // held in between, and free again
		time.Sleep(10 * time.Millisecond)
		require.ErrorIs(t, k.Renew(t.Context(), time.Second), redlock.ErrLost, "a key that is gone is no invitation")
		time.Sleep(10 * time.Millisecond)
		w.RequireNoKey("orders")
	})
}

func TestAReplyThatWakesAStoppedHolderDoesNotReviveItsLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		machine := &world.Machine{}
		l := w.Open(world.WithClocks(machine.Now, time.Now))
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(5 * time.Second)
		w.Each(func(f *world.Node) { f.Delay(50 * time.Millisecond) })
		renewed := make(chan error, 1)
		go func() { renewed <- k.Renew(t.Context(), 10*time.Second) }()
		time.Sleep(40 * time.Millisecond)
		machine.SetSlept(5 * time.Second) // suspended past until; the reply comes before the timer
		require.ErrorIs(t, <-renewed, redlock.ErrLost)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		require.Zero(t, k.Validity())
	})
}

func TestALockOfABareMajorityBecomesWholeAtItsRenewals(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		a := w.Open()
		w.Nodes[3].Stop()
		w.Nodes[4].Hang()
		k := w.Hold(a, "orders", 10*time.Second, redlock.AutoRenew())
		require.Equal(t, 3, k.Nodes())
		w.Nodes[3].StartEmpty()
		w.Nodes[4].Resume()
		time.Sleep(11 * time.Second)
		require.Equal(t, 5, k.Nodes())
		b := w.Open()
		for _, f := range w.Nodes[:2] { // two of the three that granted it
			f.Server().Del("orders")
		}
		_, err := b.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrHeld)
		time.Sleep(11 * time.Second)
		require.NoError(t, k.Err())
		require.Equal(t, 5, w.Count("orders", k.Token()))
	})
}

// A process that is stopped, or whose machine is suspended, between the send and the reply reads
// the reply late. The lease began when it was sent.
func TestAStoppedClockOfTheHolderCountsFromBeforeTheSend(t *testing.T) {
	for _, stopped := range []time.Duration{9 * time.Second, 9898 * time.Millisecond, time.Minute} {
		t.Run(fmt.Sprint(stopped), func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				machine := &world.Machine{}
				l := w.Open(world.WithClocks(machine.Now, time.Now))
				w.Each(func(f *world.Node) { f.Delay(20 * time.Millisecond) })
				time.AfterFunc(10*time.Millisecond, func() { machine.SetSlept(stopped) })
				k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
				if stopped < 9800*time.Millisecond {
					require.NoError(t, err)
					require.LessOrEqual(t, k.Validity(), 10*time.Second-stopped-102*time.Millisecond)
					machine.SetSlept(stopped + time.Second) // and stopped again, between grant and use
					require.Zero(t, k.Validity())
					require.ErrorIs(t, k.Err(), redlock.ErrLost)
					return
				}
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.Regexp(t, `answered after (9\.9|1m0).*of a 10s ttl`, err.Error())
				time.Sleep(50 * time.Millisecond)
				w.RequireNoKey("orders")
			})
		})
	}
}

func TestARenewalThatAnswersAfterItsOwnValidityDoesNotCount(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithDrift(0.9, 2*time.Millisecond))
		k := w.Hold(l, "orders", 10*time.Second)
		w.Each(func(f *world.Node) { f.Delay(20 * time.Millisecond) })
		until := k.Until()
		begin := time.Now()
		err := k.Renew(t.Context(), 100*time.Millisecond) // 8 ms of it are left
		require.ErrorIs(t, err, redlock.ErrLost)
		require.Equal(t, 8*time.Millisecond, time.Since(begin), "told at once")
		require.False(t, k.Until().After(until))
		require.False(t, k.Until().After(begin.Add(8*time.Millisecond)), "the nodes have the shorter ttl now")
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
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

// Everything that a former holder may still have under way: renewals and releases in slow networks,
// releases owed, an undo; and what it may call.
func TestNothingAFormerHolderDoesTouchesTheNextHoldersKey(t *testing.T) {
	for name, last := range map[string]func(t *testing.T, l *redlock.Locker, k *redlock.Lock){
		"nothing": func(*testing.T, *redlock.Locker, *redlock.Lock) {},
		"release": func(t *testing.T, _ *redlock.Locker, k *redlock.Lock) {
			require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		},
		"renew": func(t *testing.T, _ *redlock.Locker, k *redlock.Lock) {
			require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrLost)
		},
		"close": func(t *testing.T, l *redlock.Locker, _ *redlock.Lock) { require.NoError(t, l.Close()) },
		"acquire again": func(t *testing.T, l *redlock.Locker, k *redlock.Lock) {
			_, err := l.TryAcquire(t.Context(), "orders", time.Minute, redlock.Owner(k.Owner()))
			require.ErrorIs(t, err, redlock.ErrNotAcquired)
		},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				a := w.Open()
				k, other := w.Hold(a, "orders", time.Second), w.Hold(a, "other", time.Second)
				time.Sleep(time.Millisecond)
				w.Each(func(f *world.Node) { f.Delay(8 * time.Second) }) // both of these arrive four seconds from now
				require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrNoQuorum)
				_ = other.Release(t.Context())
				w.Each(func(f *world.Node) { f.Delay(0) })
				<-k.Done()
				time.Sleep(time.Second)
				b := w.Open()
				next := w.Hold(b, "orders", 10*time.Second)
				last(t, a, k)
				for i := range 8 {
					require.Equal(t, 3, w.Count("orders", next.Token()))
					for _, f := range w.Nodes {
						require.Greater(t, f.TTL("orders"), time.Until(next.Until()), "nor its ttl")
						require.LessOrEqual(t, f.TTL("orders"), time.Until(next.Until())+103*time.Millisecond)
						if i > 3 {
							require.NotEmpty(t, f.Commands(k.Token()+" 60000"), "the renewal should have arrived")
						}
					}
					time.Sleep(time.Second)
				}
			})
		})
	}
}

func TestASetWhoseReplyIsCutOffIsNotSentAgain(t *testing.T) {
	for name, open := range map[string]func(w *world.World) *redlock.Locker{
		"Open": func(w *world.World) *redlock.Locker { return w.Open() },
		"New":  func(w *world.World) *redlock.Locker { return w.OpenDefault() }, // with the client library's retries
	} {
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

func TestAReleaseIsNeverOvertakenByARenewalUnderWay(t *testing.T) {
	for name, fault := range map[string]func(f *world.Node){
		"slow":   func(*world.Node) {},
		"queued": func(*world.Node) {},
		"hung":   (*world.Node).Hang,
		"mute":   (*world.Node).Mute,
		"cut":    (*world.Node).Cut,
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				for i, f := range w.Nodes {
					f.Delay(time.Duration(20+10*i) * time.Millisecond)
				}
				for after := time.Duration(0); after < 60*time.Millisecond; after += 12 * time.Millisecond {
					k := w.Hold(l, "orders", 2*time.Minute)
					time.Sleep(50 * time.Millisecond)
					if name == "queued" { // behind something else
						go func() { _, _ = l.TryAcquire(t.Context(), fmt.Sprint("other", after), time.Second) }()
						time.Sleep(time.Millisecond)
					}
					renewed := make(chan error, 1)
					go func() { renewed <- k.Renew(t.Context(), 2*time.Minute) }()
					time.Sleep(after)
					for _, f := range w.Nodes[:2] {
						fault(f)
					}
					_ = k.Release(t.Context())
					if err := <-renewed; err != nil {
						require.ErrorIs(t, err, redlock.ErrReleased)
					}
					time.Sleep(300 * time.Millisecond)
					w.Each((*world.Node).Resume)
					time.Sleep(5 * time.Second)
					w.RequireNoKey("orders")
				}
			})
		})
	}
}

// It is held up on its dead connection, while the release takes a new one.
func TestARenewalThatArrivesAfterTheReleaseIsTakenBack(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.Each(func(f *world.Node) { f.Delay(600 * time.Millisecond) }) // 300 ms to get there
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrNoQuorum)
		w.Each(func(f *world.Node) { f.Delay(0) })
		time.Sleep(10 * time.Millisecond)
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrNoQuorum,
			"the nodes have just said nothing for a node timeout")
		time.Sleep(5 * time.Second)
		for _, f := range w.Nodes {
			require.Len(t, f.Commands("PEXPIRE orders"), 1, "the late renewal")
		}
		w.RequireNoKey("orders")
	})
}

func TestARenewalThatArrivesAfterAConfirmedReleaseIsTakenBack(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.Each(func(f *world.Node) { f.Delay(600 * time.Millisecond) }) // 300 ms to get there
		renewing := world.Go(func() error { return k.Renew(t.Context(), time.Minute) })
		time.Sleep(time.Millisecond)
		w.Each(func(f *world.Node) { f.Delay(0) }) // for new connections
		<-renewing
		require.NoError(t, k.Release(t.Context()))
		w.RequireNoKey("orders")
		time.Sleep(5 * time.Second)
		for _, f := range w.Nodes {
			require.Len(t, f.Commands(world.RenewScript.SHA+" 1 orders"), 2,
				"the late renewal, and the one that repeated it")
		}
		w.RequireNoKey("orders")
	})
}

func TestRenewalsDoNotStarveBehindOtherTraffic(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var late time.Duration
		var mu sync.Mutex
		l := w.Open(redlock.WithTrace(&redlock.Trace{Renewed: func(_ context.Context, i redlock.RenewalInfo) {
			mu.Lock()
			defer mu.Unlock()
			late = max(late, i.Late)
		}}))
		for _, f := range w.Nodes {
			require.NoError(t, f.Server().Set("busy", "someone"))
		}
		k := w.Hold(l, "orders", 800*time.Millisecond, redlock.AutoRenew())
		for i, f := range w.Nodes {
			f.Delay(time.Duration(50+i) * time.Millisecond)
		}
		var wg sync.WaitGroup
		for range 512 {
			wg.Go(func() {
				for begin := time.Now(); time.Since(begin) < 1600*time.Millisecond; {
					_, err := l.TryAcquire(t.Context(), "busy", 10*time.Second)
					require.ErrorIs(t, err, redlock.ErrNotAcquired)
				}
			})
		}
		wg.Wait()
		require.NoError(t, k.Err())
		require.GreaterOrEqual(t, l.Stats().Renewed, uint64(3))
		mu.Lock()
		defer mu.Unlock()
		require.Less(t, late, 50*time.Millisecond)
	})
}

func TestAStalledProcessSeesInTheTraceHowLateItsRenewalsAre(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var r recorder
		var l *redlock.Locker
		machine := &world.Machine{}
		l = w.Open(redlock.WithTrace(r.trace(&l)), world.WithClocks(machine.Now, time.Now))
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		time.Sleep(time.Second)
		machine.SetSlept(2 * time.Second)
		time.Sleep(5 * time.Second)
		require.NoError(t, k.Err())
		require.True(t, r.has("renewed orders true on 3 late 2s"), strings.Join(r.all(), "\n"))
	})
}
