package api

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// refuse makes a node answer the commands that begin with prefix with an error.
func refuse(f *world.Node, prefix, reply string) {
	f.Answer(func(c *server.Peer, command string) bool {
		refused := strings.HasPrefix(command, prefix)
		if refused {
			c.WriteError(reply)
		}
		return refused
	})
}

// The node would let the connection go on, as its default user and in database 0.
func TestAnUnfinishedLoginGrantsNoLockAndTellsWhy(t *testing.T) {
	const denied = "NOPERM this user has no permissions to run this command"
	for step, options := range map[string]redis.Options{
		"SELECT":         {DB: 2},
		"CLIENT setname": {ClientName: "shop"},
		"ECHO":           {OnConnect: func(ctx context.Context, c *redis.Conn) error { return c.Echo(ctx, "hi").Err() }},
	} {
		for _, wrapped := range []bool{false, true} {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				f := w.Nodes[0]
				refuse(f, step, denied)
				options.Addr, options.Dialer = f.Addr, f.Dial
				var client redis.UniversalClient = redis.NewClient(new(options))
				t.Cleanup(func() { _ = client.Close() })
				if wrapped {
					client = world.HiddenClient{UniversalClient: client}
				}
				l := w.OpenClients([]redis.UniversalClient{client})

				_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
				require.ErrorContains(t, err, "not connected: "+denied, step)
				require.Empty(t, f.Commands("SET "))
				require.Empty(t, l.Stats().Nodes[0].Unguarded)

				f.Answer(nil)
				time.Sleep(time.Second)
				k := w.Hold(l, "orders", time.Minute)
				require.Equal(t, k.Token(), client.Get(t.Context(), "orders").Val())
			})
		}
	}
}

func TestMiniredisVotesAndIsReportedUntilItTellsARunID(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		const reply = "ERR section (server) is not supported"
		refuse(w.Nodes[0], "INFO", reply)
		l := w.Open()
		time.Sleep(time.Minute)
		w.Hold(l, "orders", time.Minute)
		require.Contains(t, l.Stats().Nodes[0].Unguarded, reply)
		require.Contains(t, findings(w, checked(w, l)), "warning no-run-id 0")

		w.Nodes[0].Answer(nil)
		time.Sleep(time.Second)
		require.Empty(t, l.Stats().Nodes[0].Unguarded)
		w.Hold(l, "stock", time.Minute)
	})
}

func TestMiniredisVotesThroughAClusterClient(t *testing.T) {
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{miniredis.RunT(t).Addr()}})
	t.Cleanup(func() { _ = client.Close() })
	l, err := redlock.New([]redis.UniversalClient{client}, redlock.WithNodeTimeout(10*time.Second))
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	require.NoError(t, l.TryDo(t.Context(), "orders", time.Minute, succeed))
}

func TestANodeWithoutARunIDVotesOnlyIfTheGuardIsOff(t *testing.T) {
	tell := func(info string) func(*world.Node) {
		return func(f *world.Node) {
			f.Answer(func(c *server.Peer, command string) bool {
				isInfo := strings.HasPrefix(command, "INFO")
				if isInfo {
					c.WriteBulk(info)
				}
				return isInfo
			})
		}
	}
	for name, hide := range map[string]func(*world.Node){
		"no field":   tell("role:master\r\nuptime_in_seconds:9000\r\n"),
		"zero":       tell("run_id:0\r\nrole:master\r\nuptime_in_seconds:9000\r\n"),
		"no section": func(f *world.Node) { refuse(f, "INFO", "ERR wrong number of arguments for 'info' command") },
	} {
		for kind, open := range map[string]func(*world.World, ...redlock.Option) *redlock.Locker{
			"servers": (*world.World).Open, "wrapped": (*world.World).OpenHidden, "Cluster": openSharded,
		} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				world.Run(t, 2, func(t *testing.T, w *world.World) {
					w.Each(hide)
					l := open(w)
					err := requirePause(t, l)
					require.ErrorContains(t, err, "run_id")
					require.ErrorContains(t, err, "GuardOff")
					require.False(t, l.Stats().Nodes[0].Up)
					require.Empty(t, l.Stats().Nodes[0].Unguarded)
					found := findingsByCode(t, l)
					require.Contains(t, found["vote-withheld"], "GuardOff")
					require.NotContains(t, found, "no-run-id")

					trusting := open(w, redlock.WithRestartGuard(redlock.GuardOff))
					w.Hold(trusting, "stock", time.Minute)
					require.NotEmpty(t, trusting.Stats().Nodes[0].Unguarded)

					w.Each(func(f *world.Node) { f.Answer(nil) })
					time.Sleep(11 * time.Second)
					w.Hold(l, "orders", time.Minute)
				})
			})
		}
	}
}

func TestAnUnknownErrorForINFOKeepsANodeOutUnlessTheGuardIsOff(t *testing.T) {
	const reply = "ERR no upstream host"
	for _, section := range []string{"server", "persistence", "replication"} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			refuse(w.Nodes[0], "INFO "+section, reply)
			_, err := w.Open().TryAcquire(t.Context(), "orders", time.Minute)
			require.ErrorContains(t, err, reply)
			w.Hold(w.Open(redlock.WithRestartGuard(redlock.GuardOff)), "orders", time.Minute)
		})
	}
}

func TestAPassingErrorDoesNotEndTheLoadingOfANode(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		f := w.Nodes[0]
		f.StartedAgo(0)
		var busy atomic.Bool
		f.Answer(func(c *server.Peer, command string) bool {
			switch {
			case command != "INFO persistence":
				return false
			case busy.Load():
				c.WriteError("BUSY")
			default:
				c.WriteBulk("loading:1\r\n")
			}
			return true
		})
		l := w.Open()
		busy.Store(true)
		time.Sleep(10 * time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", time.Hour) // too long a pause to wait for
		require.ErrorContains(t, err, "still loading")
	})
}

func TestAnOldServerWithoutHELLOAndCLIENTSETINFOWorks(t *testing.T) {
	for name, open := range openAndNew { // New's clients do ask for them
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				w.Each(func(f *world.Node) { f.Fail(refusing("ERR unknown command", "HELLO", "CLIENT")) })
				l := open(w)
				for range 3 {
					k := w.Hold(l, "orders", 10*time.Second)
					time.Sleep(time.Millisecond)
					require.Equal(t, 3, k.Nodes())
					require.NoError(t, k.Renew(t.Context(), 10*time.Second))
					require.NoError(t, k.Release(t.Context()))
					time.Sleep(time.Millisecond)
					w.RequireNoKey("orders")
					w.Each((*world.Node).Cut) // and greet anew
					notice(w, l)
					notice(w, l) // a lost attempt leaves the last node unasked
				}
				for _, f := range w.Nodes {
					require.NotEmpty(t, f.Commands("HELLO"), "the client library does ask")
					if name == "Open" {
						require.Empty(t, f.Commands("CLIENT"))
					}
				}
			})
		})
	}
}

func TestTheRestartsOfMiniredisAreUnknownAndWithholdNoVote(t *testing.T) {
	for name, open := range openAndNew {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				mute := func(f *world.Node) {
					f.SetRunID("")
					f.Fail(refusing("ERR section (server) is not supported", "INFO"))
				}
				w.Each(mute)
				l := open(w)
				k := w.Hold(l, "orders", 10*time.Second)
				time.Sleep(time.Millisecond)
				require.Equal(t, 3, k.Nodes())
				require.NoError(t, k.Renew(t.Context(), 10*time.Second))
				require.NoError(t, k.Release(t.Context()))
				w.Each(func(f *world.Node) { f.Stop(); f.StartEmpty(); mute(f) })
				notice(w, l)
				w.Hold(l, "orders", 10*time.Second)
				time.Sleep(3 * time.Second)
				for _, n := range l.Stats().Nodes {
					require.True(t, n.Up)
					require.Zero(t, n.Restarts, "not known, and not claimed")
				}
			})
		})
	}
}

func TestASlowNameServerKeepsNoNodeOut(t *testing.T) {
	onBothClients(t, "3s", func(t *testing.T, w *world.World, hides bool) {
		l := openGiven(w, hides, func(o *redis.Options) {
			slowDials(o, new(atomic.Int32), func() time.Duration { return 3 * time.Second })
		})
		_, err := l.Acquire(t.Context(), "stock", time.Minute, redlock.Wait(6*time.Second))
		require.NoError(t, err)
		require.Less(t, passKey(w, w.Open(), l), world.HandoverTime)
	})
}

func TestFirstContactAndItsRoundsTakeHalfOfTheTTLAtMost(t *testing.T) {
	for trip := 20 * time.Millisecond; trip < 200*time.Millisecond; trip += 30 * time.Millisecond {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			w.Each(func(f *world.Node) { f.Delay(trip) })
			begin := time.Now()
			_, _ = w.OpenNow().TryAcquire(t.Context(), "orders", 400*time.Millisecond)
			require.LessOrEqual(t, time.Since(begin), 200*time.Millisecond)
		})
	}
}

// Round trips in which a dial, a greeting, the identity and a vote do not fit into one node
// timeout. A client with default settings greets in three of them.
func TestANewProcessGetsItsFirstLockFromDistantNodes(t *testing.T) {
	for name, open := range map[string]func(w *world.World) *redlock.Locker{
		"Open":        func(w *world.World) *redlock.Locker { return w.OpenNow() },
		"New":         func(w *world.World) *redlock.Locker { return w.OpenDefault() },
		"New, hidden": func(w *world.World) *redlock.Locker { return w.OpenHidden() },
	} {
		for _, rtt := range []time.Duration{60 * time.Millisecond, 120 * time.Millisecond, 180 * time.Millisecond} {
			t.Run(fmt.Sprint(name, ", ", rtt), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					for _, f := range w.Nodes {
						f.Delay(rtt)
					}
					l := open(w)
					begin := time.Now()
					k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
					require.NoError(t, err)
					require.Less(t, time.Since(begin), 1400*time.Millisecond)
					require.NoError(t, k.Release(t.Context()))
				})
			})
		}
	}
}

// Each step of the first contact takes nearly as long as it may, and the vote never comes.
func TestTheFirstContactIsBoundedAtEachStep(t *testing.T) {
	for name, open := range map[string]func(w *world.World) *redlock.Locker{
		"Open":        func(w *world.World) *redlock.Locker { return w.OpenNow() },
		"New, hidden": func(w *world.World) *redlock.Locker { return w.OpenHidden() },
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				for _, f := range w.Nodes {
					f.Answer(func(_ *server.Peer, command string) bool {
						switch {
						case command == "PING", name != "Open" && strings.HasSuffix(command, " 0"): // the last of the greeting
							time.Sleep(950 * time.Millisecond)
						case command == "INFO server":
							time.Sleep(190 * time.Millisecond)
						case strings.HasPrefix(command, "SET "):
							time.Sleep(3 * time.Second)
						}
						return false
					})
				}
				l := open(w)
				begin := time.Now()
				_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.LessOrEqual(t, time.Since(begin), 1400*time.Millisecond, "seven node timeouts")
				time.Sleep(10 * time.Second) // the clients give up
			})
		})
	}
}

func TestAFirstContactHoldsUpAnAcquireForHalfOfItsTTLAtMost(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) { f.Hang() })
		l, begin := w.OpenNow(), time.Now()
		_, err := l.TryAcquire(t.Context(), "orders", 400*time.Millisecond)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Equal(t, 200*time.Millisecond, time.Since(begin))
	})
}

func TestMeetingEndsOnceAQuorumCanVote(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[2].Hang()
		begin := time.Now()
		w.Hold(w.OpenNow(), "orders", time.Minute)
		require.Less(t, time.Since(begin), 20*time.Millisecond)
	})
}

// OnConnect should select the database that a key names, and passes on the redis.Nil for the missing key. That looks
// like an empty reply to each command of the greeting, and the connection is still in database 0.
func TestLoginThatFailsWithRedisNilGrantsNoLock(t *testing.T) {
	for _, wrapped := range []bool{false, true} {
		t.Run(fmt.Sprint("wrapped ", wrapped), func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				var client redis.UniversalClient = redis.NewClient(&redis.Options{
					Addr: w.Nodes[0].Addr, Dialer: w.Nodes[0].Dial,
					OnConnect: func(context.Context, *redis.Conn) error { return redis.Nil },
				})
				closeAndDrain(w, client, time.Minute)
				if wrapped {
					client = world.HiddenClient{UniversalClient: client}
				}
				l := w.OpenClients([]redis.UniversalClient{client})

				_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.Empty(t, l.Stats().Nodes[0].Unguarded)
				w.RequireNoKey("orders")
			})
		})
	}
}
