package api

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// openAway makes a locker with links of its own to the nodes.
func openAway(w *world.World, links func(node int) (up, down time.Duration), opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	return w.OpenAt(endpointsAway(w, links), opts...)
}

// endpointsAway returns the nodes behind new links.
func endpointsAway(w *world.World, links func(node int) (up, down time.Duration)) []world.Endpoint {
	endpoints := w.Endpoints()
	for i, f := range w.Nodes {
		up, down := links(i)
		upLink, downLink := fakenode.NewLink(up), fakenode.NewLink(down)
		endpoints[i].Dial = func(context.Context, string, string) (net.Conn, error) {
			return f.DialOver(upLink, downLink)
		}
	}
	return endpoints
}

// race is a number of lockers at some distance from the nodes.
type race struct {
	lockers, nodes int
	away           time.Duration // one way
	zones          bool          // each locker has one node near
}

func (c race) String() string {
	return fmt.Sprintf("%d lockers, %d nodes, %v away, zones %v", c.lockers, c.nodes, c.away, c.zones)
}

func (c race) open(w *world.World, seed uint64, opts ...redlock.Option) []*redlock.Locker {
	dice := rand.New(rand.NewPCG(seed, 1))
	lockers := make([]*redlock.Locker, c.lockers)
	for j := range lockers {
		lockers[j] = openAway(w, func(i int) (up, down time.Duration) {
			// What wakes at the same virtual instant runs in any order.
			least := time.Duration(50_000 + dice.IntN(20_000))
			switch {
			case !c.zones:
				return least + time.Duration(dice.Float64()*2*float64(c.away)), least + time.Duration(dice.Float64()*2*float64(c.away))
			case j%c.nodes == i:
				return least, least
			}
			return least + c.away, least + c.away
		}, opts...)
	}
	for range 20 { // all have met their nodes
		time.Sleep(20 * time.Millisecond)
	}
	synctest.Wait()
	return lockers
}

// ask lets all lockers ask at the same moment, and returns the locks and the other errors than
// ErrHeld.
func ask(
	lockers []*redlock.Locker, acquire func(j int, l *redlock.Locker) (*redlock.Lock, error),
) (locks []*redlock.Lock, errs []error, longest time.Duration) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	begin := time.Now()
	for j, l := range lockers {
		wg.Go(func() {
			k, err := acquire(j, l)
			mu.Lock()
			defer mu.Unlock()
			longest = max(longest, time.Since(begin))
			switch {
			case err == nil:
				locks = append(locks, k)
			case !errors.Is(err, redlock.ErrHeld):
				errs = append(errs, err)
			}
		})
	}
	wg.Wait()
	return locks, errs, longest
}

func races() (all []race) {
	for _, lockers := range []int{2, 3, 5, 12, 20} {
		for nodes := 1; nodes <= 5; nodes++ {
			for _, away := range []time.Duration{0, 500 * time.Microsecond, time.Millisecond, 15 * time.Millisecond} {
				all = append(all, race{lockers, nodes, away, true}, race{lockers, nodes, away, false})
			}
		}
	}
	return all
}

func TestOfCallersThatAskTogetherForAFreeKeyOneGetsIt(t *testing.T) {
	rounds, slow := 0, 0
	for n, c := range races() {
		if n%long.Size(25, 5) != 0 {
			continue
		}
		world.Run(t, c.nodes, func(t *testing.T, w *world.World) {
			lockers := c.open(w, uint64(n))
			fenced := c.open(w, uint64(n), redlock.WithFencing())
			for round := range 5 {
				key := fmt.Sprint("key", round)
				locks, errs, longest := ask(lockers, func(j int, l *redlock.Locker) (*redlock.Lock, error) {
					switch round {
					case 1:
						return fenced[j].TryAcquire(t.Context(), key, 10*time.Second)
					case 2:
						return l.TryAcquireAll(t.Context(), [][]string{{"a", "b", "c"}, {"c", "b", "a"}}[j%2], 10*time.Second)
					case 3:
						return l.Acquire(t.Context(), key, 10*time.Second, redlock.Wait(time.Millisecond))
					}
					return l.TryAcquire(t.Context(), key, 10*time.Second)
				})
				rounds++
				if longest >= world.DefaultNodeTimeout {
					slow++
				}
				if len(locks) != 1 || len(errs) > 0 {
					t.Errorf("%v, round %d: %d grants after %v, %v", c, round, len(locks), longest, errs)
				}
				for _, k := range locks {
					require.NoError(t, k.Release(t.Context()))
				}
				time.Sleep(time.Second)
			}
		})
	}
	t.Logf("%d rounds, %d took a node timeout", rounds, slow)
}

func TestATieIsSettledWithAMinorityDown(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		for _, lockers := range []int{3, 12} {
			world.Run(t, nodes, func(t *testing.T, w *world.World) {
				for _, f := range w.Nodes[:nodes/2] {
					f.Stop()
				}
				all := race{lockers, nodes, time.Millisecond, true}.open(w, 1)
				for i := range 5 {
					locks, errs, _ := ask(all, func(_ int, l *redlock.Locker) (*redlock.Lock, error) {
						return l.TryAcquire(t.Context(), fmt.Sprint("key", i), 10*time.Second)
					})
					require.Len(t, locks, 1)
					require.Empty(t, errs)
					time.Sleep(time.Second)
				}
			})
		}
	}
}

// Three others have a vote each, and give it up. The gate hangs, and a new process does not know that.
func TestATieIsSettledThoughTheGateHangsDuringTheFirstContact(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		gate := w.GateOf(w.Open(), "job")
		gate.Hang()
		others := 0
		for _, f := range w.Nodes {
			if f != gate && others < 3 {
				others++
				f.Store("job", fmt.Sprint("other", others), 20*time.Millisecond)
				f.Delay(time.Millisecond) // the vote of the fourth comes first
			}
		}
		l, begin := w.OpenNow(), time.Now()
		w.Hold(l, "job", 10*time.Second)
		require.Less(t, time.Since(begin), 100*time.Millisecond)
	})
}

// The first contact with the silent node outlasts the default Wait by more than two node timeouts.
func TestAWaitersFirstTieIsSettledHoweverLongItsFirstContactTakes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].Hang()
		w.Nodes[1].Store("job", "rival", 5*world.DefaultNodeTimeout+20*time.Millisecond)
		w.Nodes[1].Delay(time.Millisecond)
		_, err := w.OpenNow().Acquire(t.Context(), "job", 20*time.Second)
		require.NoError(t, err)
	})
}

// Each direction takes 5 ms.
func TestAHeldKeyIsRefusedAtOnceAndAfterAVoteOneRoundTripLater(t *testing.T) {
	for name, c := range map[string]struct {
		missing    []int // nodes that lost the key
		roundTrips int
	}{
		"on all nodes":          {nil, 1},
		"on all but one":        {[]int{0}, 2},
		"on a bare quorum":      {[]int{1, 3}, 2},
		"on a quorum, not that": {[]int{0, 2}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 5, func(t *testing.T, w *world.World) {
				holder, l := w.Open(), w.Open()
				k := w.Hold(holder, "orders", time.Minute)
				time.Sleep(time.Second)
				for _, i := range c.missing {
					w.Nodes[i].Server().Del("orders")
				}
				w.Each(func(f *world.Node) { f.Delay(10 * time.Millisecond) })
				begin := time.Now()
				_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
				require.ErrorIs(t, err, redlock.ErrHeld)
				require.InDelta(t, time.Duration(c.roundTrips)*10*time.Millisecond, time.Since(begin), float64(time.Millisecond))
				time.Sleep(time.Second)
				require.Equal(t, 5-len(c.missing), w.Count("orders", k.Token()))
				for _, i := range c.missing {
					require.Empty(t, w.Nodes[i].Value("orders"), "what was tried is undone")
				}
			})
		})
	}
}

// Two tokens of others share the nodes for good, as of callers that crashed: nobody wins, and
// nobody waits for long.
func TestATieThatCannotBeSettledEndsAfterTheNodeTimeout(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for i, token := range []string{"x/1", "y/2"} {
			require.NoError(t, w.Nodes[1+i].Server().Set("orders", token))
		}
		begin := time.Now()
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.GreaterOrEqual(t, time.Since(begin), world.DefaultNodeTimeout)
		require.Less(t, time.Since(begin), world.DefaultNodeTimeout+50*time.Millisecond)
		require.Less(t, len(w.Nodes[0].Commands("orders")), 200, "it tries ever more slowly")
		time.Sleep(time.Second)
		require.Empty(t, w.Nodes[0].Value("orders"))
	})
}

// Nodes that answer with an error leave no quorum that could be shared.
func TestWithoutAQuorumOfVotesThereIsNoTie(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		for _, f := range w.Nodes[2:] {
			f.Delay(2 * time.Millisecond)
			f.Fail(refusing("OOM command not allowed", "SET"))
		}
		require.NoError(t, w.Nodes[1].Server().Set("orders", "x/1"))
		begin := time.Now()
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "10.0.0.2:6379: holds another token; 10.0.0.3:6379, 10.0.0.4:6379, 10.0.0.5:6379: OOM")
		require.Less(t, time.Since(begin), 3*time.Millisecond, "one round trip")
	})
}

func TestAnAttemptThatCameTooLateIsNoTie(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithDrift(0.9, 2*time.Millisecond))
		require.NoError(t, w.Nodes[0].Server().Set("orders", "x/1"))
		for i, f := range w.Nodes {
			f.Delay(time.Duration(80+5*i) * time.Millisecond)
		}
		begin := time.Now()
		_, err := l.TryAcquire(t.Context(), "orders", 500*time.Millisecond)
		require.ErrorContains(t, err, "answered after 90.2ms of a 500ms ttl")
		require.Less(t, time.Since(begin), 91*time.Millisecond)
	})
}

// The error tells what the nodes said, whether the first attempt is ended or the settling.
func TestWhatEndsACallInATieStandsBesideWhatTheNodesSaid(t *testing.T) {
	for _, after := range []time.Duration{5 * time.Millisecond, 50 * time.Millisecond} {
		for _, cause := range []error{context.Canceled, redlock.ErrClosed} {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				for i, token := range []string{"x/1", "y/2"} {
					require.NoError(t, w.Nodes[1+i].Server().Set("orders", token))
				}
				w.Nodes[2].Delay(40 * time.Millisecond)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				closed := make(chan struct{})
				time.AfterFunc(after, func() {
					defer close(closed)
					if cause == redlock.ErrClosed {
						_ = l.Close()
					}
					cancel()
				})
				begin := time.Now()
				_, err := l.TryAcquire(ctx, "orders", 10*time.Second)
				require.Equal(t, after, time.Since(begin))
				require.ErrorIs(t, err, cause)
				require.NotContains(t, err.Error(), "no node was asked")
				<-closed
			})
		}
	}
}

// The only vote of a caller is the last to come: who does not hear it would not know of the tie.
func TestAVoteThatIsDueIsHeardAndAFarNodeHoldsUpNobody(t *testing.T) {
	for name, c := range map[string]struct {
		usual, now time.Duration // round trip of the third node; that of the others is 10 ms
		hears      bool
		after      time.Duration // of the refusal, if it does not hear
	}{
		"due":             {11 * time.Millisecond, 11 * time.Millisecond, true, 0},
		"late":            {11 * time.Millisecond, 19 * time.Millisecond, true, 0},
		"later than that": {11 * time.Millisecond, 30 * time.Millisecond, false, 20 * time.Millisecond},
		"far":             {30 * time.Millisecond, 30 * time.Millisecond, false, 10 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				w.Each(func(f *world.Node) { f.Delay(10 * time.Millisecond) })
				w.Nodes[2].Delay(c.usual)
				for range 50 { // the nodes' usual round trips are known then
					require.NoError(t, w.Hold(l, "other", 10*time.Second).Release(t.Context()))
					time.Sleep(50 * time.Millisecond)
				}
				for i, token := range []string{"x/1", "y/2"} {
					require.NoError(t, w.Nodes[i].Server().Set("orders", token))
				}
				w.Nodes[2].Delay(c.now)
				begin := time.Now()
				time.AfterFunc(50*time.Millisecond, func() { w.Nodes[0].Server().Del("orders") })
				_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
				if c.hears {
					require.NoError(t, err, "the tie was settled")
					return
				}
				require.ErrorIs(t, err, redlock.ErrHeld)
				require.InDelta(t, c.after, time.Since(begin), float64(time.Millisecond))
			})
		})
	}
}

// Messages take any time, callers begin at any moment, and share a locker or not; some wait a
// while.
func TestOfCallersThatAskAtAboutTheSameTimeOneGetsTheKey(t *testing.T) {
	for _, nodes := range []int{1, 2, 3, 4, 5} {
		for _, callers := range []int{2, 3, 12} {
			world.Run(t, nodes, func(t *testing.T, w *world.World) {
				dice := rand.New(rand.NewPCG(uint64(nodes), uint64(callers)))
				spread := []time.Duration{100 * time.Microsecond, time.Millisecond, 15 * time.Millisecond}[dice.IntN(3)]
				w.Each(func(f *world.Node) { f.Up.Spread(spread, w.Dice.Split()); f.Down.Spread(spread, w.Dice.Split()) })
				lockers := make([]*redlock.Locker, callers)
				for i := range lockers {
					lockers[i] = w.Open()
				}
				time.Sleep(time.Second)
				for round := range 6 {
					ways := [3]time.Duration{0, 5 * time.Millisecond, 45 * time.Millisecond}
					locks, _, longest := ask(lockers, func(_ int, l *redlock.Locker) (*redlock.Lock, error) {
						if round%2 == 1 {
							l = lockers[0]
						}
						time.Sleep(w.Within(spread))
						if wait := ways[round%3]; wait > 0 {
							return l.Acquire(t.Context(), "orders", 10*time.Second, redlock.Wait(wait))
						}
						return l.TryAcquire(t.Context(), "orders", 10*time.Second)
					})
					if longest < world.DefaultNodeTimeout {
						require.Len(t, locks, 1, "%d nodes, %d callers, %v, round %d, %v", nodes, callers, spread, round, longest)
					}
					for _, k := range locks {
						require.NoError(t, k.Release(t.Context()))
					}
					time.Sleep(time.Second)
				}
			})
		}
	}
}

func TestWaiterSettlesATieThoughTheGateHasPromisedTheKeyToARivalThatGaveUp(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		l := openAt(w, 10*time.Millisecond)[0]
		gate := w.GateOf(l, "orders")
		gate.Store("orders", newToken("rival"), 20*time.Millisecond)
		gate.Store(wire.ReservationName("orders", 0), "redlock/gone", wire.ReservationTTL)
		_, err := l.Acquire(t.Context(), "orders", time.Minute, redlock.Wait(45*time.Millisecond))
		require.NoError(t, err)
	})
}

func TestTheEndOfCtxEndsASettling(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for i, token := range []string{"x/1", "y/2"} {
			require.NoError(t, w.Nodes[1+i].Server().Set("orders", token))
		}
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		begin := time.Now()
		_, err := l.TryAcquire(ctx, "orders", 10*time.Second)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrNotAcquired)
		require.Equal(t, 50*time.Millisecond, time.Since(begin))
		time.Sleep(time.Second)
		require.Empty(t, w.Nodes[0].Value("orders"))
	})
}

// Three of five nodes are enough, and four are free.
func TestADeadTokenAtTheGateLetsATieBeSettled(t *testing.T) {
	none := 0
	for seed := range 40 {
		world.Run(t, 5, func(t *testing.T, w *world.World) {
			lockers := race{lockers: 2, nodes: 5, away: time.Millisecond}.open(w, uint64(seed))
			gate := w.GateOf(lockers[0], "orders")
			require.NoError(t, gate.Server().Set("orders", "host:1/AAAAAAAAAAAAAAAAAAAAAA"))
			locks, errs, _ := ask(lockers, func(_ int, l *redlock.Locker) (*redlock.Lock, error) {
				return l.TryAcquire(t.Context(), "orders", 10*time.Second)
			})
			require.Empty(t, errs)
			if len(locks) == 0 {
				none++
			}
		})
	}
	require.Zero(t, none, "times of 40 nobody got a free key")
}

// Each Locker is close to one voter, which it takes for the gate, so their attempts overlap again and again.
func TestATieIsSettledBetweenLockersWithDifferentGates(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[2].Stop()
		var lockers []*redlock.Locker
		for near := range 2 {
			endpoints := endpointsAway(w, func(node int) (up, down time.Duration) {
				if node == near {
					return time.Millisecond, time.Millisecond
				}
				return 10 * time.Millisecond, 10 * time.Millisecond
			})
			l := w.OpenAt(endpoints)
			time.Sleep(time.Second)
			if world.GateIndex(l, "job") != near { // so it has to spell the addresses differently
				require.NoError(t, l.Close())
				endpoints[0].Addr, endpoints[1].Addr = endpoints[1].Addr, endpoints[0].Addr
				l = w.OpenAt(endpoints)
				time.Sleep(time.Second)
			}
			require.Equal(t, near, world.GateIndex(l, "job"))
			lockers = append(lockers, l)
		}
		for range 50 {
			granted := make(chan *redlock.Lock)
			for _, l := range lockers {
				go func() {
					k, _ := l.TryAcquire(t.Context(), "job", time.Second)
					granted <- k
				}()
			}
			require.NotEqual(t, <-granted == nil, <-granted == nil, "exactly one has the lock")
			time.Sleep(2 * time.Second)
		}
	})
}

func TestATieIsSettledIfTheSilentNodeBreaksAtTheLastMoment(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Each(func(f *world.Node) { f.Delay(10 * time.Millisecond) })
		w.Nodes[1].Store("job", "a rival's attempt", world.DefaultNodeTimeout)
		w.Nodes[2].Hang()
		time.AfterFunc(world.DefaultNodeTimeout-time.Millisecond, w.Nodes[2].Stop)
		w.Hold(l, "job", time.Minute)
	})
}

// The rival's attempt is soon gone, which leaves the key free on a quorum. One of the three cases has the dead token
// on the node that settles ties, and that node refuses every attempt that asks it first.
func TestTieIsSettledWhicheverNodeKeepsADeadToken(t *testing.T) {
	for dead := range 3 {
		t.Run(fmt.Sprint("node ", dead), func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				w.Nodes[dead].Store("orders", newToken("dead"), time.Hour)
				w.Nodes[(dead+1)%3].Store("orders", newToken("rival"), 10*time.Millisecond)
				w.Hold(l, "orders", time.Minute)
			})
		})
	}
}

// The first node refuses because of a rival's attempt, which is then rolled back. That refusal already loses the round.
func TestTieOnTwoNodesIsSettledThoughTheGrantComesLate(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].Store("orders", "rival/1", 10*time.Millisecond)
		w.Nodes[1].Delay(30 * time.Millisecond)
		w.Hold(l, "orders", time.Minute)
	})
}

func TestHalfOfFourNodesRefuseAHeldKeyWithoutWaitingForTheOthers(t *testing.T) {
	world.Run(t, 4, func(t *testing.T, w *world.World) {
		w.Hold(w.Open(), "orders", time.Minute)
		l := w.Open()
		w.Nodes[2].Hang()
		w.Nodes[3].Hang()
		begin := time.Now()
		requireRefused(t, l)
		require.Less(t, time.Since(begin), world.HandoverTime)
	})
}
