package api

import (
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// ahead returns the time of day d from now, as a fence.
func ahead(d time.Duration) int64 { return time.Now().Add(d).UnixMicro() }

// wallClockAhead makes a locker's time of day wrong by d.
func wallClockAhead(d time.Duration) redlock.Option {
	return world.WithClocks(world.Now, func() time.Time { return time.Now().Add(d) })
}

func TestFencesGrowFromGrantToGrant(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		lockers := []*redlock.Locker{w.Open(redlock.WithFencing()), w.Open(redlock.WithFencing())}
		last := int64(0)
		for i := range 50 {
			k := w.Hold(lockers[i%2], "orders", time.Minute)
			require.Greater(t, k.Fence(), last)
			last = k.Fence()
			require.NoError(t, k.Release(t.Context()))
		}
		require.InDelta(t, ahead(0), last, 1e6, "a time of day in µs")
		require.InDelta(t, defaultFenceLife, w.Nodes[0].TTL(fenceName("orders")), float64(time.Second))
		require.Zero(t, w.Hold(w.Open(), "other", time.Minute).Fence(), "without the option")
	})
}

func TestAFenceCostsOneRoundTripWhereTheNodesAgree(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing())
		for range 10 {
			begin := time.Now()
			k := w.Hold(l, "orders", time.Minute)
			require.Less(t, time.Since(begin), 250*time.Microsecond)
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(time.Millisecond)
		}
		require.Empty(t, w.Nodes[0].Commands(world.RenewScript.SHA))
	})
}

func TestNumbersThatDifferAreRaisedToOneOnAQuorum(t *testing.T) {
	for knows := range 3 { // the node that is heard first, second, or last
		world.Run(t, 5, func(t *testing.T, w *world.World) {
			l := w.Open(redlock.WithFencing())
			high := ahead(time.Hour) // of a locker whose clock runs ahead; only one node that is heard knows it
			w.Nodes[knows].SetFence(t, "orders", high)
			k := w.Hold(l, "orders", time.Minute)
			require.Equal(t, high+1, k.Fence())
			time.Sleep(time.Millisecond)
			stored := 0
			for _, f := range w.Nodes {
				if f.Fence("orders") == high+1 {
					stored++
				}
			}
			require.GreaterOrEqual(t, stored, 3)
			require.NoError(t, k.Release(t.Context()))
			w.Nodes[knows].Stop() // who alone knew it: the others go on from there
			require.Greater(t, w.Hold(l, "orders", time.Minute).Fence(), high+1)
		})
	}
}

func TestGrantsOfTheSameMicrosecondHaveDifferentFences(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		now := time.Now()
		l := w.Open(redlock.WithFencing(), world.WithClocks(world.Now, func() time.Time { return now }))
		for i := range int64(3) {
			k := w.Hold(l, "orders", time.Minute)
			require.Equal(t, now.UnixMicro()+i, k.Fence())
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(time.Millisecond)
		}
	})
}

func TestTheValidityOfARaisedFenceCountsFromTheFirstRound(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing())
		w.Each(func(f *world.Node) { f.Delay(50 * time.Millisecond) })
		w.Nodes[0].SetFence(t, "orders", ahead(time.Hour))
		w.Nodes[1].SetFence(t, "orders", ahead(2*time.Hour))
		begin := time.Now()
		k := w.Hold(l, "orders", 10*time.Second)
		require.Greater(t, time.Since(begin), 100*time.Millisecond, "two rounds")
		require.Equal(t, begin.Add(10*time.Second-902*time.Millisecond).Round(time.Millisecond), k.Until().Round(time.Millisecond))
	})
}

func TestAFenceThatCannotBeRaisedIsNoLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing())
		for i, f := range w.Nodes {
			f.SetFence(t, "orders", ahead(time.Duration(i+1)*time.Hour))
			f.FailPrefix("EVALSHA "+world.RenewScript.SHA, "ERR no")
		}
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "acquire")
		time.Sleep(time.Second)
		w.RequireNoKey("orders")
		require.Zero(t, l.Stats().Holding)
	})
}

func TestCloseEndsAnAcquireThatWouldRaiseItsFence(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing())
		for i, f := range w.Nodes {
			f.SetFence(t, "orders", ahead(time.Duration(i+1)*time.Hour))
			f.Delay(150 * time.Millisecond)
		}
		acquiring := world.Go(func() error { _, err := l.TryAcquire(t.Context(), "orders", time.Minute); return err })
		time.Sleep(10 * time.Millisecond)
		closed := world.Go(l.Close)
		err := <-acquiring
		require.ErrorIs(t, err, redlock.ErrClosed)
		require.ErrorIs(t, err, redlock.ErrNotAcquired)
		require.NoError(t, <-closed)
		w.RequireNoKey("orders")
	})
}

func TestFencesGrowWhileAMinorityForgets(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		fast := w.Open(redlock.WithFencing(), redlock.WithRestartGuard(redlock.GuardOff))
		slow := w.Open(redlock.WithFencing(), redlock.WithRestartGuard(redlock.GuardOff), wallClockAhead(-time.Second))
		last := int64(0)
		for i := range long.Size(15, 60) {
			l := fast
			if i%3 > 0 {
				l = slow
			}
			k, err := l.Acquire(t.Context(), "orders", time.Minute, redlock.Wait(10*time.Second))
			require.NoError(t, err)
			require.Greater(t, k.Fence(), last, "grant %d", i)
			last = k.Fence()
			time.Sleep(time.Millisecond) // all nodes have the number
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(time.Millisecond)
			for _, j := range []int{i % 5, (i + 2) % 5} {
				w.Nodes[j].Stop()
				w.Nodes[j].StartEmpty()
			}
			time.Sleep(time.Second)
			k, err = fast.Acquire(t.Context(), "orders", time.Minute, redlock.Wait(10*time.Second)) // stores it on them again
			require.NoError(t, err)
			require.Greater(t, k.Fence(), last)
			last = k.Fence()
			time.Sleep(time.Millisecond)
			require.NoError(t, k.Release(t.Context()))
		}
	})
}

func TestFencesGoOnFromTheTimeOfDayWhenAllIsForgotten(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing(), redlock.WithRestartGuard(redlock.GuardOff))
		k := w.Hold(l, "orders", time.Minute)
		first := k.Fence()
		require.NoError(t, k.Release(t.Context()))
		w.Each(func(f *world.Node) { f.Stop(); f.StartEmpty() })
		time.Sleep(time.Second)
		k, err := l.Acquire(t.Context(), "orders", time.Minute, redlock.Wait(10*time.Second))
		require.NoError(t, err)
		require.Greater(t, k.Fence(), first)
	})
}

func TestRenewalsRepairTheNumbersOfNodes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing(), redlock.WithRestartGuard(redlock.GuardOff))
		k := w.Hold(l, "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.Nodes[1].Server().Del(fenceName("orders"))
		w.Nodes[2].Stop()
		w.Nodes[2].StartEmpty()
		time.Sleep(time.Second)
		_ = k.Renew(t.Context(), time.Minute)
		time.Sleep(3 * time.Second)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		time.Sleep(time.Millisecond)
		for _, f := range w.Nodes {
			require.Equal(t, k.Fence(), f.Fence("orders"))
		}
	})
}

func TestSeveralKeysHaveOneFenceAboveAllOfTheirs(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing())
		high := ahead(time.Hour)
		w.Each(func(f *world.Node) { f.SetFence(t, "b", high) })
		k := w.HoldAll(l, []string{"a", "b"}, time.Minute)
		require.Equal(t, high+1, k.Fence())
		require.NoError(t, k.Release(t.Context()))
		require.Greater(t, w.Hold(l, "a", time.Minute).Fence(), high+1)
		require.Greater(t, w.Hold(l, "b", time.Minute).Fence(), high+1)
	})
}

func TestLocksThatWereWaitedForHaveFencesToo(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(redlock.WithFencing()), "orders", time.Minute)
		last := k.Fence()
		for range 5 {
			next := w.StartWaiting(w.Open(redlock.WithFencing()), "orders")
			require.NoError(t, k.Release(t.Context()))
			k = next.Granted(t)
			require.Greater(t, k.Fence(), last)
			last = k.Fence()
			time.Sleep(time.Millisecond)
			for _, f := range w.Nodes {
				require.Equal(t, last, f.Fence("orders"), "the gate has it too")
				require.Empty(t, f.Commands(world.RenewScript.SHA), "without another round")
			}
		}
	})
}

func TestAFenceGuardRefusesWhoeverIsOlderThanTheLast(t *testing.T) {
	var g redlock.FenceGuard
	for _, c := range []struct {
		key   string
		fence int64
		admit bool
	}{
		{"a", 0, false}, {"a", -1, false}, {"a", 5, true}, {"a", 5, true}, {"a", 4, false}, {"b", 1, true}, {"a", 9, true}, {"a", 5, false}, {"a", 9, true}, {"b", 1, true},
	} {
		require.Equal(t, c.admit, g.Admit(c.key, c.fence), "%v", c)
	}
	var group sync.WaitGroup
	var mu sync.Mutex
	admitted := make(map[string]int64)
	for i := range 20 {
		group.Go(func() {
			for f := range 200 {
				key := fmt.Sprint(f % 3)
				fence := int64(f*20 + i + 1)
				mu.Lock()
				if g.Admit("x"+key, fence) {
					if fence < admitted[key] {
						t.Errorf("%d after %d", fence, admitted[key])
					}
					admitted[key] = fence
				}
				mu.Unlock()
				g.Admit("y", fence)
			}
		})
	}
	group.Wait()
	require.False(t, g.Admit("y", 1))
}

// day is one of these tests: idle nodes are asked something every ten seconds, and real days take
// long even in virtual time.
const day = 24 * time.Minute

// numbersLive checks how long all nodes will keep the number of orders.
func numbersLive(w *world.World, life time.Duration) {
	w.T.Helper()
	time.Sleep(time.Millisecond)
	w.Each(func(f *world.Node) {
		require.InDelta(w.T, life, f.TTL(fenceName("orders")), float64(100*time.Millisecond), "%v", f.TTL(fenceName("orders")))
	})
}

func TestNumbersLiveAsLongAsTheOptionSaysButNoShorterThanTheLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing(), redlock.WithFenceLife(time.Hour))
		k := w.Hold(l, "orders", time.Minute)
		numbersLive(w, time.Hour)
		require.NoError(t, k.Renew(t.Context(), 3*time.Hour))
		numbersLive(w, 3*time.Hour)
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Millisecond)
		k = w.Hold(l, "orders", 2*time.Hour)
		numbersLive(w, 2*time.Hour)
		require.NoError(t, k.Release(t.Context()))
	})
}

// One client's clock is ten days ahead, once.
func TestTheNumberOfAClockThatWasAheadIsKeptUntilTheOthersHaveCaughtUp(t *testing.T) {
	long.Test(t)
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		life := redlock.WithFenceLife(7 * day) // as the default is in real days
		fast, l := w.Open(redlock.WithFencing(), life, wallClockAhead(10*day)), w.Open(redlock.WithFencing(), life)
		last := int64(0)
		grant := func(l *redlock.Locker) {
			t.Helper()
			k := w.Hold(l, "orders", time.Second)
			require.Greater(t, k.Fence(), last)
			last = k.Fence()
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(time.Millisecond)
		}
		grant(fast)
		numbersLive(w, 17*day)
		grant(l)
		numbersLive(w, 17*day)
		time.Sleep(7*day + time.Second)
		grant(l)
		numbersLive(w, 10*day-time.Second)
		time.Sleep(10*day - 2*time.Second)
		grant(l)
		numbersLive(w, 7*day)
		time.Sleep(7*day + time.Second)
		w.Each(func(f *world.Node) {
			require.Empty(t, f.Value(fenceName("orders")), "it is kept no longer than needed")
		})
		grant(l)
	})
}

func TestEachRenewalKeepsTheNumberAlive(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing(), redlock.WithFenceLife(7*time.Minute))
		k := w.Hold(l, "orders", 6*time.Minute)
		for range 2 { // together longer than the number lives
			time.Sleep(4 * time.Minute)
			require.NoError(t, k.Renew(t.Context(), 6*time.Minute))
			numbersLive(w, 7*time.Minute)
			w.Each(func(f *world.Node) { require.Equal(t, k.Fence(), f.Fence("orders")) })
		}
		fast := w.Open(redlock.WithFencing(), redlock.WithFenceLife(7*time.Minute), wallClockAhead(100*time.Minute))
		require.NoError(t, k.Release(t.Context()))
		k = w.Hold(fast, "orders", 6*time.Minute)
		time.Sleep(time.Minute)
		require.NoError(t, k.Renew(t.Context(), 6*time.Minute))
		numbersLive(w, 106*time.Minute)
		require.NoError(t, k.Release(t.Context()))
		k = w.Hold(fast, "orders", 6*time.Minute)
		w.Nodes[0].Server().Del(fenceName("orders"))
		require.NoError(t, k.Renew(t.Context(), 6*time.Minute))
		numbersLive(w, 107*time.Minute)
		_, err := l.Resume(t.Context(), "orders", k.Token(), 6*time.Minute)
		require.NoError(t, err)
		numbersLive(w, 107*time.Minute)
	})
}

func TestNumbersLiveLongWhereTheNodesDoNotTellTheTime(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) { f.Fail(forbidding("TIME")) })
		l := w.Open(redlock.WithFencing())
		k := w.Hold(l, "orders", time.Minute)
		numbersLive(w, 373*24*time.Hour)
		time.Sleep(30 * time.Second)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		numbersLive(w, 373*24*time.Hour)
	})
}

// What else stands in the place of a number gives way to a number, unless it is too large to count
// on from. Here Lua is not the one of a server: TestRealServersCountOnFromAnyValueButTheLargest has
// more values.
func TestOnlyValuesThatCannotBeCountedOnFromFailAVote(t *testing.T) {
	for value, full := range map[string]bool{
		"": false, "abc": false, "nan": false, "-nan": false, "1.5": false, "-7": false, "0x10": false, " 5 ": false, "-inf": false, "-1e300": false,
		"9007199254740991": true, "9007199254740992": true, "9007199254740993": true, "1.0e300": true,
		"2000000000000000.5": false, "9007199254740000": false,
	} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open(redlock.WithFencing())
			w.Each(func(f *world.Node) { require.NoError(t, f.Server().Set(fenceName("orders"), value)) })
			last := ahead(-time.Second)
			for range 3 {
				k, err := l.TryAcquire(t.Context(), "orders", time.Minute)
				if full {
					require.ErrorIs(t, err, redlock.ErrNoQuorum, "%q", value)
					require.ErrorContains(t, err, "2^53")
					require.ErrorContains(t, err, "set this machine's clock if it is wrong; or else delete {key}:redlock-fence")
					time.Sleep(time.Second)
					w.RequireNoKey("orders")
					require.Equal(t, 3, w.Count(fenceName("orders"), value), "it is left alone")
					continue
				}
				require.NoError(t, err, "%q", value)
				require.Greater(t, k.Fence(), last, "%q", value)
				last = k.Fence()
				require.NoError(t, k.Renew(t.Context(), time.Minute))
				time.Sleep(time.Millisecond)
				require.Equal(t, 3, w.Count(fenceName("orders"), fmt.Sprint(last)), "%q", value)
				require.NoError(t, k.Release(t.Context()))
			}
		})
	}
}

// Lua cannot count beyond 2⁵³, and a fence that started over would be rejected by the resource.
func TestTheLargestNumberIsGivenAndNoneAfterIt(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing())
		w.Each(func(f *world.Node) { f.SetFence(t, "orders", wire.MaxFence-1) })
		k := w.Hold(l, "orders", time.Minute)
		require.Equal(t, int64(wire.MaxFence), k.Fence())
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		time.Sleep(time.Millisecond)
		_, err := l.Resume(t.Context(), "orders", k.Token(), time.Minute)
		require.ErrorContains(t, err, "2^53")
		again, err := l.Resume(t.Context(), "orders", k.Token(), time.Minute, redlock.KeepToken())
		require.NoError(t, err)
		require.Equal(t, k.Fence(), again.Fence())
		require.NoError(t, again.Release(t.Context()))
		time.Sleep(time.Millisecond)
		for _, f := range w.Nodes {
			require.Equal(t, fmt.Sprint(int64(wire.MaxFence)), f.Value(fenceName("orders")))
			require.Greater(t, f.TTL(fenceName("orders")), 200*365*24*time.Hour)
		}
		_, err = l.TryAcquireAll(t.Context(), []string{"others", "orders"}, time.Minute)
		require.ErrorContains(t, err, "number of key 1 of 2 (sorted) would be 2^53")
	})
}

func TestAClockBeyondTheLargestNumberGetsNoLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var year atomic.Int32
		year.Store(2300)
		today := func() time.Time { return time.Date(int(year.Load()), 1, 1, 0, 0, 0, 0, time.UTC) }
		l, plain := w.Open(redlock.WithFencing(), world.WithClocks(world.Now, today)), w.Open()
		k := w.Hold(plain, "orders", time.Minute)
		_, err := l.TryAcquire(t.Context(), "free", time.Minute)
		require.ErrorContains(t, err, "set this machine's clock")
		_, err = l.Resume(t.Context(), "orders", k.Token(), time.Minute)
		require.ErrorContains(t, err, "set this machine's clock")
		w.Each(func(f *world.Node) {
			require.Empty(t, f.Value(fenceName("free")))
			require.Empty(t, f.Value(fenceName("orders")))
		})
		year.Store(1969)
		require.EqualValues(t, 1, w.Hold(l, "free", time.Minute).Fence())
	})
}

func TestANumberThatIsTooLargeEndsNoLockThatIsHeld(t *testing.T) {
	for _, value := range []string{"9007199254740992", "1000000000000000000", "1.0e300"} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open(redlock.WithFencing())
			k := w.Hold(l, "orders", time.Minute)
			time.Sleep(time.Millisecond)
			w.Each(func(f *world.Node) { require.NoError(t, f.Server().Set(fenceName("orders"), value)) })
			for range 3 {
				time.Sleep(30 * time.Second)
				require.NoError(t, k.Renew(t.Context(), time.Minute), "%q", value)
				time.Sleep(time.Millisecond)
				require.Equal(t, 3, w.Count(fenceName("orders"), value), "no smaller one takes the place of %q: %q, %v", value, w.Nodes[0].Value(fenceName("orders")), w.Nodes[0].TTL(fenceName("orders")))
			}
			_, err := l.Resume(t.Context(), "orders", k.Token(), time.Hour)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, "number of key 1 of 1 (sorted) is 2^53 or more")
			require.ErrorContains(t, err, "delete {key}:redlock-fence")
			w.Each(func(f *world.Node) { require.Less(t, f.TTL("orders"), time.Hour, "nothing is done") })
			require.NoError(t, k.Err())
			require.NoError(t, k.Release(t.Context()))
		})
	}
}

func TestFenceOfTheFirstFormatIsContinuedAndLeftUnchanged(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing())
		for key, first := range map[string]string{"orders": "{orders}:fence", "{a}b": "{a}b:fence"} {
			const number int64 = 1 << 52
			w.Each(func(f *world.Node) { f.Store(first, fmt.Sprint(number), time.Hour) })
			for grant := range int64(2) {
				k := w.Hold(l, key, time.Minute)
				require.Equal(t, number+1+grant, k.Fence())
				require.NoError(t, k.Renew(t.Context(), time.Minute))
				require.NoError(t, k.Release(t.Context()))
			}
			require.Equal(t, 3, w.Count(first, fmt.Sprint(number)), "the key may be the application's own")
			w.Each(func(f *world.Node) { require.LessOrEqual(t, f.TTL(first), time.Hour) })
		}
		w.Nodes[0].Store("{garden}:fence", "wooden", time.Hour)
		w.Hold(l, "garden", time.Minute)
		require.Equal(t, "wooden", w.Nodes[0].Value("{garden}:fence"))
		require.Empty(t, w.Nodes[1].Value("{garden}:fence"))
	})
}

func TestTheLifeOfNumbersIsBounded(t *testing.T) {
	for _, d := range []time.Duration{0, -1, time.Second - 1, maxTTL + 1} {
		_, err := redlock.New(nil, redlock.WithFencing(), redlock.WithFenceLife(d))
		requireNames(t, err, "WithFenceLife", d.String(), "1s … 366 days")
		_, err = redlock.New(nil, redlock.WithFenceLife(d))
		requireNames(t, err, "WithFenceLife", "without WithFencing")
	}
	for _, d := range []time.Duration{time.Second, maxTTL} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			l := w.OpenDefault(redlock.WithFenceLife(d), redlock.WithFencing())
			if strconv.IntSize < 64 {
				return // the option is accepted, but the nodes in memory cannot store a fence
			}
			w.Hold(l, "orders", 500*time.Millisecond)
			require.InDelta(t, d, w.Nodes[0].TTL(fenceName("orders")), float64(time.Millisecond))
		})
	}
}

// Both copies are executed. The second one finds its token, and neither makes nor takes a number of
// its own.
func TestRepeatedAcquireHasItsFenceOnAQuorum(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing())
		time.Sleep(4 * time.Second)
		w.Each(cutOnce)
		first := w.Hold(l, "orders", time.Minute)
		time.Sleep(50 * time.Millisecond)
		require.GreaterOrEqual(t, w.Count(fenceName("orders"), fmt.Sprint(first.Fence())), 2)
		require.NoError(t, first.Release(t.Context()))
		next := w.Hold(l, "orders", time.Minute)
		require.Greater(t, next.Fence(), first.Fence())
	})
}

// The fence would expire after a second, but Inspect and Resume need it for as long as the lock is held.
func TestFenceLivesAtLeastAsLongAsItsLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing(), redlock.WithFenceLife(time.Second))
		k := w.Hold(l, "orders", time.Minute)
		for _, after := range []string{"the grant", "a renewal"} {
			time.Sleep(50 * time.Second)
			state := inspected(w, l, "orders")
			require.Equal(t, k.Fence(), state.Fence, "after %s", after)
			require.NoError(t, k.Renew(t.Context(), time.Minute))
		}
	})
}

// The renewals of the first handle leave the longer TTL of the second alone, and must leave its fence alone too.
func TestRenewalWithAShorterTTLDoesNotEndTheFenceBeforeItsLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing(), redlock.WithFenceLife(time.Second))
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		other := w.Open(redlock.WithFencing(), redlock.WithFenceLife(time.Second))
		_, err := other.Resume(t.Context(), "orders", k.Token(), time.Hour, redlock.KeepToken())
		require.NoError(t, err)
		time.Sleep(10 * time.Second)
		require.Positive(t, l.Stats().Renewed)
		require.NoError(t, l.Close())

		time.Sleep(time.Minute)
		state := inspected(w, other, "orders")
		require.Equal(t, k.Token(), state.Token)
		require.Equal(t, k.Fence(), state.Fence)
	})
}

// openForConfirmation returns a Locker whose next acquire of "orders" finds different fences, and confirms the larger
// one from 600 ms until 1.2 s after its start. Both rounds need nodes 0 and 2, and node 0 answers at once.
func openForConfirmation(t *testing.T, w *world.World) *redlock.Locker {
	l := w.Open(redlock.WithFencing(), redlock.WithNodeTimeout(time.Second))
	w.Nodes[0].SetFence(t, "orders", ahead(time.Hour))
	w.Nodes[1].Stop()
	w.Nodes[2].Delay(600 * time.Millisecond)
	return l
}

func TestAVoteForAConfirmationEndsWithTheNodeThatGaveIt(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := openForConfirmation(t, w)
		time.AfterFunc(1100*time.Millisecond, w.Nodes[0].RestartEmpty)
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
	})
}

// By then it is too late for another attempt.
func TestAConfirmationIsRepeatedIfItsConnectionBreaks(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := openForConfirmation(t, w)
		time.AfterFunc(1100*time.Millisecond, func() {
			w.Nodes[2].Delay(0)
			w.Nodes[0].Cut()
		})
		k, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
		require.Equal(t, 2, w.Count("orders", k.Token()))
	})
}

// Two nodes have restarted with their keys, so they have no vote on an acquire, but do on a Resume.
func TestYoungNodesConfirmTheFenceOfAResumedLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		former := w.Hold(w.Open(redlock.WithFencing()), "orders", time.Minute)
		token := former.Detach()
		time.Sleep(time.Second)
		w.Nodes[0].Restart()
		w.Nodes[1].Restart()
		time.Sleep(5 * time.Second)
		k, err := w.Open(redlock.WithFencing()).Resume(t.Context(), "orders", token, time.Minute)
		require.NoError(t, err)
		require.Greater(t, k.Fence(), former.Fence())
	})
}
