package api

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
)

// requireNoSecondHolder lets rival try the key of k once a second, for as long as k is valid.
func requireNoSecondHolder(t *testing.T, k *redlock.Lock, rival *redlock.Locker) {
	t.Helper()
	for k.Validity() > 0 {
		_, err := rival.TryAcquire(t.Context(), k.Key(), time.Minute)
		require.Error(t, err, "granted while the first lock is valid for %v", k.Validity())
		time.Sleep(time.Second)
	}
}

// openForgetful makes a locker that does not restore its keys, so that only the guard of the others
// protects its locks.
func openForgetful(w *world.World) *redlock.Locker {
	return w.Open(redlock.WithRestartGuard(redlock.GuardOff))
}

func TestRestartedEmptyNodesDoNotGrantAKeyThatIsHeld(t *testing.T) {
	for _, mode := range []redlock.GuardMode{redlock.GuardAuto, redlock.GuardStrict} {
		for _, again := range []bool{false, true} { // by the locker that saw the restart, or by one opened after it
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				const ttl = 10 * time.Second
				holder, other := openForgetful(w), w.Open(redlock.WithRestartGuard(mode))
				k := w.Hold(holder, "orders", ttl)
				time.Sleep(time.Second)
				for _, f := range w.Nodes[:2] {
					f.Stop()
					f.StartEmpty()
				}
				restarted := time.Now()
				if again {
					time.Sleep(100 * time.Millisecond)
					other = w.Open(redlock.WithRestartGuard(mode))
				}
				named := false
				for time.Now().Before(k.Until()) {
					ctx, cancel := context.WithTimeout(t.Context(), time.Second) // or a new Locker would wait
					_, err := other.TryAcquire(ctx, "orders", ttl)
					cancel()
					require.Error(t, err, "granted %v after the restart, %v before the holder's end", time.Since(restarted), time.Until(k.Until()))
					named = named || strings.Contains(err.Error(), "vote withheld for") || strings.Contains(err.Error(), "its vote counts in")
					time.Sleep(97 * time.Millisecond)
				}
				require.True(t, named)
				require.Eventually(t, func() bool {
					k, err := other.TryAcquire(t.Context(), "orders", ttl)
					return err == nil && k.Release(t.Context()) == nil
				}, ttl+2*time.Second-time.Since(restarted), 50*time.Millisecond)
				require.NoError(t, holder.Close())
			})
		}
	}
}

func TestWithoutTheGuardRestartedNodesGrantTwice(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		holder, other := w.Open(redlock.WithRestartGuard(redlock.GuardOff)), w.Open(redlock.WithRestartGuard(redlock.GuardOff))
		k := w.Hold(holder, "orders", 10*time.Second)
		time.Sleep(time.Second)
		for _, f := range w.Nodes[:2] {
			f.Stop()
			f.StartEmpty()
		}
		require.Eventually(t, func() bool {
			_, err := other.TryAcquire(t.Context(), "orders", 10*time.Second)
			return err == nil
		}, 5*time.Second, 20*time.Millisecond)
		require.NotZero(t, k.Validity(), "two holders at once: what the guard prevents")
	})
}

// notice lets a locker use connections that a restart has broken, so that it makes new ones: an
// idle locker learns of a restart at its next use.
func notice(w *world.World, l *redlock.Locker) {
	w.T.Helper()
	_, err := l.TryAcquire(w.T.Context(), "notice", 10*time.Second)
	_ = err // broken connections, withheld votes, or a quorum without the restarted nodes
	time.Sleep(3 * time.Second)
}

func TestNodeWithoutAVoteGetsNoSet(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for _, f := range w.Nodes[:2] {
			f.Stop()
			f.StartEmpty()
		}
		notice(w, l)
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Regexp(t, `10\.0\.0\.1:6379, 10\.0\.0\.2:6379: restarted .*s ago, vote withheld for .*s`, err.Error())
		require.Empty(t, w.Nodes[0].Commands("SET orders"))
		time.Sleep(10 * time.Millisecond)
		w.RequireNoKey("orders")
	})
}

func TestYoungNodeCountsForRenewalsOnceItIsHealed(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].Stop()
		w.Nodes[0].StartEmpty()
		notice(w, l)
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		require.Equal(t, 2, k.Nodes())
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		w.Nodes[1].Stop()
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
	})
}

func TestYoungNodesAreWithheldWhereOthersAreOldOrMissing(t *testing.T) {
	for name, third := range map[string]func(f *world.Node){
		"old":  func(f *world.Node) { f.StartedAgo(time.Minute) },
		"down": (*world.Node).Stop,
		"hung": (*world.Node).Hang,
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				for _, f := range w.Nodes {
					f.StartedAgo(5 * time.Second)
				}
				third(w.Nodes[2])
				// The ages below allow a second for the first contact.
				l := w.OpenNow(redlock.WithNodeTimeout(200*time.Millisecond), redlock.WithRestartGuard(redlock.GuardStrict))
				_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				time.Sleep(200*time.Millisecond - time.Since(w.Nodes[0].Started().Add(5*time.Second)))
				time.Sleep(time.Millisecond)
				_, err = l.TryAcquire(t.Context(), "orders", 10*time.Second)
				require.Regexp(t, `10\.0\.0\.[12]:6379: started (4\.\d+|[56]\.?\d*)s ago and may have forgotten keys; its vote counts in [56]\.?\d*s`, err.Error())
				time.Sleep(6400 * time.Millisecond)
				w.Hold(l, "orders", 10*time.Second)
			})
		})
	}
}

func TestARollingRestartGivesAHeldKeyToNoNewLocker(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a := openForgetful(w)
		k := w.Hold(a, "orders", 2*time.Minute)
		for _, f := range w.Nodes {
			time.Sleep(5 * time.Second)
			f.Stop()
			f.StartEmpty()
		}
		b := w.Open()
		for time.Now().Before(k.Until()) {
			_, err := b.TryAcquire(t.Context(), "orders", 2*time.Minute)
			require.Error(t, err, "granted while the first lock is valid for %v", k.Validity())
			time.Sleep(time.Second)
		}
		require.Eventually(t, func() bool {
			_, err := b.TryAcquire(t.Context(), "orders", 2*time.Minute)
			return err == nil
		}, time.Minute, time.Second)
	})
}

// rated is a client's clock that runs at a rate of its own.
func rated(rate float64) func() clock.Instant {
	begin := time.Now()
	return func() clock.Instant {
		return clock.At(begin.Add(time.Duration(float64(time.Since(begin))*rate)), 0)
	}
}

// openRated is World.Open for a client whose clock is rated.
func openRated(w *world.World, rate float64, opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	l := w.OpenWithClock(rated(rate), opts...)
	time.Sleep(3 * time.Millisecond)
	return l
}

// The holder's clock is so slow that it uses up its margin of 9 %, and the rival's clock is fast.
func TestTheWindowAllowsForTheDriftOfTwoClients(t *testing.T) {
	const ttl = 100 * time.Second
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := openRated(w, 0.911, redlock.WithRestartGuard(redlock.GuardOff)), openRated(w, 1.019) // a restores nothing
		k := w.Hold(a, "orders", ttl)
		for _, f := range w.Nodes[1:] {
			f.RestartEmpty()
		}
		waitForSecondGrant(t, w, k, b, ttl)
	})
}

func waitForSecondGrant(t *testing.T, w *world.World, first *redlock.Lock, l *redlock.Locker, ttl time.Duration) {
	t.Helper()
	for {
		second, err := l.TryAcquire(t.Context(), "orders", ttl)
		if err == nil {
			require.Zero(t, first.Validity(), "granted on %d nodes while the first lock is valid", second.Nodes())
			return
		}
		time.Sleep(100 * time.Millisecond) // the drift of the two clocks is more than a second
	}
}

func TestTheWindowIsThatOfTheLongestTTLInUse(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithMaxTTL(30 * time.Second))
		for _, f := range w.Nodes[:2] {
			f.Stop()
			f.StartEmpty()
		}
		notice(w, l)
		time.Sleep(26 * time.Second) // notice took 3 s, so the nodes are 29 s old
		_, err := l.TryAcquire(t.Context(), "orders", time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(6 * time.Second)
		k := w.Hold(l, "orders", time.Second)
		_, err = l.TryAcquire(t.Context(), "other", 31*time.Second)
		require.ErrorContains(t, err, "WithMaxTTL")
		require.ErrorContains(t, k.Renew(t.Context(), time.Minute), "WithMaxTTL")
	})
}

// Any other server without a run_id has no vote.
func TestMiniredisVotesAfterARestartAlthoughItTellsNoRunID(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		for _, f := range w.Nodes {
			f.SetRunID("")
		}
		l := w.Open()
		for _, f := range w.Nodes[:2] {
			f.Stop()
			f.StartEmpty()
			f.SetRunID("")
		}
		notice(w, l)
		w.Hold(l, "orders", 10*time.Second)
	})
}

func TestARestartThatHidesInThePoolIsNoticedBeforeItsVoteCounts(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.OpenDefault()
		w.Hold(l, "orders", 10*time.Second)
		f := w.Nodes[0]
		f.SetRunID("another")
		f.Server().FlushAll()
		f.Cut() // the pool may dial anew without an error; the breaker may notice it first
		for range 50 {
			_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
			require.Error(t, err)
			time.Sleep(100 * time.Millisecond)
		}
	})
}

// Both lockers have used the nodes before. One of them told its run_id and answers INFO without it
// now, or with an error.
func TestANodeThatStopsTellingItsRunIDDoesNotCount(t *testing.T) {
	for name, answer := range map[string]func(c *server.Peer){
		"no run_id": func(c *server.Peer) { c.WriteBulk("redis_version:7.0.15\r\n") },
		"an error":  func(c *server.Peer) { c.WriteError("ERR unknown command") },
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				a, b := openForgetful(w), w.Open()
				k := w.Hold(a, "orders", time.Minute)
				for _, f := range w.Nodes[1:] {
					f.Stop()
					f.Answer(func(c *server.Peer, command string) bool {
						if command != "INFO server" {
							return false
						}
						answer(c)
						return true
					})
					f.StartEmpty()
				}
				requireNoSecondHolder(t, k, b)
				for _, f := range w.Nodes[1:] { // they tell it again, on the same connections
					f.Answer(nil)
				}
				_, err := b.TryAcquire(t.Context(), "orders", time.Minute)
				require.ErrorContains(t, err, "restarted")
				time.Sleep(62 * time.Second)
				w.Hold(b, "orders", time.Minute)
			})
		})
	}
}

func TestANodeThatWasLoadingIsAskedAgainHowOldItIs(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		for _, f := range w.Nodes[1:] {
			f.StartedAgo(0)
			f.Answer(func(c *server.Peer, command string) bool {
				c.WriteError("LOADING Redis is loading the dataset in memory")
				return true
			})
		}
		l := w.Open()
		for _, f := range w.Nodes[1:] {
			f.Answer(nil)
		}
		_, err := l.TryAcquire(t.Context(), "orders", time.Hour)
		require.ErrorContains(t, err, "still loading")
		time.Sleep(time.Second) // for the next dial
		_, err = l.TryAcquire(t.Context(), "orders", time.Hour)
		require.ErrorContains(t, err, "may have forgotten keys")
	})
}

// A connection of such a client may be new at any time.
func TestRestartsAreNoticedThroughClientsThatHideTheirConnections(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a := openForgetful(w)
		var clients []redis.UniversalClient
		for _, f := range w.Nodes {
			c := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial})
			t.Cleanup(func() { _ = c.Close() })
			clients = append(clients, world.HiddenClient{UniversalClient: c})
		}
		b, err := w.New(clients)
		require.NoError(t, err)
		defer func() { _ = b.Close() }()
		time.Sleep(10 * time.Millisecond)
		require.NoError(t, w.Hold(b, "warm", time.Minute).Release(t.Context()))
		require.Len(t, w.Nodes[0].Commands("INFO server"), 3, "one for a, one for b's first contact, one for its acquire")
		k := w.Hold(a, "orders", time.Minute)
		for _, f := range w.Nodes[1:] {
			f.Stop()
			f.StartEmpty()
		}
		requireNoSecondHolder(t, k, b)
	})
}

func TestUnderGuardBriefAFreshDeploymentGrantsThroughTheEndOfItsWindow(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		for _, f := range w.Nodes {
			f.StartedAgo(0)
		}
		l := w.OpenNow(guardBrief)
		for range 130 {
			require.NoError(t, w.Hold(l, "orders", 10*time.Second).Release(t.Context()))
			time.Sleep(100 * time.Millisecond)
		}
	})
}

// Nobody could be reached for a minute after the client began. The first node to come back has restarted without its
// keys. Its vote is judged before the next one has told its age.
func TestAYoungNodeDoesNotVoteBeforeTheOthersHaveToldTheirAge(t *testing.T) {
	for range long.Size(3, 20) { // it depends on the moment of the probes
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			w.Each(func(f *world.Node) { f.StartedAgo(time.Hour) })
			w.Nodes[2].Refuse(syscall.ENETUNREACH)
			k := w.Hold(openForgetful(w), "orders", 2*time.Minute) // on the first two
			w.Each(func(f *world.Node) { f.Refuse(syscall.ENETUNREACH) })
			other := w.Open()
			time.Sleep(50 * time.Second)
			w.Nodes[0].Stop()
			w.Nodes[0].StartEmpty()
			w.Nodes[0].Refuse(nil)
			time.Sleep(2 * time.Second)
			w.Nodes[2].Delay(20 * time.Millisecond)
			w.Each(func(f *world.Node) { f.Refuse(nil) })
			for k.Validity() > time.Minute {
				_, err := other.TryAcquire(t.Context(), "orders", 2*time.Minute)
				require.Error(t, err, "two holders: the first has %v left", k.Validity())
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
}

// The nodes were restarted six seconds apart. The process is stopped while it waits for their first answers.
func TestAProcessThatWasStoppedDoesNotTakeYoungNodesForOld(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		for i, f := range w.Nodes {
			f.StartedAgo(time.Duration(13-6*i) * time.Second)
			f.Delay(40 * time.Millisecond)
		}
		machine := &world.Machine{}
		l := w.OpenWithClock(machine.Now)
		time.Sleep(100 * time.Millisecond) // greeted, and asked who they are
		machine.SetSlept(11 * time.Second)
		time.Sleep(200 * time.Millisecond)
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
	})
}

// The process that ran the job has ended, so nobody restores its key.
func TestOnlyGuardStrictWaitsForMinHoldAfterARestart(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Each((*world.Node).RestartEmpty)
		time.Sleep(30 * time.Second)
		w.Hold(w.Open(), "other", time.Second, redlock.MinHold(12*time.Hour))
		l := w.Open(redlock.WithRestartGuard(redlock.GuardStrict))
		_, err := l.TryAcquire(t.Context(), "nightly", time.Second, redlock.MinHold(time.Minute))
		require.ErrorContains(t, err, "its vote counts in 32")
		time.Sleep(33 * time.Second)
		w.Hold(l, "nightly", time.Second, redlock.MinHold(time.Minute))
	})
}

func TestAnOldNodeThatIsSlowToAnswerIsNotTakenForMissing(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].RestartEmpty()
		w.Nodes[1].RestartEmpty()
		w.Each(func(f *world.Node) { // or they would wait anyway, because they may have loaded data
			f.Fail(func(command string) string { return map[string]string{"INFO persistence": "ERR"}[command] })
		})
		time.Sleep(5 * time.Minute)
		w.Nodes[2].Delay(100 * time.Millisecond)
		_, err := w.OpenNow().TryAcquire(t.Context(), "job", time.Hour)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
	})
}

// drawRunID makes a server tell a run_id that others may have too, as Redis 5 for Windows does now and then.
func drawRunID(f *world.Node, processID int) {
	f.SetRunID(fmt.Sprint("same\r\nprocess_id:", processID))
}

func TestAnotherProcessWithTheSameRunIDIsARestart(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		f := w.Nodes[0]
		drawRunID(f, 4711)
		k := w.Hold(w.Open(), "orders", time.Minute)
		f.RestartEmpty()
		drawRunID(f, 4712)
		time.Sleep(time.Second)
		require.Equal(t, k.Token(), f.Value("orders"))
	})
}

// Two addresses lead to other servers from one moment to the next, and the old connections are
// forgotten.
func TestAddressesThatLeadToOtherServersGrantNoHeldKey(t *testing.T) {
	for name, open := range bothEngines {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				holder, other := w.Open(), open(w)
				require.NoError(t, w.Hold(other, "warm", time.Minute).Release(t.Context()))
				k := w.Hold(holder, "orders", time.Minute)
				time.Sleep(4 * time.Second)
				for _, f := range w.Nodes[:2] {
					f.MoveSilently()
				}
				requireNoSecondHolder(t, k, other)
			})
		})
	}
}

func TestFirstCallIsServedByNodesOfEveryAge(t *testing.T) {
	for _, nodes := range []int{1, 3, 5} {
		world.Run(t, nodes, func(t *testing.T, w *world.World) {
			for _, age := range []time.Duration{0, 500, 1000, 2000, 2500, 3000, 6000, 10000} {
				for _, ttl := range []time.Duration{100, 1000, 2000, 5000, 60000} {
					w.Each(func(f *world.Node) { f.StartedAgo(age * time.Millisecond) })
					l, begin := w.OpenNow(unlogged), time.Now()
					require.NoError(t, w.Hold(l, "orders", ttl*time.Millisecond).Release(t.Context()))
					left := ttl*1020*time.Microsecond - age*time.Millisecond // an uptime may be nearly two seconds short
					require.WithinRange(t, time.Now(), begin.Add(left), begin.Add(max(0, left+2*time.Second)+50*time.Millisecond))
					require.NoError(t, l.Close())
				}
			}
		})
	}
}

func TestUnderGuardBriefTheWaitLimitCountsFromTheFirstVotes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Each((*world.Node).RestartEmpty)
		lockers := []*redlock.Locker{w.OpenNow(guardBrief), w.OpenNow(guardBrief)}
		var calls []<-chan error
		for i := range 6 {
			calls = append(calls, world.Go(func() error {
				return lockers[i%2].Do(t.Context(), "orders", time.Minute, func(context.Context, *redlock.Lock) error {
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

func TestUnderGuardBriefANewLockerGetsAFreeKeyWithin3sOfAPowerCut(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) { f.RestartEmpty() })
		begin := time.Now()
		w.Hold(w.OpenNow(redlock.WithRestartGuard(redlock.GuardBrief)), "free", time.Minute)
		require.Less(t, time.Since(begin), 3*time.Second)
	})
}
