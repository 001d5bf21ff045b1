package redlock

import (
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

// number returns what a node stores as the fence of key, 0 for nothing.
func (f *fakeNode) number(key string) int64 {
	n, _ := strconv.ParseInt(f.Value(fenceName(key)), 10, 64)
	return n
}

func (f *fakeNode) setNumber(t *testing.T, key string, n int64) {
	t.Helper()
	require.NoError(t, f.Server().Set(fenceName(key), strconv.FormatInt(n, 10)))
}

// ahead returns the time of day d from now, as a fence.
func ahead(d time.Duration) int64 { return time.Now().Add(d).UnixMicro() }

// wallClockAhead makes a locker's time of day wrong by d.
func wallClockAhead(d time.Duration) Option {
	return withClocks(virtualNow, func() time.Time { return time.Now().Add(d) })
}

func TestFencesGrowFromGrantToGrant(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		lockers := []*Locker{w.open(WithFencing()), w.open(WithFencing())}
		last := int64(0)
		for i := range 50 {
			k := w.hold(lockers[i%2], "orders", time.Minute)
			require.Greater(t, k.Fence(), last)
			last = k.Fence()
			require.NoError(t, k.Release(t.Context()))
		}
		require.InDelta(t, ahead(0), last, 1e6, "a time of day in µs")
		require.InDelta(t, defaultFenceLife, w.nodes[0].TTL(fenceName("orders")), float64(time.Second))
		require.Zero(t, w.hold(w.open(), "other", time.Minute).Fence(), "without the option")
	})
}

func TestAFenceCostsOneRoundTripWhereTheNodesAgree(t *testing.T) {
	inWorld(t, 5, func(t *testing.T, w *world) {
		l := w.open(WithFencing())
		for range 10 {
			begin := time.Now()
			k := w.hold(l, "orders", time.Minute)
			require.Less(t, time.Since(begin), 250*time.Microsecond)
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(time.Millisecond)
		}
		require.Empty(t, w.nodes[0].Commands(renewScript.SHA))
	})
}

func TestNumbersThatDifferAreRaisedToOneOnAQuorum(t *testing.T) {
	for knows := range 3 { // the node that is heard first, second, or last
		inWorld(t, 5, func(t *testing.T, w *world) {
			l := w.open(WithFencing())
			high := ahead(time.Hour) // of a locker whose clock runs ahead; only one node that is heard knows it
			w.nodes[knows].setNumber(t, "orders", high)
			k := w.hold(l, "orders", time.Minute)
			require.Equal(t, high+1, k.Fence())
			time.Sleep(time.Millisecond)
			stored := 0
			for _, f := range w.nodes {
				if f.number("orders") == high+1 {
					stored++
				}
			}
			require.GreaterOrEqual(t, stored, 3)
			require.NoError(t, k.Release(t.Context()))
			w.nodes[knows].Stop() // who alone knew it: the others go on from there
			require.Greater(t, w.hold(l, "orders", time.Minute).Fence(), high+1)
		})
	}
}

func TestGrantsOfTheSameMicrosecondHaveDifferentFences(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		now := time.Now()
		l := w.open(WithFencing(), withClocks(virtualNow, func() time.Time { return now }))
		for i := range int64(3) {
			k := w.hold(l, "orders", time.Minute)
			require.Equal(t, now.UnixMicro()+i, k.Fence())
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(time.Millisecond)
		}
	})
}

func TestTheValidityOfARaisedFenceCountsFromTheFirstRound(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithFencing())
		w.all(func(f *fakeNode) { f.Delay(50 * time.Millisecond) })
		w.nodes[0].setNumber(t, "orders", ahead(time.Hour))
		w.nodes[1].setNumber(t, "orders", ahead(2*time.Hour))
		begin := time.Now()
		k := w.hold(l, "orders", 10*time.Second)
		require.Greater(t, time.Since(begin), 100*time.Millisecond, "two rounds")
		require.Equal(t, begin.Add(10*time.Second-102*time.Millisecond).Round(time.Millisecond), k.Until().Round(time.Millisecond))
	})
}

func TestAFenceThatCannotBeRaisedIsNoLock(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithFencing())
		for i, f := range w.nodes {
			f.setNumber(t, "orders", ahead(time.Duration(i+1)*time.Hour))
			f.Fail(func(command string) string {
				if len(command) > 50 && command[:7] == "EVALSHA" && command[8:48] == renewScript.SHA {
					return "ERR no"
				}
				return ""
			})
		}
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, ErrNoQuorum)
		require.ErrorContains(t, err, "acquire")
		time.Sleep(time.Second)
		w.keyless("orders")
		require.Zero(t, l.Stats().Holding)
	})
}

func TestCloseEndsAnAcquireThatWouldRaiseItsFence(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithFencing())
		for i, f := range w.nodes {
			f.setNumber(t, "orders", ahead(time.Duration(i+1)*time.Hour))
			f.Delay(150 * time.Millisecond)
		}
		acquiring := underWay(func() error { _, err := l.TryAcquire(t.Context(), "orders", time.Minute); return err })
		time.Sleep(10 * time.Millisecond)
		closed := underWay(l.Close)
		err := <-acquiring
		require.ErrorIs(t, err, ErrClosed)
		require.ErrorIs(t, err, ErrNotAcquired)
		require.NoError(t, <-closed)
		w.keyless("orders")
	})
}

func TestFencesGrowWhileAMinorityForgets(t *testing.T) {
	inWorld(t, 5, func(t *testing.T, w *world) {
		fast := w.open(WithFencing(), WithRestartGuard(GuardOff))
		slow := w.open(WithFencing(), WithRestartGuard(GuardOff), wallClockAhead(-time.Second))
		last := int64(0)
		for i := range 60 {
			l := fast
			if i%3 > 0 {
				l = slow
			}
			k, err := l.Acquire(t.Context(), "orders", time.Minute, Wait(10*time.Second))
			require.NoError(t, err)
			require.Greater(t, k.Fence(), last, "grant %d", i)
			last = k.Fence()
			time.Sleep(time.Millisecond) // all nodes have the number
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(time.Millisecond)
			for _, j := range []int{i % 5, (i + 2) % 5} {
				w.nodes[j].Stop()
				w.nodes[j].StartEmpty()
			}
			time.Sleep(time.Second)
			k, err = fast.Acquire(t.Context(), "orders", time.Minute, Wait(10*time.Second)) // stores it on them again
			require.NoError(t, err)
			require.Greater(t, k.Fence(), last)
			last = k.Fence()
			time.Sleep(time.Millisecond)
			require.NoError(t, k.Release(t.Context()))
		}
	})
}

func TestFencesGoOnFromTheTimeOfDayWhenAllIsForgotten(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithFencing(), WithRestartGuard(GuardOff))
		k := w.hold(l, "orders", time.Minute)
		first := k.Fence()
		require.NoError(t, k.Release(t.Context()))
		w.all(func(f *fakeNode) { f.Stop(); f.StartEmpty() })
		time.Sleep(time.Second)
		k, err := l.Acquire(t.Context(), "orders", time.Minute, Wait(10*time.Second))
		require.NoError(t, err)
		require.Greater(t, k.Fence(), first)
	})
}

func TestRenewalsRepairTheNumbersOfNodes(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithFencing(), WithRestartGuard(GuardOff))
		k := w.hold(l, "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.nodes[1].Server().Del(fenceName("orders"))
		w.nodes[2].Stop()
		w.nodes[2].StartEmpty()
		time.Sleep(time.Second)
		_ = k.Renew(t.Context(), time.Minute)
		time.Sleep(3 * time.Second)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		time.Sleep(time.Millisecond)
		for _, f := range w.nodes {
			require.Equal(t, k.Fence(), f.number("orders"))
		}
	})
}

func TestSeveralKeysHaveOneFenceAboveAllOfTheirs(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithFencing())
		high := ahead(time.Hour)
		w.all(func(f *fakeNode) { f.setNumber(t, "b", high) })
		k := w.holdAll(l, []string{"a", "b"}, time.Minute)
		require.Equal(t, high+1, k.Fence())
		require.NoError(t, k.Release(t.Context()))
		require.Greater(t, w.hold(l, "a", time.Minute).Fence(), high+1)
		require.Greater(t, w.hold(l, "b", time.Minute).Fence(), high+1)
	})
}

func TestLocksThatWereWaitedForHaveFencesToo(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(WithFencing()), "orders", time.Minute)
		last := k.Fence()
		for range 5 {
			next := w.waits(w.open(WithFencing()), "orders")
			require.NoError(t, k.Release(t.Context()))
			k = next.granted(t)
			require.Greater(t, k.Fence(), last)
			last = k.Fence()
			time.Sleep(time.Millisecond)
			for _, f := range w.nodes {
				require.Equal(t, last, f.number("orders"), "the gate has it too")
				require.Empty(t, f.Commands(renewScript.SHA), "without another round")
			}
		}
	})
}

func TestAFenceGuardRefusesWhoeverIsOlderThanTheLast(t *testing.T) {
	var g FenceGuard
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

func TestTheLifeOfNumbersIsBounded(t *testing.T) {
	for _, d := range []time.Duration{0, -1, time.Second - 1, maxTTL + 1} {
		_, err := newConfig([]Option{WithFencing(), WithFenceLife(d)})
		requireNames(t, err, "WithFenceLife", d.String(), "1s … 8784h0m0s")
		_, err = newConfig([]Option{WithFenceLife(d)})
		requireNames(t, err, "WithFenceLife", "without WithFencing")
	}
	for _, d := range []time.Duration{time.Second, maxTTL} {
		c, err := newConfig([]Option{WithFenceLife(d), WithFencing()})
		require.NoError(t, err)
		require.Equal(t, d, c.fenceLife)
	}
}

// numbersLive checks how long all nodes will keep the number of orders.
func (w *world) numbersLive(life time.Duration) {
	w.t.Helper()
	time.Sleep(time.Millisecond)
	w.all(func(f *fakeNode) {
		require.InDelta(w.t, life, f.TTL(fenceName("orders")), float64(100*time.Millisecond), "%v", f.TTL(fenceName("orders")))
	})
}

func TestNumbersLiveAsLongAsTheOptionSaysButNoShorterThanTheLock(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithFencing(), WithFenceLife(time.Hour))
		k := w.hold(l, "orders", time.Minute)
		w.numbersLive(time.Hour)
		require.NoError(t, k.Renew(t.Context(), 3*time.Hour))
		w.numbersLive(3 * time.Hour)
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Millisecond)
		k = w.hold(l, "orders", 2*time.Hour)
		w.numbersLive(2 * time.Hour)
		require.NoError(t, k.Release(t.Context()))
	})
}

// One client's clock is ten days ahead, once.
func TestTheNumberOfAClockThatWasAheadIsKeptUntilTheOthersHaveCaughtUp(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		life := WithFenceLife(7 * day) // as the default is in real days
		fast, l := w.open(WithFencing(), life, wallClockAhead(10*day)), w.open(WithFencing(), life)
		last := int64(0)
		grant := func(l *Locker) {
			t.Helper()
			k := w.hold(l, "orders", time.Second)
			require.Greater(t, k.Fence(), last)
			last = k.Fence()
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(time.Millisecond)
		}
		grant(fast)
		w.numbersLive(17 * day)
		grant(l)
		w.numbersLive(17 * day)
		time.Sleep(7*day + time.Second)
		grant(l)
		w.numbersLive(10*day - time.Second)
		time.Sleep(10*day - 2*time.Second)
		grant(l)
		w.numbersLive(7 * day)
		time.Sleep(7*day + time.Second)
		w.all(func(f *fakeNode) { require.Empty(t, f.Value(fenceName("orders")), "it is kept no longer than needed") })
		grant(l)
	})
}

func TestEachRenewalKeepsTheNumberAlive(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithFencing(), WithFenceLife(7*time.Minute))
		k := w.hold(l, "orders", 6*time.Minute)
		for range 2 { // together longer than the number lives
			time.Sleep(4 * time.Minute)
			require.NoError(t, k.Renew(t.Context(), 6*time.Minute))
			w.numbersLive(7 * time.Minute)
			w.all(func(f *fakeNode) { require.Equal(t, k.Fence(), f.number("orders")) })
		}
		fast := w.open(WithFencing(), WithFenceLife(7*time.Minute), wallClockAhead(100*time.Minute))
		require.NoError(t, k.Release(t.Context()))
		k = w.hold(fast, "orders", 6*time.Minute)
		time.Sleep(time.Minute)
		require.NoError(t, k.Renew(t.Context(), 6*time.Minute))
		w.numbersLive(106 * time.Minute)
		require.NoError(t, k.Release(t.Context()))
		k = w.hold(fast, "orders", 6*time.Minute)
		w.nodes[0].Server().Del(fenceName("orders"))
		require.NoError(t, k.Renew(t.Context(), 6*time.Minute))
		w.numbersLive(107 * time.Minute)
		_, err := l.Resume(t.Context(), "orders", k.Token(), 6*time.Minute)
		require.NoError(t, err)
		w.numbersLive(107 * time.Minute)
	})
}

func TestNumbersLiveLongWhereTheNodesDoNotTellTheTime(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		w.all(func(f *fakeNode) { f.Fail(forbidding("TIME")) })
		l := w.open(WithFencing())
		k := w.hold(l, "orders", time.Minute)
		w.numbersLive(373 * 24 * time.Hour)
		time.Sleep(30 * time.Second)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		w.numbersLive(373 * 24 * time.Hour)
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
		inWorld(t, 3, func(t *testing.T, w *world) {
			l := w.open(WithFencing())
			w.all(func(f *fakeNode) { require.NoError(t, f.Server().Set(fenceName("orders"), value)) })
			last := ahead(-time.Second)
			for range 3 {
				k, err := l.TryAcquire(t.Context(), "orders", time.Minute)
				if full {
					require.ErrorIs(t, err, ErrNoQuorum, "%q", value)
					require.ErrorContains(t, err, "2^53")
					require.ErrorContains(t, err, "set this machine's clock if it is wrong; or else delete {key}:redlock-fence")
					time.Sleep(time.Second)
					w.keyless("orders")
					require.Equal(t, 3, w.count(fenceName("orders"), value), "it is left alone")
					continue
				}
				require.NoError(t, err, "%q", value)
				require.Greater(t, k.Fence(), last, "%q", value)
				last = k.Fence()
				require.NoError(t, k.Renew(t.Context(), time.Minute))
				time.Sleep(time.Millisecond)
				require.Equal(t, 3, w.count(fenceName("orders"), fmt.Sprint(last)), "%q", value)
				require.NoError(t, k.Release(t.Context()))
			}
		})
	}
}

// Lua cannot count beyond 2⁵³, and a fence that started over would be rejected by the resource.
func TestTheLargestNumberIsGivenAndNoneAfterIt(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithFencing())
		w.all(func(f *fakeNode) { f.setNumber(t, "orders", wire.MaxFence-1) })
		k := w.hold(l, "orders", time.Minute)
		require.Equal(t, int64(wire.MaxFence), k.Fence())
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		time.Sleep(time.Millisecond)
		_, err := l.Resume(t.Context(), "orders", k.Token(), time.Minute)
		require.ErrorContains(t, err, "2^53")
		again, err := l.Resume(t.Context(), "orders", k.Token(), time.Minute, KeepToken())
		require.NoError(t, err)
		require.Equal(t, k.Fence(), again.Fence())
		require.NoError(t, again.Release(t.Context()))
		time.Sleep(time.Millisecond)
		for _, f := range w.nodes {
			require.Equal(t, fmt.Sprint(int64(wire.MaxFence)), f.Value(fenceName("orders")))
			require.Greater(t, f.TTL(fenceName("orders")), 200*365*24*time.Hour)
		}
		_, err = l.TryAcquireAll(t.Context(), []string{"others", "orders"}, time.Minute)
		require.ErrorContains(t, err, "number of key 1 of 2 (sorted) would be 2^53")
	})
}

func TestAClockBeyondTheLargestNumberGetsNoLock(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		var year atomic.Int32
		year.Store(2300)
		today := func() time.Time { return time.Date(int(year.Load()), 1, 1, 0, 0, 0, 0, time.UTC) }
		l, plain := w.open(WithFencing(), withClocks(virtualNow, today)), w.open()
		k := w.hold(plain, "orders", time.Minute)
		_, err := l.TryAcquire(t.Context(), "free", time.Minute)
		require.ErrorContains(t, err, "set this machine's clock")
		_, err = l.Resume(t.Context(), "orders", k.Token(), time.Minute)
		require.ErrorContains(t, err, "set this machine's clock")
		w.all(func(f *fakeNode) {
			require.Empty(t, f.Value(fenceName("free")))
			require.Empty(t, f.Value(fenceName("orders")))
		})
		year.Store(1969)
		require.EqualValues(t, 1, w.hold(l, "free", time.Minute).Fence())
	})
}

func TestANumberThatIsTooLargeEndsNoLockThatIsHeld(t *testing.T) {
	for _, value := range []string{"9007199254740992", "1000000000000000000", "1.0e300"} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			l := w.open(WithFencing())
			k := w.hold(l, "orders", time.Minute)
			time.Sleep(time.Millisecond)
			w.all(func(f *fakeNode) { require.NoError(t, f.Server().Set(fenceName("orders"), value)) })
			for range 3 {
				time.Sleep(30 * time.Second)
				require.NoError(t, k.Renew(t.Context(), time.Minute), "%q", value)
				time.Sleep(time.Millisecond)
				require.Equal(t, 3, w.count(fenceName("orders"), value), "no smaller one takes the place of %q: %q, %v", value, w.nodes[0].Value(fenceName("orders")), w.nodes[0].TTL(fenceName("orders")))
			}
			_, err := l.Resume(t.Context(), "orders", k.Token(), time.Hour)
			require.ErrorIs(t, err, ErrNoQuorum)
			require.ErrorContains(t, err, "number of key 1 of 1 (sorted) is 2^53 or more")
			require.ErrorContains(t, err, "delete {key}:redlock-fence")
			w.all(func(f *fakeNode) { require.Less(t, f.TTL("orders"), time.Hour, "nothing is done") })
			require.NoError(t, k.Err())
			require.NoError(t, k.Release(t.Context()))
		})
	}
}

func TestFenceOfTheFirstFormatIsContinued(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithFencing())
		for key, first := range map[string]string{"orders": "{orders}:fence", "{a}b": "{a}b:fence"} {
			for _, number := range []int64{1 << 52, 1<<52 + 9} { // a client of that format goes on counting
				w.all(func(f *fakeNode) { f.store(first, fmt.Sprint(number), time.Hour) })
				k := w.hold(l, key, time.Minute)
				require.Equal(t, number+1, k.Fence())
				require.NoError(t, k.Release(t.Context()))
				require.Equal(t, 3, w.count(first, fmt.Sprint(number+1)))
			}
		}
		w.nodes[0].store("{garden}:fence", "wooden", time.Hour)
		w.hold(l, "garden", time.Minute)
		require.Equal(t, "wooden", w.nodes[0].Value("{garden}:fence"))
		require.Empty(t, w.nodes[1].Value("{garden}:fence"))
	})
}
