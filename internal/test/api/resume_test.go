package api

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestResumeAdoptsALockThatIsHeld(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		former := w.Hold(w.Open(redlock.WithOwner("first:1"), redlock.WithKeyPrefix("lock:")), "orders", 10*time.Second)
		time.Sleep(5 * time.Second)
		l := w.Open(redlock.WithOwner("second:2"), redlock.WithKeyPrefix("lock:"))
		begin := time.Now()
		k, err := l.Resume(t.Context(), "orders", former.Token(), 20*time.Second, redlock.AutoRenew(),
			redlock.MaxHold(time.Minute))
		require.NoError(t, err)
		require.NotEqual(t, former.Token(), k.Token())
		require.Equal(t, "first:1", k.Owner())
		require.Equal(t, "orders", k.Key())
		require.Equal(t, begin.Add(20*time.Second-1802*time.Millisecond), k.Until())
		time.Sleep(time.Millisecond)
		require.Equal(t, 3, k.Nodes())
		require.Equal(t, 1, l.Stats().Holding)
		require.InDelta(t, 20*time.Second, w.Nodes[2].TTL("lock:orders"), float64(2*time.Millisecond))
		time.Sleep(30 * time.Second)
		require.NoError(t, k.Err(), "renewed")
		require.NoError(t, k.Release(t.Context()))
		w.RequireNoKey("lock:orders")
	})
}

func TestResumeNeedsAQuorumThatStillHoldsTheToken(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(w.Open(), "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.Nodes[0].Server().Del("orders")
		again, err := l.Resume(t.Context(), "orders", k.Token(), 10*time.Second)
		require.NoError(t, err, "two of three have it")
		require.Empty(t, w.Nodes[0].Value("orders"), "a node that lost it is healed by renewals, not by this")
		require.NoError(t, again.Renew(t.Context(), 10*time.Second))
		time.Sleep(time.Millisecond)
		k = again
		require.Equal(t, 3, w.Count("orders", k.Token()))

		w.Nodes[0].Server().Del("orders")
		w.Nodes[1].Server().Del("orders")
		_, err = l.Resume(t.Context(), "orders", k.Token(), 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrLost)
		require.ErrorContains(t, err, "resume")
		require.NotErrorIs(t, err, redlock.ErrNotAcquired)
		time.Sleep(time.Second)
		require.Equal(t, 1, w.Count("orders", k.Token()), "nothing is set, nothing deleted")
	})
}

func TestResumeOfALockThatAnotherHoldsIsALossAndTouchesNothing(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Minute)
		for _, token := range []string{"theirs", "me/AAAAAAAAAAAAAAAAAAAAAA"} {
			_, err := l.Resume(t.Context(), "orders", token, time.Hour)
			require.ErrorIs(t, err, redlock.ErrLost)
		}
		time.Sleep(time.Second)
		require.Equal(t, 3, w.Count("orders", k.Token()))
		require.LessOrEqual(t, w.Nodes[0].TTL("orders"), time.Minute)
		require.NoError(t, k.Release(t.Context()))
	})
}

// The node may have forgotten another holder, and have the token from a late renewal.
func TestANodeThatRestartsDuringAResumptionDoesNotCount(t *testing.T) {
	noticed := false
	for range 20 { // in some worlds the node is dialled before it is up again, and does not count for that
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			holder, heir := w.Open(), w.Open()
			k := w.Hold(holder, "orders", 10*time.Second)
			w.Nodes[2].Hang()
			w.Nodes[1].Delay(40 * time.Millisecond)
			time.AfterFunc(10*time.Millisecond, func() {
				w.Nodes[1].Stop()
				w.Nodes[1].StartEmpty()
				require.NoError(t, w.Nodes[1].Server().Set("orders", k.Token()))
			})
			_, err := heir.Resume(t.Context(), "orders", k.Token(), 10*time.Second)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			noticed = noticed || strings.Contains(err.Error(), "restarted during the call")
			time.Sleep(time.Second)
			_, err = heir.Resume(t.Context(), "orders", k.Token(), 10*time.Second)
			require.NoError(t, err, "a restart before the call does not matter")
		})
	}
	require.True(t, noticed)
}

func TestAResumeThatFailsForOutagesLeavesTheLockToItsHolder(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		former := w.Hold(w.Open(), "orders", time.Minute)
		l := w.Open()
		for name, fault := range map[string]func(*world.Node){"hung": (*world.Node).Hang, "mute": (*world.Node).Mute} {
			for _, f := range w.Nodes[1:] {
				fault(f)
			}
			_, err := l.Resume(t.Context(), "orders", former.Token(), time.Minute)
			require.ErrorIs(t, err, redlock.ErrNoQuorum, name)
			w.Each((*world.Node).Resume)
			time.Sleep(10 * time.Second)
			require.Equal(t, 3, w.Count("orders", former.Token()), "%s: what was under way deletes nothing later on", name)
			require.NoError(t, former.Renew(t.Context(), time.Minute))
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Microsecond, cancel)
		_, err := l.Resume(ctx, "orders", former.Token(), time.Minute)
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		require.Equal(t, 3, w.Count("orders", former.Token()))
		require.Zero(t, l.Stats().Holding)
		require.NoError(t, l.Close())
		_, err = l.Resume(t.Context(), "orders", former.Token(), time.Minute)
		require.ErrorIs(t, err, redlock.ErrClosed)
	})
}

// Otherwise the key would stay for the former holder's TTL if the new one crashed.
func TestAResumeWithAShorterTTLEndsTheKeySooner(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Hour)
		heir, err := w.Open().Resume(t.Context(), "orders", k.Token(), 10*time.Second, redlock.MaxHold(10*time.Second))
		require.NoError(t, err)
		require.Greater(t, heir.Validity(), 9*time.Second)
		<-heir.Done()
		time.Sleep(time.Second)
		w.Hold(w.Open(), "orders", time.Minute)
	})
}

// The holder still counts on the life that it gave the keys.
func TestAResumeThatFailsShortensNoLife(t *testing.T) {
	for _, opts := range [][]redlock.Option{nil, {redlock.WithFencing()}} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			holder, heir, third := w.Open(opts...), w.Open(opts...), w.Open(opts...)
			k := w.Hold(holder, "orders", time.Minute)
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(150*time.Microsecond, cancel)
			_, err := heir.Resume(ctx, "orders", k.Token(), 10*time.Second)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			time.Sleep(11 * time.Second)
			_, err = third.TryAcquire(t.Context(), "orders", time.Minute)
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.Greater(t, k.Validity(), 43*time.Second)
			require.NoError(t, k.Renew(t.Context(), time.Minute))
			require.Equal(t, 3, w.Count("orders", k.Token()))
			require.NoError(t, k.Release(t.Context()))
			w.Hold(third, "orders", time.Minute)
		})
	}
}

// A resumption shortens the key's life in a second round. Then the former holder must not go on.
func TestAResumeThatMayHaveShortenedTheLifeDoesNotFail(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k, heir := w.Hold(w.Open(), "orders", time.Minute), w.Open()
		w.Each(func(f *world.Node) { f.Delay(10 * time.Millisecond) })
		time.AfterFunc(25*time.Millisecond, func() { _ = heir.Close() })
		again, err := heir.Resume(t.Context(), "orders", k.Token(), 10*time.Second)
		require.NoError(t, err)
		require.ErrorIs(t, again.Err(), redlock.ErrLost)
		time.Sleep(10 * time.Millisecond)
		require.LessOrEqual(t, w.Nodes[0].TTL("orders"), 10*time.Second)
	})
}

// What was closed without a release lives out its ttl: it may be somebody else's by now.
func TestTheFormerLockerDeletesNothingOfALockThatWasHandedOn(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		first, l := w.Open(), w.Open()
		w.Nodes[2].Mute() // it stores the key, and does not tell
		former := w.Hold(first, "orders", time.Minute)
		k, err := l.Resume(t.Context(), "orders", former.Token(), time.Minute, redlock.KeepToken())
		require.NoError(t, err)
		closed := world.Go(first.Close)
		time.Sleep(10 * time.Millisecond)
		w.Nodes[2].Cut() // the outcome there is not known when the former handle has ended
		w.Nodes[2].Resume()
		require.NoError(t, <-closed)
		time.Sleep(3 * time.Second)
		require.Equal(t, 3, w.Count("orders", k.Token()))
		require.NoError(t, k.Err())
	})
}

func TestAResumedLockIsLostLikeAnyOther(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		former := w.Hold(w.Open(), "orders", time.Minute)
		k, err := w.Open().Resume(t.Context(), "orders", former.Token(), time.Second)
		require.NoError(t, err)
		w.Each((*world.Node).Hang)
		<-k.Done()
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		require.Zero(t, time.Since(k.Until()))
	})
}

func TestKeepTokenKeepsTheFence(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		former := w.Hold(w.Open(redlock.WithFencing()), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		l := w.Open(redlock.WithFencing())
		k, err := l.Resume(t.Context(), "orders", former.Token(), time.Minute, redlock.KeepToken())
		require.NoError(t, err)
		require.Equal(t, former.Fence(), k.Fence())

		w.Nodes[3].SetFence(t, "orders", former.Fence()+7) // a late grant was given more there
		k, err = l.Resume(t.Context(), "orders", former.Token(), time.Minute, redlock.KeepToken())
		require.NoError(t, err)
		require.GreaterOrEqual(t, k.Fence(), former.Fence())
		stored := 0
		for _, f := range w.Nodes {
			if f.Fence("orders") >= k.Fence() {
				stored++
			}
		}
		require.GreaterOrEqual(t, stored, 3, "so that the next one is larger")

		plain := w.Hold(w.Open(), "plain", time.Minute)
		k, err = l.Resume(t.Context(), "plain", plain.Token(), time.Minute, redlock.KeepToken())
		require.NoError(t, err)
		require.Positive(t, k.Fence())
		require.NoError(t, k.Release(t.Context()))
		require.Greater(t, w.Hold(l, "plain", time.Minute).Fence(), k.Fence())
	})
}

func TestBadArgumentsOfResumeAreNamedAndNothingIsSent(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := openSilent(w)
		for want, call := range map[string]func() error{
			"key is empty": func() error { _, err := l.Resume(t.Context(), "", "t", time.Second); return err },
			"token: 1,048,577 bytes long; a token has at most 1,048,576": func() error {
				_, err := l.Resume(t.Context(), "k", strings.Repeat("t", 1<<20+1), time.Second)
				return err
			},
			"token is empty": func() error { _, err := l.Resume(t.Context(), "k", "", time.Second); return err },
			"ttl":            func() error { _, err := l.Resume(t.Context(), "k", "t", 0); return err },
			"Wait": func() error {
				_, err := l.Resume(t.Context(), "k", "t", time.Second, redlock.Wait(1))
				return err
			},
			"Owner": func() error {
				_, err := l.Resume(t.Context(), "k", "t", time.Second, redlock.Owner("me"))
				return err
			},
		} {
			requireNames(t, call(), want)
		}
	})
}

// The heir is a new process, so it has no run_id to compare with.
func TestANodeThatRestartsDuringTheResumptionOfANewProcessDoesNotCount(t *testing.T) {
	for at := 10 * time.Millisecond; at < 250*time.Millisecond; at += 10 * time.Millisecond {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			old := newToken("former")
			w.Nodes[0].Store("orders", old, 10*time.Second) // by a late renewal
			other := w.Hold(w.Open(), "orders", time.Minute)
			time.Sleep(time.Millisecond)
			w.Nodes[1].Delay(40 * time.Millisecond)
			heir := w.OpenNow()
			time.AfterFunc(at, func() {
				w.Nodes[1].Stop()
				w.Nodes[1].StartEmpty()
				w.Nodes[1].Store("orders", old, 10*time.Second) // by another late renewal
			})
			k, err := heir.Resume(t.Context(), "orders", old, 10*time.Second)
			if err == nil {
				t.Errorf("two holders, for %v and %v: the node restarted %v after the call began", k.Validity(), other.Validity(), at)
			}
		})
	}
}

// It forgets its vote, and the key is free there for another holder.
func TestANodeThatRestartsAfterItsVoteForAResumptionDoesNotCount(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		old := newToken("former")
		b := w.Open(seam.WithoutSlew.(redlock.Option)) // so that it can renew just before its key expires
		heir := w.Open(redlock.WithNodeTimeout(time.Second))
		w.Nodes[0].Store("orders", old, 15*time.Second) // by a late renewal
		begin := time.Now()
		at := func(d time.Duration) { time.Sleep(time.Until(begin.Add(d))) }
		other := w.Hold(b, "orders", 10*time.Second) // nodes 1 and 2
		at(9870 * time.Millisecond)
		w.Nodes[2].Delay(240 * time.Millisecond)
		at(9881 * time.Millisecond)
		var k *redlock.Lock
		done := world.Go(func() (err error) {
			k, err = heir.Resume(t.Context(), "orders", old, 10*time.Second)
			return err
		})
		at(9882 * time.Millisecond) // node 0 has voted
		w.Nodes[0].RestartEmpty()
		w.Nodes[0].Store("orders", other.Token(), 10*time.Second) // by a late renewal
		at(9892 * time.Millisecond)
		require.NoError(t, other.Renew(t.Context(), 10*time.Second)) // nodes 0 and 1
		at(10*time.Second + 500*time.Microsecond)
		require.Empty(t, w.Nodes[2].Value("orders"))
		w.Nodes[2].Store("orders", old, 10*time.Second) // by another late renewal
		if err := <-done; err == nil {
			t.Errorf("two holders, for %v and %v", k.Validity(), other.Validity())
		}
	})
}

func TestResumeTakesTheNextFenceAndEndsTheFormerHandle(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) { f.SetFence(t, "orders", 1<<52) }) // ahead of every clock
		first, l := w.Hold(w.Open(redlock.WithFencing()), "orders", time.Minute), w.Open(redlock.WithFencing())
		second, err := l.Resume(t.Context(), "orders", first.Token(), time.Minute)
		require.NoError(t, err)
		require.Equal(t, first.Fence()+1, second.Fence())
		require.ErrorIs(t, first.Renew(t.Context(), time.Minute), redlock.ErrLost)
		require.ErrorIs(t, first.Release(t.Context()), redlock.ErrLost)

		third, err := l.Resume(t.Context(), "orders", second.Token(), time.Minute)
		require.NoError(t, err)
		require.ErrorIs(t, second.Err(), redlock.ErrLost, "a handle of the same Locker ends at once")
		require.NoError(t, third.Release(t.Context()))
		require.Equal(t, first.Fence()+3, w.Hold(l, "orders", time.Minute).Fence())
	})
}

func TestOneOfSeveralResumersGetsTheLock(t *testing.T) {
	for i := range 15 {
		world.Run(t, 5, func(t *testing.T, w *world.World) {
			token := w.Hold(w.Open(), "orders", time.Minute).Token()
			heirs := []*redlock.Locker{w.Open(), w.Open(), w.Open()}
			w.Nodes[i%5].Server().Del("orders") // in turn, so also at the gate
			w.Each(func(f *world.Node) { f.Up.Spread(2*time.Millisecond, w.Dice.Split()) })
			var results []<-chan error
			for _, l := range heirs {
				results = append(results, world.Go(func() error {
					_, err := l.Resume(t.Context(), "orders", token, time.Minute)
					return err
				}))
			}
			holders := 0
			for _, result := range results {
				if err := <-result; err == nil {
					holders++
				} else {
					require.ErrorIs(t, err, redlock.ErrLost)
				}
			}
			require.Equal(t, 1, holders)
		})
	}
}

func TestReleasedLockCannotBeResumedWithinMinHold(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "nightly", 10*time.Second, redlock.MinHold(time.Hour))
		require.NoError(t, k.Release(t.Context()))
		l := w.Open()
		state := inspected(w, l, "nightly")
		require.Equal(t, k.Owner(), state.Owner)
		for _, token := range []string{k.Token(), state.Token} {
			_, err := l.Resume(t.Context(), "nightly", token, 10*time.Second)
			require.ErrorIs(t, err, redlock.ErrLost)
		}
		require.Greater(t, w.Nodes[0].TTL("nightly"), time.Hour-time.Second)
		_, err := l.TryAcquire(t.Context(), "nightly", time.Second, redlock.KeepToken())
		require.ErrorContains(t, err, "KeepToken")
	})
}

func TestReleaseDeletesTheFormerTokenWhereTheSwapWasMissed(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		former, l := w.Hold(w.Open(), "orders", time.Minute), w.Open()
		w.Nodes[0].Refuse(context.DeadlineExceeded)
		k, err := l.Resume(t.Context(), "orders", former.Token(), time.Minute)
		require.NoError(t, err)
		require.NoError(t, k.Release(t.Context()))
		w.Nodes[0].Refuse(nil)
		time.Sleep(2 * time.Second)
		w.RequireNoKey("orders")
	})
}

func TestKeepTokenKeepsTheFenceWhateverOtherNumbersTheNodesHave(t *testing.T) {
	for _, offsets := range [][3]int64{{5, 0, 0}, {0, 5, 0}, {-5, 0, 0}, {5, 9, 0}} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			k := w.Hold(w.Open(redlock.WithFencing()), "job", time.Minute)
			other := w.Open(redlock.WithFencing())
			for i, f := range w.Nodes {
				f.SetFence(t, "job", k.Fence()+offsets[i])
			}
			same, err := other.Resume(t.Context(), "job", k.Token(), time.Minute, redlock.KeepToken())
			require.NoError(t, err)
			require.Equal(t, k.Fence(), same.Fence(), "%v", offsets)
		})
	}
}

// The nodes run the command of Resume, but their answers come too late. The holder knows nothing of this, and still
// relies on its own TTL.
func TestFailedResumeWithAShorterTTLLeavesTheHolderProtected(t *testing.T) {
	for name, opts := range readerAndWriter {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				holder, next, rival := w.Hold(w.Open(), "orders", time.Minute, opts...), w.Open(), w.Open()
				w.Each(func(f *world.Node) { f.Mute() })
				_, err := next.Resume(t.Context(), "orders", holder.Token(), time.Second, redlock.KeepToken())
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				w.Each(func(f *world.Node) { f.Resume() })

				time.Sleep(5 * time.Second)
				require.NoError(t, holder.Err())
				requireRefused(t, rival)
			})
		})
	}
}

// Node 1 has lost the key, so the Resume needs node 2, which a new Locker reaches later than the others.
func TestResumeWaitsForANodeThatIsStillConnecting(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.Nodes[1].Server().Del("orders")
		w.Nodes[2].Delay(world.DefaultNodeTimeout * 2 / 3)
		_, err := w.OpenNow().Resume(t.Context(), "orders", k.Token(), time.Minute)
		require.NoError(t, err)
	})
}

// The nodes are busy when Resume asks which permit has the token. Permit 0 does not have it, but that is not a loss.
func TestResumeOfAPermitDuringAnOutageReportsNoLoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, token := w.Open(), newToken("former")
		w.Each(func(f *world.Node) {
			f.Store(wire.PermitNames("orders", 2)[1], token, time.Minute)
			failContaining(f, world.InspectScript.SHA, "BUSY")
		})
		_, err := l.Resume(t.Context(), "orders", token, time.Minute, redlock.Permits(2))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
	})
}

// Two rivals have swapped the token on one node each, and put it back. They refuse before the third node has answered.
func TestResumeOutlastsRivalsThatHaveSplitTheVotes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, token := w.Open(), newToken("former")
		gate := world.GateIndex(l, "orders")
		for _, f := range []*world.Node{w.Nodes[gate], w.Nodes[(gate+1)%3]} {
			f.Store("orders", newToken("rival"), time.Minute)
			time.AfterFunc(20*time.Millisecond, func() { f.Store("orders", token, time.Minute) })
		}
		w.Nodes[(gate+2)%3].Store("orders", token, time.Minute)
		w.Nodes[(gate+2)%3].Delay(50 * time.Millisecond)
		_, err := l.Resume(t.Context(), "orders", token, time.Minute)
		require.NoError(t, err)
	})
}

// The first node has the larger fence of a rival's failed attempt, so Resume asks all nodes for the holder's fence.
func TestKeepTokenGetsNoWrongFenceIfItsSurveyFails(t *testing.T) {
	for _, cancels := range []bool{false, true} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			k := w.Hold(w.Open(redlock.WithFencing()), "job", time.Minute)
			l := w.Open(redlock.WithFencing())
			w.Nodes[0].SetFence(t, "job", k.Fence()+5)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			for _, f := range w.Nodes[1:] {
				f.Fail(func(command string) string {
					if cancels && strings.Contains(command, world.InspectScript.SHA) {
						cancel()
					}
					return forbidding("EVALSHA " + world.InspectScript.SHA)(command)
				})
			}
			same, err := l.Resume(ctx, "job", k.Token(), time.Minute, redlock.KeepToken())
			if cancels {
				require.ErrorIs(t, err, context.Canceled)
				return
			}
			require.NoError(t, err)
			require.Equal(t, k.Fence(), same.Fence())
		})
	}
}

// A client that hides its connections notices a restart only by asking, which it must go on doing for its last lock.
func TestLockResumedWithKeepTokenIsRestoredAfterAnotherLockHasEnded(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		token := w.Hold(w.Open(), "job", time.Minute).Detach()
		l := w.OpenHidden()
		_, err := l.Resume(t.Context(), "job", token, time.Minute, redlock.KeepToken())
		require.NoError(t, err)
		require.NoError(t, w.Hold(l, "other", time.Minute).Release(t.Context()))
		time.Sleep(3 * time.Second)
		w.Nodes[0].RestartEmpty()
		time.Sleep(time.Second)
		require.Equal(t, token, w.Nodes[0].Value("job"))
	})
}

func TestResumedHoldIsKeptForItsNewMinHold(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		require.NoError(t, w.Hold(w.Open(), "orders", time.Minute, redlock.MinHold(time.Minute)).Release(t.Context()))
		hold := w.Nodes[0].Value("orders")
		k, err := w.Open().Resume(t.Context(), "orders", hold, time.Minute, redlock.KeepToken(), redlock.MinHold(time.Hour))
		require.NoError(t, err)
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(2 * time.Minute)
		requireRefused(t, w.Open())
	})
}
