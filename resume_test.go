package redlock

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/fakenode"
)

func TestResumeAdoptsALockThatIsHeld(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		former := w.hold(w.open(WithOwner("first:1"), WithKeyPrefix("lock:")), "orders", 10*time.Second)
		time.Sleep(5 * time.Second)
		l := w.open(WithOwner("second:2"), WithKeyPrefix("lock:"))
		begin := time.Now()
		k, err := l.Resume(t.Context(), "orders", former.Token(), 20*time.Second, AutoRenew(), MaxHold(time.Minute))
		require.NoError(t, err)
		require.NotEqual(t, former.Token(), k.Token())
		require.Equal(t, "first:1", k.Owner())
		require.Equal(t, "orders", k.Key())
		require.Equal(t, begin.Add(20*time.Second-202*time.Millisecond), k.Until())
		time.Sleep(time.Millisecond)
		require.Equal(t, 3, k.Nodes())
		require.Equal(t, 1, l.Stats().Holding)
		require.InDelta(t, 20*time.Second, w.nodes[2].TTL("lock:orders"), float64(2*time.Millisecond))
		time.Sleep(30 * time.Second)
		require.NoError(t, k.Err(), "renewed")
		require.NoError(t, k.Release(t.Context()))
		w.keyless("lock:orders")
	})
}

func TestResumeNeedsAQuorumThatStillHoldsTheToken(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(w.open(), "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.nodes[0].Server().Del("orders")
		again, err := l.Resume(t.Context(), "orders", k.Token(), 10*time.Second)
		require.NoError(t, err, "two of three have it")
		require.Empty(t, w.nodes[0].Value("orders"), "a node that lost it is healed by renewals, not by this")
		require.NoError(t, again.Renew(t.Context(), 10*time.Second))
		time.Sleep(time.Millisecond)
		k = again
		require.Equal(t, 3, w.count("orders", k.Token()))

		w.nodes[0].Server().Del("orders")
		w.nodes[1].Server().Del("orders")
		_, err = l.Resume(t.Context(), "orders", k.Token(), 10*time.Second)
		require.ErrorIs(t, err, ErrLost)
		require.ErrorContains(t, err, "resume")
		require.NotErrorIs(t, err, ErrNotAcquired)
		time.Sleep(time.Second)
		require.Equal(t, 1, w.count("orders", k.Token()), "nothing is set, nothing deleted")
	})
}

func TestResumeOfALockThatAnotherHoldsIsALossAndTouchesNothing(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", time.Minute)
		for _, token := range []string{"theirs", "me/AAAAAAAAAAAAAAAAAAAAAA"} {
			_, err := l.Resume(t.Context(), "orders", token, time.Hour)
			require.ErrorIs(t, err, ErrLost)
		}
		time.Sleep(time.Second)
		require.Equal(t, 3, w.count("orders", k.Token()))
		require.LessOrEqual(t, w.nodes[0].TTL("orders"), time.Minute)
		require.NoError(t, k.Release(t.Context()))
	})
}

// The node may have forgotten another holder, and have the token from a late renewal.
func TestANodeThatRestartsDuringAResumptionDoesNotCount(t *testing.T) {
	noticed := false
	for range 20 { // in some worlds the node is dialled before it is up again, and does not count for that
		inWorld(t, 3, func(t *testing.T, w *world) {
			holder, heir := w.open(), w.open()
			k := w.hold(holder, "orders", 10*time.Second)
			w.nodes[2].Hang()
			w.nodes[1].Delay(40 * time.Millisecond)
			time.AfterFunc(10*time.Millisecond, func() {
				w.nodes[1].Stop()
				w.nodes[1].StartEmpty()
				require.NoError(t, w.nodes[1].Server().Set("orders", k.Token()))
			})
			_, err := heir.Resume(t.Context(), "orders", k.Token(), 10*time.Second)
			require.ErrorIs(t, err, ErrNoQuorum)
			noticed = noticed || strings.Contains(err.Error(), "restarted during the call")
			time.Sleep(time.Second)
			_, err = heir.Resume(t.Context(), "orders", k.Token(), 10*time.Second)
			require.NoError(t, err, "a restart before the call does not matter")
		})
	}
	require.True(t, noticed)
}

func TestAResumeThatFailsForOutagesLeavesTheLockToItsHolder(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		former := w.hold(w.open(), "orders", time.Minute)
		l := w.open()
		for name, fault := range map[string]func(*fakeNode){"hung": (*fakeNode).Hang, "mute": (*fakeNode).Mute} {
			for _, f := range w.nodes[1:] {
				fault(f)
			}
			_, err := l.Resume(t.Context(), "orders", former.Token(), time.Minute)
			require.ErrorIs(t, err, ErrNoQuorum, name)
			w.all((*fakeNode).Resume)
			time.Sleep(10 * time.Second)
			require.Equal(t, 3, w.count("orders", former.Token()), "%s: what was under way deletes nothing later on", name)
			require.NoError(t, former.Renew(t.Context(), time.Minute))
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Microsecond, cancel)
		_, err := l.Resume(ctx, "orders", former.Token(), time.Minute)
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, err, ErrNoQuorum)
		time.Sleep(time.Second)
		require.Equal(t, 3, w.count("orders", former.Token()))
		require.Zero(t, l.Stats().Holding)
		require.NoError(t, l.Close())
		_, err = l.Resume(t.Context(), "orders", former.Token(), time.Minute)
		require.ErrorIs(t, err, ErrClosed)
	})
}

// Otherwise the key would stay for the former holder's TTL if the new one crashed.
func TestAResumeWithAShorterTTLEndsTheKeySooner(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Hour)
		heir, err := w.open().Resume(t.Context(), "orders", k.Token(), 10*time.Second, MaxHold(10*time.Second))
		require.NoError(t, err)
		require.Greater(t, heir.Validity(), 9*time.Second)
		<-heir.Done()
		time.Sleep(time.Second)
		w.hold(w.open(), "orders", time.Minute)
	})
}

// The holder still counts on the life that it gave the keys.
func TestAResumeThatFailsShortensNoLife(t *testing.T) {
	for _, opts := range [][]Option{nil, {WithFencing()}} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			holder, heir, third := w.open(opts...), w.open(opts...), w.open(opts...)
			k := w.hold(holder, "orders", time.Minute)
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(150*time.Microsecond, cancel)
			_, err := heir.Resume(ctx, "orders", k.Token(), 10*time.Second)
			require.ErrorIs(t, err, ErrNoQuorum)
			time.Sleep(11 * time.Second)
			_, err = third.TryAcquire(t.Context(), "orders", time.Minute)
			require.ErrorIs(t, err, ErrHeld)
			require.Greater(t, k.Validity(), 48*time.Second)
			require.NoError(t, k.Renew(t.Context(), time.Minute))
			require.Equal(t, 3, w.count("orders", k.Token()))
			require.NoError(t, k.Release(t.Context()))
			w.hold(third, "orders", time.Minute)
		})
	}
}

// A resumption shortens the key's life in a second round. Then the former holder must not go on.
func TestAResumeThatMayHaveShortenedTheLifeDoesNotFail(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k, heir := w.hold(w.open(), "orders", time.Minute), w.open()
		w.all(func(f *fakeNode) { f.Delay(10 * time.Millisecond) })
		time.AfterFunc(25*time.Millisecond, func() { _ = heir.Close() })
		again, err := heir.Resume(t.Context(), "orders", k.Token(), 10*time.Second)
		require.NoError(t, err)
		require.ErrorIs(t, again.Err(), ErrLost)
		time.Sleep(10 * time.Millisecond)
		require.LessOrEqual(t, w.nodes[0].TTL("orders"), 10*time.Second)
	})
}

// What was closed without a release lives out its ttl: it may be somebody else's by now.
func TestTheFormerLockerDeletesNothingOfALockThatWasHandedOn(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		first, l := w.open(), w.open()
		w.nodes[2].Mute() // it stores the key, and does not tell
		former := w.hold(first, "orders", time.Minute)
		k, err := l.Resume(t.Context(), "orders", former.Token(), time.Minute, KeepToken())
		require.NoError(t, err)
		closed := underWay(first.Close)
		time.Sleep(10 * time.Millisecond)
		w.nodes[2].Cut() // the outcome there is not known when the former handle has ended
		w.nodes[2].Resume()
		require.NoError(t, <-closed)
		time.Sleep(3 * time.Second)
		require.Equal(t, 3, w.count("orders", k.Token()))
		require.NoError(t, k.Err())
	})
}

func TestAResumedLockIsLostLikeAnyOther(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		former := w.hold(w.open(), "orders", time.Minute)
		k, err := w.open().Resume(t.Context(), "orders", former.Token(), time.Second)
		require.NoError(t, err)
		w.all((*fakeNode).Hang)
		<-k.Done()
		require.ErrorIs(t, k.Err(), ErrLost)
		require.Zero(t, time.Since(k.Until()))
	})
}

func TestKeepTokenKeepsTheFence(t *testing.T) {
	inWorld(t, 5, func(t *testing.T, w *world) {
		former := w.hold(w.open(WithFencing()), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		l := w.open(WithFencing())
		k, err := l.Resume(t.Context(), "orders", former.Token(), time.Minute, KeepToken())
		require.NoError(t, err)
		require.Equal(t, former.Fence(), k.Fence())

		w.nodes[3].setNumber(t, "orders", former.Fence()+7) // a late grant was given more there
		k, err = l.Resume(t.Context(), "orders", former.Token(), time.Minute, KeepToken())
		require.NoError(t, err)
		require.GreaterOrEqual(t, k.Fence(), former.Fence())
		stored := 0
		for _, f := range w.nodes {
			if f.number("orders") >= k.Fence() {
				stored++
			}
		}
		require.GreaterOrEqual(t, stored, 3, "so that the next one is larger")

		plain := w.hold(w.open(), "plain", time.Minute)
		k, err = l.Resume(t.Context(), "plain", plain.Token(), time.Minute, KeepToken())
		require.NoError(t, err)
		require.Positive(t, k.Fence())
		require.NoError(t, k.Release(t.Context()))
		require.Greater(t, w.hold(l, "plain", time.Minute).Fence(), k.Fence())
	})
}

func TestBadArgumentsOfResumeAreNamedAndNothingIsSent(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		l := w.openSilent()
		for want, call := range map[string]func() error{
			"key is empty": func() error { _, err := l.Resume(t.Context(), "", "t", time.Second); return err },
			"token: 1,048,577 bytes long; a token has at most 1,048,576": func() error {
				_, err := l.Resume(t.Context(), "k", strings.Repeat("t", 1<<20+1), time.Second)
				return err
			},
			"token is empty": func() error { _, err := l.Resume(t.Context(), "k", "", time.Second); return err },
			"ttl":            func() error { _, err := l.Resume(t.Context(), "k", "t", 0); return err },
			"Wait":           func() error { _, err := l.Resume(t.Context(), "k", "t", time.Second, Wait(1)); return err },
			"Owner":          func() error { _, err := l.Resume(t.Context(), "k", "t", time.Second, Owner("me")); return err },
		} {
			requireNames(t, call(), want)
		}
	})
}

func TestTheOwnerOfATokenOfThisLibrary(t *testing.T) {
	for token, owner := range map[string]string{
		"host:1/AAAAAAAAAAAAAAAAAAAA-_": "host:1", "a/b/AAAAAAAAAAAAAAAAAAAAAA": "a/b", "/AAAAAAAAAAAAAAAAAAAAAA": "",
		"host:1/short": "", "AAAAAAAAAAAAAAAAAAAAAA": "", "host:1/AAAAAAAAAAAAAAAAAAAA+=": "", "": "", "mm2VqJ8yZ0/a1b2c3d4e5f6g7h8i9": "",
	} {
		require.Equal(t, owner, ownerOf(token), token)
	}
	require.Equal(t, "me", ownerOf(newToken("me")))
}

// The lock may have been given any ttl before, and nobody tells.
func TestAReleaseOfAResumedLockIsOwedForTheLongestTTLThereIs(t *testing.T) {
	for name, c := range map[string]struct {
		options []Option
		until   time.Duration // for so long a node that was down gets the release
	}{
		"":           {nil, 366 * 24 * time.Hour},
		"WithMaxTTL": {[]Option{WithMaxTTL(time.Hour)}, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				former, l := w.open(), w.open(c.options...)
				k := w.hold(former, "orders", time.Hour)
				time.Sleep(100 * time.Millisecond)
				w.nodes[2].Refuse(fakenode.ErrRefused)
				_ = w.hold(l, "other", time.Minute).Release(t.Context()) // learns that the node is down
				time.Sleep(time.Second)
				require.False(t, l.Stats().Nodes[2].Up)
				resumed, err := l.Resume(t.Context(), "orders", k.Token(), 10*time.Second)
				require.NoError(t, err)
				expires := resumed.expiry().Since(l.clock())
				require.InDelta(t, expires, c.until, float64(c.until)/50)
				require.Greater(t, expires, c.until)
				require.NoError(t, resumed.Release(t.Context()))
				time.Sleep(30 * time.Second)
				w.nodes[2].Refuse(nil)
				time.Sleep(10 * time.Second)
				w.keyless("orders")
			})
		})
	}
}

// The heir is a new process, so it has no run_id to compare with.
func TestANodeThatRestartsDuringTheResumptionOfANewProcessDoesNotCount(t *testing.T) {
	for at := 10 * time.Millisecond; at < 250*time.Millisecond; at += 10 * time.Millisecond {
		inWorld(t, 3, func(t *testing.T, w *world) {
			old := newToken("former")
			w.nodes[0].store("orders", old, 10*time.Second) // by a late renewal
			other := w.hold(w.open(), "orders", time.Minute)
			time.Sleep(time.Millisecond)
			w.nodes[1].Delay(40 * time.Millisecond)
			heir := w.openNow()
			time.AfterFunc(at, func() {
				w.nodes[1].Stop()
				w.nodes[1].StartEmpty()
				w.nodes[1].store("orders", old, 10*time.Second) // by another late renewal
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
	inWorld(t, 3, func(t *testing.T, w *world) {
		old := newToken("former")
		b, heir := w.open(), w.open(WithNodeTimeout(time.Second))
		w.nodes[0].store("orders", old, 15*time.Second) // by a late renewal
		begin := time.Now()
		at := func(d time.Duration) { time.Sleep(time.Until(begin.Add(d))) }
		other := w.hold(b, "orders", 10*time.Second) // nodes 1 and 2
		at(9870 * time.Millisecond)
		w.nodes[2].Delay(240 * time.Millisecond)
		at(9881 * time.Millisecond)
		var k *Lock
		done := underWay(func() (err error) {
			k, err = heir.Resume(t.Context(), "orders", old, 10*time.Second)
			return err
		})
		at(9882 * time.Millisecond) // node 0 has voted
		w.nodes[0].RestartEmpty()
		w.nodes[0].store("orders", other.Token(), 10*time.Second) // by a late renewal
		at(9892 * time.Millisecond)
		require.NoError(t, other.Renew(t.Context(), 10*time.Second)) // nodes 0 and 1
		at(10*time.Second + 500*time.Microsecond)
		require.Empty(t, w.nodes[2].Value("orders"))
		w.nodes[2].store("orders", old, 10*time.Second) // by another late renewal
		if err := <-done; err == nil {
			t.Errorf("two holders, for %v and %v", k.Validity(), other.Validity())
		}
	})
}

func TestResumeTakesTheNextFenceAndEndsTheFormerHandle(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		w.all(func(f *fakeNode) { f.setNumber(t, "orders", 1<<52) }) // ahead of every clock
		first, l := w.hold(w.open(WithFencing()), "orders", time.Minute), w.open(WithFencing())
		second, err := l.Resume(t.Context(), "orders", first.Token(), time.Minute)
		require.NoError(t, err)
		require.Equal(t, first.Fence()+1, second.Fence())
		require.ErrorIs(t, first.Renew(t.Context(), time.Minute), ErrLost)
		require.ErrorIs(t, first.Release(t.Context()), ErrLost)

		third, err := l.Resume(t.Context(), "orders", second.Token(), time.Minute)
		require.NoError(t, err)
		require.ErrorIs(t, second.Err(), ErrLost, "a handle of the same Locker ends at once")
		require.NoError(t, third.Release(t.Context()))
		require.Equal(t, first.Fence()+3, w.hold(l, "orders", time.Minute).Fence())
	})
}

func TestOneOfSeveralResumersGetsTheLock(t *testing.T) {
	for i := range 15 {
		inWorld(t, 5, func(t *testing.T, w *world) {
			token := w.hold(w.open(), "orders", time.Minute).Token()
			heirs := []*Locker{w.open(), w.open(), w.open()}
			w.nodes[i%5].Server().Del("orders") // in turn, so also at the gate
			w.all(func(f *fakeNode) { f.Up.Spread(2 * time.Millisecond) })
			var results []<-chan error
			for _, l := range heirs {
				results = append(results, underWay(func() error {
					_, err := l.Resume(t.Context(), "orders", token, time.Minute)
					return err
				}))
			}
			holders := 0
			for _, result := range results {
				if err := <-result; err == nil {
					holders++
				} else {
					require.ErrorIs(t, err, ErrLost)
				}
			}
			require.Equal(t, 1, holders)
		})
	}
}

func TestReleasedLockCannotBeResumedWithinMinHold(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "nightly", 10*time.Second, MinHold(time.Hour))
		require.NoError(t, k.Release(t.Context()))
		l := w.open()
		state, err := l.Inspect(t.Context(), "nightly")
		require.NoError(t, err)
		require.Equal(t, k.Owner(), state.Owner)
		for _, token := range []string{k.Token(), state.Token} {
			_, err = l.Resume(t.Context(), "nightly", token, 10*time.Second)
			require.ErrorIs(t, err, ErrLost)
		}
		require.Greater(t, w.nodes[0].TTL("nightly"), time.Hour-time.Second)
		_, err = l.TryAcquire(t.Context(), "nightly", time.Second, KeepToken())
		require.ErrorContains(t, err, "KeepToken")
	})
}

func TestReleaseDeletesTheFormerTokenWhereTheSwapWasMissed(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		former, l := w.hold(w.open(), "orders", time.Minute), w.open()
		w.nodes[0].Refuse(context.DeadlineExceeded)
		k, err := l.Resume(t.Context(), "orders", former.Token(), time.Minute)
		require.NoError(t, err)
		require.NoError(t, k.Release(t.Context()))
		w.nodes[0].Refuse(nil)
		time.Sleep(2 * time.Second)
		w.keyless("orders")
	})
}

func TestKeepTokenKeepsTheFenceWhateverOtherNumbersTheNodesHave(t *testing.T) {
	for _, offsets := range [][3]int64{{5, 0, 0}, {0, 5, 0}, {-5, 0, 0}, {5, 9, 0}} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			k := w.hold(w.open(WithFencing()), "job", time.Minute)
			other := w.open(WithFencing())
			for i, f := range w.nodes {
				f.setNumber(t, "job", k.Fence()+offsets[i])
			}
			same, err := other.Resume(t.Context(), "job", k.Token(), time.Minute, KeepToken())
			require.NoError(t, err)
			require.Equal(t, k.Fence(), same.Fence(), "%v", offsets)
		})
	}
}

func TestHandlesOfOneTokenEndTogether(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		resume := func(key, token string, opts ...AcquireOption) *Lock {
			k, err := l.Resume(t.Context(), key, token, time.Minute, opts...)
			require.NoError(t, err)
			return k
		}
		for last := range 4 {
			first := w.hold(l, "job", time.Minute)
			handles := []*Lock{first, resume("job", first.Token(), KeepToken()), resume("job", first.Token(), KeepToken())}
			if last == len(handles) {
				handles = append(handles, resume("job", first.Token()))
			}
			require.NoError(t, handles[last].Release(t.Context()))
			for _, k := range handles {
				require.Error(t, k.Err())
			}
		}
		require.Empty(t, l.shared)

		token := w.holdAll(l, []string{"a", "b"}, time.Minute).Token()
		a, b := resume("a", token, KeepToken()), resume("b", token, KeepToken())
		require.NoError(t, a.Release(t.Context()))
		require.NoError(t, b.Err(), "another key is another lock")
	})
}
