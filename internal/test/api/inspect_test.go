package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// inspected is an Inspect that must not fail.
func inspected(w *world.World, l *redlock.Locker, key string) *redlock.State {
	w.T.Helper()
	s, err := l.Inspect(w.T.Context(), key)
	require.NoError(w.T, err)
	require.Len(w.T, s.Nodes, len(w.Nodes))
	for i, f := range w.Nodes {
		require.Equal(w.T, f.Addr, s.Nodes[i].Node)
	}
	return s
}

func TestInspectShowsTheHolderAndWhatEachNodeHolds(t *testing.T) {
	for _, n := range []int{1, 2, 3, 5} {
		world.Run(t, n, func(t *testing.T, w *world.World) {
			l := w.Open()
			require.Equal(t, "orders", inspected(w, l, "orders").Key)
			require.Equal(t, &redlock.State{Key: "orders", Nodes: missing(w)}, inspected(w, l, "orders"), "nobody has it")

			begin := time.Now()
			k := w.Hold(l, "orders", 10*time.Second, redlock.Owner("worker/7"))
			time.Sleep(time.Until(begin.Add(1500 * time.Millisecond))) // each node is asked so long after it was given the key
			want := &redlock.State{
				Key: "orders", Held: true, Token: k.Token(), Owner: "worker/7", TTL: 8500 * time.Millisecond,
			}
			for _, f := range w.Nodes {
				want.Nodes = append(want.Nodes,
					redlock.NodeState{Node: f.Addr, Token: k.Token(), TTL: 8500 * time.Millisecond})
			}
			got := inspected(w, l, "orders")
			want.Age = time.Since(begin.Truncate(time.Second))
			require.Equal(t, want, got)

			time.Sleep(time.Until(begin.Add(9999 * time.Millisecond)))
			require.Equal(t, time.Millisecond, inspected(w, l, "orders").TTL)
			time.Sleep(time.Until(begin.Add(10 * time.Second)))
			require.Equal(t, &redlock.State{Key: "orders", Nodes: missing(w)}, inspected(w, l, "orders"), "it expired")
		})
	}
}

func missing(w *world.World) (nodes []redlock.NodeState) {
	for _, f := range w.Nodes {
		nodes = append(nodes, redlock.NodeState{Node: f.Addr})
	}
	return nodes
}

func TestInspectShowsValuesOfOthersAndNamesWhatIsNoLock(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].Store("orders", "theirs", 30*time.Second)
		w.Nodes[1].Store("orders", "theirs", 0)
		w.Nodes[2].Store("orders", "theirs", 20*time.Second)
		_, err := w.Nodes[3].Server().Lpush("orders", "x")
		require.NoError(t, err)
		w.Nodes[3].Server().SetTTL("orders", time.Minute)
		s := inspected(w, l, "orders")
		require.True(t, s.Held)
		require.Equal(t, "theirs", s.Token)
		require.Empty(t, s.Owner)
		require.Equal(t, 20*time.Second-time.Millisecond, s.TTL, "the third largest; no expiry is the largest")
		require.Equal(t, redlock.NodeState{Node: w.Nodes[1].Addr, Token: "theirs", TTL: -1}, s.Nodes[1])
		require.EqualError(t, s.Nodes[3].Err, "holds a list, not a lock")
		require.Empty(t, s.Nodes[3].Token)
		require.Equal(t, time.Minute-time.Millisecond, s.Nodes[3].TTL, "whole milliseconds are left")
		require.Equal(t, redlock.NodeState{Node: w.Nodes[4].Addr}, s.Nodes[4])

		for i, f := range w.Nodes {
			f.Server().Del("orders")
			f.Server().HSet("orders", "field", fmt.Sprint(i))
		}
		s = inspected(w, l, "orders")
		require.False(t, s.Held)
		for _, n := range s.Nodes {
			require.EqualError(t, n.Err, "holds a hash, not a lock")
			require.EqualValues(t, -1, n.TTL)
		}

		w.Each(func(f *world.Node) { f.Store("picture", strings.Repeat("x", 100_000), 0) })
		for _, n := range inspected(w, l, "picture").Nodes {
			require.EqualError(t, n.Err, "holds a string of 100000 bytes, not a lock")
		}
	})
}

func TestInspectTellsTheNumberThatAQuorumHasReached(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		for i, fence := range []string{"7", "41", "40", "", "90"} {
			if i != 4 { // whose number is not that of the holder
				w.Nodes[i].Store("orders", "theirs", 30*time.Second)
			}
			if fence != "" {
				w.Nodes[i].Store("{orders}:redlock-fence", fence, 0)
			}
		}
		require.EqualValues(t, 7, inspected(w, l, "orders").Fence)

		w.Nodes[0].Store("{orders}:redlock-fence", "many", 0)
		s := inspected(w, l, "orders")
		require.EqualValues(t, 0, s.Fence)
		require.True(t, s.Held, "its token counts all the same")
		require.EqualError(t, s.Nodes[0].Err, `its fence "many" is not a number`)

		w.Nodes[0].Server().Del("{orders}:redlock-fence")
		w.Nodes[0].Server().HSet("{orders}:redlock-fence", "field", "7")
		s = inspected(w, l, "orders")
		require.EqualValues(t, 0, s.Fence)
		require.NoError(t, s.Nodes[0].Err)
		w.Nodes[1].Server().Del("orders")
		require.Zero(t, inspected(w, l, "orders").Fence, "there is no holder")
	})
}

func TestInspectTellsTheFenceOfTheHolder(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing())
		w.Nodes[1].Store("{orders}:redlock-fence", "9000000000000000", 0) // the others are raised to what follows
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		s := inspected(w, l, "orders")
		require.Equal(t, int64(9000000000000001), s.Fence)
		require.Equal(t, k.Fence(), s.Fence)
	})
}

func TestInspectLooksUnderThePrefixAndShowsTheCallersKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithKeyPrefix("app:"))
		for _, f := range w.Nodes {
			f.Store("orders", "another application's", time.Minute)
			f.Store("{orders}:redlock-fence", "1", 0)
			f.Store("{app:orders}:redlock-fence", "2", 0)
		}
		require.False(t, inspected(w, l, "orders").Held)
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		s := inspected(w, l, "orders")
		require.Equal(t, "orders", s.Key)
		require.Equal(t, k.Token(), s.Token)
		require.EqualValues(t, 2, s.Fence)
		w.Each(func(f *world.Node) { f.Hang() })
		_, err := l.Inspect(t.Context(), "orders")
		require.ErrorContains(t, err, `redlock: inspect "orders": no quorum`)
	})
}

func TestInspectSendsNothingThatWrites(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "held", time.Hour)
		for _, f := range w.Nodes {
			_, err := f.Server().Lpush("list", "x")
			require.NoError(t, err)
			f.Store("foreign", "theirs", 0)
			f.Store("{foreign}:redlock-fence", "7", 0)
		}
		time.Sleep(time.Millisecond)
		before := make(map[string]string)
		for _, f := range w.Nodes {
			before[f.Addr] = f.Server().Dump()
			f.Record()
		}
		for _, key := range []string{"held", "list", "foreign", "nobody's"} {
			inspected(w, l, key)
		}
		for _, f := range w.Nodes {
			var names []string
			for _, command := range f.Commands("") {
				name, _, _ := strings.Cut(command, " ")
				names = append(names, name)
			}
			slices.Sort(names)
			require.Equal(t, []string{"EVALSHA", "GET", "PTTL", "SCRIPT", "TYPE"}, slices.Compact(names))
			require.Equal(t, []string{"SCRIPT load " + world.InspectScript.Body}, f.Commands("SCRIPT "))
			require.Equal(t, before[f.Addr], f.Server().Dump())
		}
	})
}

func TestInspectIsAnsweredWhereTheScriptsVanished(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.Each((*world.Node).FlushScripts)
		begin := time.Now()
		require.True(t, inspected(w, l, "orders").Held)
		require.Less(t, time.Since(begin), time.Millisecond)
	})
}

func TestInspectsShareRoundTripsWithEachOtherAndComeAfterWhatWasQueuedBefore(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for i, f := range w.Nodes {
			f.Delay(time.Duration(10+i) * time.Millisecond)
		}
		begin := time.Now()
		var group sync.WaitGroup
		for i := range 100 {
			group.Go(func() {
				key := fmt.Sprint("k", i)
				k := w.Hold(l, key, 10*time.Second)
				require.Equal(t, k.Token(), inspected(w, l, key).Token, "on all nodes: the acquire was queued first")
				require.NoError(t, k.Release(t.Context()))
				require.False(t, inspected(w, l, key).Held)
			})
		}
		group.Wait()
		require.Less(t, time.Since(begin), 150*time.Millisecond, "a few round trips of 12 ms for 400 operations")
	})
}

func TestInspectTellsTheErrorOfANodeWithItsAdviceOnce(t *testing.T) {
	for _, refusedCommand := range []string{"EVALSHA", "GET"} { // the second within the script
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			w.Hold(l, "orders", 10*time.Second)
			time.Sleep(time.Millisecond)
			w.Nodes[1].Fail(forbidding(refusedCommand))
			for range 2 { // it answers: its breaker stays closed
				n := inspected(w, l, "orders").Nodes[1]
				require.Empty(t, n.Token)
				require.ErrorContains(t, n.Err, "the node's user needs")
				require.Equal(t, 1, strings.Count(n.Err.Error(), "the node's user needs"))
			}
		})
	}
}

func TestInspectWaitsForTheSlowestNodeThatCanAnswer(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.Nodes[3].Delay(150 * time.Millisecond)
		delay := w.Nodes[3].Up.Takes() + w.Nodes[3].Down.Takes()
		begin := time.Now()
		s := inspected(w, l, "orders")
		require.Equal(t, delay, time.Since(begin))
		for _, n := range s.Nodes {
			require.Equal(t, k.Token(), n.Token)
			require.NoError(t, n.Err)
		}
	})
}

func TestInspectIsBackAtTheNodeTimeoutWhenANodeHangsAndAtOnceWhenThatIsKnown(t *testing.T) {
	for name, c := range map[string]struct {
		open          func(w *world.World) *redlock.Locker
		first, second string
	}{
		"Open": {func(w *world.World) *redlock.Locker {
			return w.Open()
		}, "^" + noAnswer + "$", "^" + noAnswer + "$"},
		"New": {func(w *world.World) *redlock.Locker {
			return w.OpenDefault()
		}, "^" + noAnswer + "$", "^" + noAnswer + "$"},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := c.open(w)
				k := w.Hold(l, "orders", 10*time.Second)
				time.Sleep(time.Millisecond)
				w.Nodes[1].Hang()
				begin := time.Now()
				s := inspected(w, l, "orders")
				require.Equal(t, world.DefaultNodeTimeout, time.Since(begin))
				require.True(t, s.Held)
				require.Equal(t, k.Token(), s.Token)
				require.Equal(t, []string{k.Token(), "", k.Token()}, []string{s.Nodes[0].Token, s.Nodes[1].Token, s.Nodes[2].Token})
				require.Regexp(t, c.first, s.Nodes[1].Err.Error())
				synctest.Wait() // the worker of that node finds out at the same instant

				begin = time.Now()
				s = inspected(w, l, "orders")
				require.Less(t, time.Since(begin), time.Millisecond)
				require.True(t, s.Held)
				require.Regexp(t, c.second, s.Nodes[1].Err.Error())

				w.Nodes[1].Resume()
				time.Sleep(3 * time.Second)
				require.NoError(t, inspected(w, l, "orders").Nodes[1].Err)
			})
		})
	}
}

func TestInspectWithoutAQuorumShowsWhatIsKnownBesideTheError(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Hour)
		time.Sleep(time.Millisecond)
		for _, f := range w.Nodes[1:] {
			f.Stop()
		}
		for range 3 {
			begin := time.Now()
			s, err := l.Inspect(t.Context(), "orders")
			require.Less(t, time.Since(begin), time.Millisecond)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.False(t, s.Held, "one node says that it is, and that is not enough")
			require.Empty(t, s.Token)
			require.Equal(t, k.Token(), s.Nodes[0].Token)
			var q *redlock.QuorumError
			require.ErrorAs(t, err, &q)
			require.Equal(t, "inspect", q.Op)
			require.Equal(t, []string{"orders"}, q.Keys)
			require.Equal(t, []int{2, 1, 0, 2}, []int{q.Quorum, q.Granted, q.Refused, q.Failed})
			for i, n := range s.Nodes {
				require.Equal(t, redlock.NodeError{Node: n.Node, Err: n.Err}, q.Nodes[i])
				require.Equal(t, i > 0, n.Err != nil)
			}
			time.Sleep(time.Second)
		}
		_, err := l.Inspect(t.Context(), "orders")
		require.EqualError(t, err, `redlock: inspect "orders": no quorum (needs 2 of 3 nodes): `+
			`10.0.0.2:6379, 10.0.0.3:6379: dial tcp: connection refused`)
	})
}

func TestInspectOfNodesThatAreAllHungEndsAtTheNodeTimeout(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithNodeTimeout(70 * time.Millisecond))
		w.Each((*world.Node).Hang)
		begin := time.Now()
		s, err := l.Inspect(t.Context(), "orders")
		require.Equal(t, 70*time.Millisecond, time.Since(begin))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, context.DeadlineExceeded, "a node's timeout is not the caller's")
		var q *redlock.QuorumError
		require.ErrorAs(t, err, &q)
		require.Equal(t, 70*time.Millisecond, q.Elapsed)
		require.Equal(t, 3, q.Failed)
		for _, n := range s.Nodes {
			require.Error(t, n.Err)
		}
	})
}

// Three of five have answered, so there is no error, and yet nobody can tell.
func TestAKeyIsNotKnownToBeHeldWhileMissingAnswersMightCompleteAQuorum(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Hour)
		time.Sleep(time.Millisecond)
		w.Nodes[0].Server().Del("orders")
		w.Nodes[3].Hang()
		w.Nodes[4].Stop()
		s := inspected(w, l, "orders")
		require.False(t, s.Held)
		require.Empty(t, s.Token)
		require.Zero(t, s.TTL)
		require.Equal(t, k.Token(), s.Nodes[1].Token)
		w.Nodes[3].Resume()
		time.Sleep(3 * time.Second)
		require.True(t, inspected(w, l, "orders").Held)
	})
}

func TestAnEndedContextEndsInspect(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		ctx, cancel := context.WithCancel(t.Context())
		w.Nodes[2].Hang()
		time.AfterFunc(50*time.Millisecond, cancel)
		begin := time.Now()
		s, err := l.Inspect(ctx, "orders")
		require.Equal(t, 50*time.Millisecond, time.Since(begin))
		require.Nil(t, s)
		require.EqualError(t, err, `redlock: inspect "orders": context canceled`)
		require.ErrorIs(t, err, context.Canceled)

		s, err = l.Inspect(ctx, "too-late")
		require.Nil(t, s)
		require.ErrorIs(t, err, context.Canceled)
		time.Sleep(time.Millisecond)
		for _, f := range w.Nodes {
			require.Empty(t, f.Commands("too-late"), "nothing is sent for a caller who has left")
		}

		limited, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		_, err = l.Inspect(limited, "orders")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		w.Nodes[2].Resume() // and the worker tells nobody
		time.Sleep(3 * time.Second)
	})
}

func TestInspectRefusesAnEmptyKeyAndAClosedLocker(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		s, err := l.Inspect(t.Context(), "")
		require.Nil(t, s)
		require.EqualError(t, err, "redlock: key is empty")

		w.Nodes[2].Hang()
		var closing sync.WaitGroup
		closing.Go(func() {
			time.Sleep(50 * time.Millisecond)
			require.NoError(t, l.Close())
		})
		begin := time.Now()
		s = inspected(w, l, "orders")
		require.Equal(t, world.DefaultNodeTimeout, time.Since(begin), "Close waits for it")
		require.NoError(t, s.Nodes[0].Err)
		closing.Wait()

		s, err = l.Inspect(t.Context(), "orders")
		require.Nil(t, s)
		require.ErrorIs(t, err, redlock.ErrClosed)
		require.EqualError(t, err, `redlock: inspect "orders": locker closed`)
	})
}

// What the workers tell after Inspect has returned must meet nothing that the caller reads.
func TestAnswersThatComeAfterInspectChangeNoState(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.OpenDefault()
		w.Hold(l, "orders", time.Hour)
		w.Nodes[1].Mute()
		w.Nodes[2].Hang()
		s, err := l.Inspect(t.Context(), "orders")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		want := slices.Clone(s.Nodes)
		w.Each((*world.Node).Resume)
		for range 100 {
			time.Sleep(10 * time.Microsecond)
			require.Equal(t, want, s.Nodes)
		}
		time.Sleep(4 * time.Second)
		require.Equal(t, want, s.Nodes)
		require.True(t, inspected(w, l, "orders").Held)
	})
}

func TestAnInspectThatMeetsCloseIsRefusedOrComplete(t *testing.T) {
	for range 20 {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			k := w.Hold(l, "orders", time.Hour)
			time.Sleep(time.Millisecond)
			var group sync.WaitGroup
			for i := range 40 {
				group.Go(func() {
					if i == 20 {
						require.NoError(t, l.Close())
						return
					}
					s, err := l.Inspect(t.Context(), "orders")
					if err != nil {
						require.ErrorIs(t, err, redlock.ErrClosed)
						require.Nil(t, s)
						return
					}
					for _, n := range s.Nodes {
						require.NoError(t, n.Err)
						require.Equal(t, k.Token(), n.Token)
					}
				})
			}
			group.Wait()
		})
	}
}
