package api

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// checked is a Check that must not fail. No node of a world tells of a flush, so it leaves out that finding, which e2e tests.
func checked(w *world.World, l *redlock.Locker) *check.Report {
	w.T.Helper()
	r, err := l.Check(w.T.Context())
	require.NoError(w.T, err)
	require.Len(w.T, r.Nodes, len(w.Nodes))
	for i, f := range w.Nodes {
		require.Equal(w.T, f.Addr, r.Nodes[i].Node)
	}
	r.Findings = slices.DeleteFunc(r.Findings, func(f check.Finding) bool { return f.Code == "misses-flushes" })
	return r
}

// findings lists the findings as "severity code node", without the codes left out.
func findings(w *world.World, r *check.Report, except ...string) (found []string) {
	for _, f := range r.Findings {
		if !slices.Contains(except, f.Code) {
			i := slices.IndexFunc(w.Nodes, func(n *world.Node) bool { return n.Addr == f.Node })
			found = append(found, fmt.Sprint(f.Severity, " ", f.Code, " ", i))
		}
	}
	return found
}

// tellInfo makes the node answer INFO as a sound one does, with these lines in place of others.
func tellInfo(f *world.Node, lines ...string) {
	f.Answer(func(c *server.Peer, command string) bool {
		switch command {
		case "INFO":
			c.WriteBulk(fmt.Sprintf("redis_version:7.0.15\nrun_id:%s\nrole:master\nuptime_in_seconds:9000\nmaxmemory_policy:noeviction\naof_enabled:1\n", f.RunID()) +
				strings.Join(lines, "\n"))
		case "CONFIG get append*":
			c.WriteStrings([]string{"appendonly", "yes", "appendfsync", "always"})
		default:
			return false
		}
		return true
	})
}

func TestCheckFindsNothingOnSoundNodesAndTellsWhatTheyAre(t *testing.T) {
	for _, way := range []func(w *world.World) *redlock.Locker{
		func(w *world.World) *redlock.Locker { return w.Open() },
		func(w *world.World) *redlock.Locker { return w.OpenDefault() },
	} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			for _, f := range w.Nodes {
				tellInfo(f, "connected_clients:7")
			}
			r := checked(w, way(w))
			require.Empty(t, r.Findings)
			for i, n := range r.Nodes {
				trip := w.Nodes[i].Up.Takes() + w.Nodes[i].Down.Takes()
				require.Equal(t, check.NodeReport{
					Node: n.Node, Version: "redis 7.0.15", RunID: w.Nodes[i].RunID(), Role: "master", Uptime: 9000 * time.Second,
					RoundTrip: trip, ClockOffset: n.ClockOffset, ClockError: trip / 2,
					Persistence: "appendfsync always", Eviction: "noeviction", MaxMemory: -1, Connections: 7, MaxConnections: -1, Replicas: -1,
				}, n)
				require.LessOrEqual(t, n.ClockOffset.Abs(), n.ClockError)
			}
		})
	}
}

func TestNodesThatTellNothingAreUnknownAndNoFailure(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for _, f := range w.Nodes {
			f.Fail(func(command string) string {
				if command == "INFO" || strings.HasPrefix(command, "CONFIG") {
					return "ERR unknown command"
				}
				if command == "TIME" {
					return "NOPERM this user has no permissions to run the 'time' command"
				}
				return ""
			})
		}
		r := checked(w, l)
		require.Equal(t, []string{
			"critical no-run-id 0", "critical no-run-id 1", "critical no-run-id 2",
			"warning no-permission-beside 0", "warning no-permission-beside 1", "warning no-permission-beside 2", // TIME
			"info no-shared-locks 0", "info no-shared-locks 1", "info no-shared-locks 2",
		}, findings(w, r))
		trip := w.Nodes[1].Up.Takes() + w.Nodes[1].Down.Takes()
		require.Equal(t, check.NodeReport{
			Node: w.Nodes[1].Addr, Version: "unknown", RunID: "unknown", Role: "unknown", Uptime: -1, RoundTrip: trip, ClockError: -1,
			Persistence: "unknown", Eviction: "unknown", MaxMemory: -1, Connections: -1, MaxConnections: -1, Replicas: -1,
		}, r.Nodes[1])
	})
}

func TestANodeThatHangsHoldsUpCheckForFiveNodeTimeoutsAtMost(t *testing.T) {
	for name, open := range map[string]func(w *world.World) *redlock.Locker{
		"Open": func(w *world.World) *redlock.Locker { return w.OpenNow() },
		"New":  func(w *world.World) *redlock.Locker { return w.OpenDefault() },
	} {
		for when, wait := range map[string]time.Duration{"at the first contact": -1, "later": 0, "known": time.Second} {
			t.Run(name+" "+when, func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					limit := 3 * world.DefaultNodeTimeout
					if wait < 0 {
						limit = 5 * world.DefaultNodeTimeout // a distant node needs as long
						w.Nodes[1].Hang()
					}
					l := open(w)
					if wait >= 0 {
						time.Sleep(10 * time.Millisecond)
						w.Nodes[1].Hang()
						_, _ = l.TryAcquire(t.Context(), "orders", time.Second)
						time.Sleep(wait)
					}
					begin := time.Now()
					r := checked(w, l)
					require.LessOrEqual(t, time.Since(begin), limit)
					require.Equal(t, []string{"warning unreachable 1"}, findings(w, r, "no-run-id"))
					require.Error(t, r.Nodes[1].Err)
					require.Equal(t, "unknown", r.Nodes[1].Version)
					require.NoError(t, r.Nodes[0].Err)
					require.Positive(t, r.Nodes[2].RoundTrip)
				})
			})
		}
	}
}

func TestCheckWithoutAnyNodeIsAReportAllTheSame(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].Stop()
		w.Nodes[1].Hang()
		w.Nodes[2].Hang()
		r := checked(w, l)
		require.Equal(t, []string{"critical unreachable 0", "critical unreachable 1", "critical unreachable 2"}, findings(w, r))
		require.ErrorContains(t, r.Nodes[0].Err, "connection refused")
		require.Contains(t, r.Findings[0].Text, "connection refused")
	})
}

func TestANodeThatIsKnownToBeDownHoldsUpNobody(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[1].Stop()
		_, _ = l.TryAcquire(t.Context(), "orders", time.Second)
		time.Sleep(3 * time.Second) // between two probes
		begin := time.Now()
		r := checked(w, l)
		require.Less(t, time.Since(begin), 10*time.Millisecond)
		require.ErrorContains(t, r.Nodes[1].Err, "connection refused")
	})
}

func TestCheckWaitsForFirstContactsAndForNewConnections(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		for _, f := range w.Nodes {
			f.Delay(90 * time.Millisecond) // greeting, scripts and INFO take more than a node timeout
		}
		l := w.OpenNow()
		r := checked(w, l)
		require.Empty(t, findings(w, r, "no-run-id", "node-timeout"), "%v", r.Nodes)
		for _, f := range w.Nodes {
			f.Delay(0)
			f.Cut()
		}
		time.Sleep(time.Second)
		for range 2 {
			require.Empty(t, findings(w, checked(w, l), "no-run-id"))
		}
	})
}

func TestSlowNodesAreCheckedWithinTenNodeTimeouts(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for _, f := range w.Nodes {
			f.Delay(190 * time.Millisecond)
		}
		begin := time.Now()
		r := checked(w, l)
		require.Less(t, time.Since(begin), 2*time.Second)
		require.Equal(t, []string{"warning node-timeout 0", "warning node-timeout 1", "warning node-timeout 2"}, findings(w, r, "no-run-id"))
		synctest.Wait()
		requireNoProbeKey(w)
	})
}

// requireNoProbeKey asserts that no node has a probe key.
func requireNoProbeKey(w *world.World) {
	w.T.Helper()
	for _, f := range w.Nodes {
		require.Empty(w.T, f.Server().Keys(), f.Addr)
	}
}

func TestCheckWritesItsKeysWithAnExpiryAndDeletesThem(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithKeyPrefix("app:"), redlock.WithOwner("me"))
		w.Each((*world.Node).Record)
		checked(w, l)
		requireNoProbeKey(w)
		keys := make(map[string]bool)
		for _, f := range w.Nodes {
			sent := make(map[string][]string)
			for _, command := range f.Commands("") {
				name, _, _ := strings.Cut(command, " ")
				sent[name] = append(sent[name], command)
			}
			require.Equal(t, []string{"CONFIG", "DEL", "EVAL", "EVALSHA", "GET", "HELLO", "INFO", "MGET", "PEXPIRE", "PTTL", "PUBLISH", "SCRIPT", "SET", "SUBSCRIBE", "TIME", "ZADD", "ZPOPMIN", "ZRANGE", "ZREM", "ZREMRANGEBYSCORE", "ZSCORE"}, slices.Sorted(maps.Keys(sent)))
			require.Equal(t, 5+3, len(sent["TIME"]), "for the clock, and in the reader's scripts")
			require.Len(t, sent["SET"], 4)
			for _, set := range sent["SET"][2:] {
				require.Regexp(t, `^SET app:redlock-check:[\w-]{22}:shared readers/\S+ PX 4567$`, set)
			}
			require.Regexp(t, `^SET \{app:redlock-check:[\w-]{22}\}:redlock-permit-0:redlock-waiters  xx px 250$`, sent["SET"][1], "which stores nothing")
			require.Equal(t, []string{"CONFIG get max*", "CONFIG get append*", "CONFIG get no-appendfsync-on-rewrite"}, sent["CONFIG"])
			require.Len(t, sent["EVAL"], 1)
			require.Contains(t, sent["EVAL"][0], "return redis.acl_check_cmd(", "which only asks about a right")
			require.Regexp(t, `^SET app:redlock-check:[\w-]{22} me/[\w-]{22} nx px 4567$`, sent["SET"][0])
			require.Regexp(t, `^PUBLISH redlock/[\w-]{22} $`, sent["PUBLISH"][0])
			keys[sent["SET"][0]] = true
		}
		require.Len(t, keys, 3, "each has a key of its own")
	})
}

func TestAProbeKeyThatTheScriptCannotReleaseIsDeleted(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[1].Fail(forbidding("EVALSHA"))
		r := checked(w, l)
		require.Equal(t, []string{"critical no-script-permission 1"}, findings(w, r, "no-run-id"))
		requireNoProbeKey(w)
		require.Len(t, w.Nodes[1].Commands("DEL redlock-check:"), 2, "the lock and the reader")
	})
}

func TestAProbeKeyThatTheScriptCannotReleaseIsDeletedInACluster(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		l := openSharded(w)
		require.NoError(t, l.Ping(t.Context()))
		w.Each(func(n *world.Node) { n.FailPrefix("EVAL", "NOPERM this user has no permissions to run the command") })
		r, err := l.Check(t.Context())
		require.NoError(t, err)
		require.Contains(t, fmt.Sprint(r.Findings), "no-script-permission")
		requireNoProbeKey(w)
	})
}

func TestANodeThatHangsAtTheProbeKeyLosesItWhenItIsBack(t *testing.T) {
	for _, at := range []string{"SET ", "PTTL ", "EVALSHA "} {
		for _, cancelled := range []bool{false, true} {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				f := w.Nodes[1]
				f.Fail(func(command string) string {
					if strings.HasPrefix(command, at) {
						f.Hang()
					}
					return ""
				})
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if cancelled {
					time.AfterFunc(100*time.Millisecond, cancel)
				}
				r, err := l.Check(ctx)
				if cancelled {
					require.ErrorIs(t, err, context.Canceled)
				} else {
					require.NoError(t, err)
					require.Equal(t, []string{"warning unreachable 1"}, findings(w, r, "no-run-id", "misses-flushes"))
				}
				require.NotEmpty(t, f.Server().Keys())
				time.Sleep(time.Second)
				f.Fail(nil)
				f.Resume()
				time.Sleep(2500 * time.Millisecond) // a probe's delay; the key itself would live for 4.6 s, or half as long again
				requireNoProbeKey(w)
			})
		}
	}
}

func TestTheFastestOfAFewRoundTripsCounts(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		f, asked := w.Nodes[0], 0
		f.Fail(func(command string) string {
			if command == "TIME" {
				asked++
				f.Down.Delay(20 * time.Millisecond)
				if asked == 3 {
					f.Down.Delay(200 * time.Microsecond)
				}
			}
			return ""
		})
		n := checked(w, l).Nodes[0]
		require.Equal(t, 5+3, asked, "the last three in the reader's scripts")
		require.Equal(t, 400*time.Microsecond, n.RoundTrip)
		require.Equal(t, n.RoundTrip/2, n.ClockError)
	})
}

func TestAContextOrCloseEndsCheckAtOnce(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[1].Hang()
		begin := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		r, err := l.Check(ctx)
		require.Equal(t, 50*time.Millisecond, time.Since(begin))
		require.Nil(t, r)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.EqualError(t, err, "redlock: check: context deadline exceeded")
		_, err = l.Check(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded, "and nothing is sent")

		w.Nodes[1].Resume()
		time.Sleep(3 * time.Second)
		w.Nodes[1].Hang()
		time.AfterFunc(50*time.Millisecond, func() { _ = l.Close() })
		begin = time.Now()
		r, err = l.Check(t.Context())
		require.Equal(t, 50*time.Millisecond, time.Since(begin))
		require.Nil(t, r)
		require.ErrorIs(t, err, redlock.ErrClosed)
		_, err = l.Check(t.Context())
		require.EqualError(t, err, "redlock: check: locker closed")
	})
}

func TestCheckMeasuresClocksAgainstThisMachines(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[2].Server().SetTime(time.Now().Add(-5 * time.Second))
		r := checked(w, l)
		require.Equal(t, []string{"warning clock-offset 2"}, findings(w, r, "no-run-id"))
		require.InDelta(t, float64(-5*time.Second), float64(r.Nodes[2].ClockOffset), float64(5*time.Millisecond), "its clock stands still")

		w.Nodes[2].Server().SetTime(time.Time{})
		w.Nodes[2].Down.Delay(150 * time.Millisecond) // and nothing on the way there
		n := checked(w, l).Nodes[2]
		require.LessOrEqual(t, n.ClockOffset.Abs(), n.ClockError)
		require.Greater(t, n.ClockOffset.Abs(), 70*time.Millisecond, "so the middle is off by all but the whole error")
	})
}

func TestCheckSeesThroughANodeThatCountsInSeconds(t *testing.T) {
	for _, millis := range []int{4000, 5000, -1} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			w.Nodes[0].Answer(func(c *server.Peer, command string) bool {
				if strings.HasPrefix(command, "PTTL redlock-check:") {
					c.WriteInt(millis)
					return true
				}
				return false
			})
			require.Contains(t, findings(w, checked(w, l)), "critical no-expiry-precision 0")
		})
	}
}

func TestANodeThatWantsAPasswordIsUnreachable(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].Fail(func(string) string { return "NOAUTH Authentication required." })
		r := checked(w, l)
		require.Equal(t, []string{"warning unreachable 0"}, findings(w, r, "no-run-id"))
		require.ErrorContains(t, r.Nodes[0].Err, "put it into the node's URL")
	})
}

func TestCheckTellsOfARestartThatTheGuardSaw(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		for _, f := range w.Nodes {
			tellInfo(f)
		}
		l := w.Open()
		w.Nodes[1].Stop()
		notice(w, l)
		w.Nodes[1].StartEmpty()
		tellInfo(w.Nodes[1]) // an uptime of hours, for what that is worth
		time.Sleep(5 * time.Second)
		r := checked(w, l)
		require.Equal(t, []string{"warning restarted-recently 1"}, findings(w, r))
		require.Regexp(t, `^restarted [345](\.\d+)?s ago, while this process ran: it has no vote`, r.Findings[0].Text)
		time.Sleep(time.Minute)
		require.Empty(t, checked(w, l).Findings)
	})
}

// Check says what an acquire at that moment meets.
func TestCheckTellsOfVotesThatTheGuardWithholds(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		for _, f := range w.Nodes {
			tellInfo(f)
		}
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		w.Nodes[0].Server().FastForward(3 * time.Second)
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		w.Nodes[1].Answer(func(c *server.Peer, command string) bool {
			if strings.HasPrefix(command, "INFO") {
				c.WriteBulk("redis_version:7.0.15\nrole:master\nuptime_in_seconds:9000\nmaxmemory_policy:noeviction\naof_enabled:1\n")
			}
			return strings.HasPrefix(command, "INFO")
		})
		w.Nodes[1].Cut()
		time.Sleep(time.Second)

		r := checked(w, l)
		require.Equal(t, []string{"critical vote-withheld 1", "warning vote-withheld 0"}, findings(w, r, "forgets-on-restart"))
		w.Hold(l, "stock", 10*time.Second)
		w.Nodes[2].Stop()
		_, err := l.TryAcquire(t.Context(), "others", 10*time.Second)
		require.ErrorContains(t, err, "told its run_id before")
	})
}

func TestCheckDoesNotSayThatANodeWithoutAVoteCanGrantAHeldLock(t *testing.T) {
	for name, hasToldRunID := range map[string]bool{"it has never told a run_id": false, "it has stopped telling it": true} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				var l *redlock.Locker
				if hasToldRunID {
					l = w.Open()
				}
				w.Nodes[0].Answer(func(c *server.Peer, command string) bool {
					if strings.HasPrefix(command, "INFO") {
						c.WriteBulk("role:master\nuptime_in_seconds:7\naof_enabled:0\n")
					}
					return strings.HasPrefix(command, "INFO")
				})
				w.Nodes[0].Cut()
				if !hasToldRunID {
					l = w.Open()
				}
				time.Sleep(time.Second)
				_, err := l.TryAcquire(t.Context(), "orders", time.Second)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)

				r := checked(w, l)
				want := []string{"critical vote-withheld 0", "info forgets-on-restart 0", "info restarted-recently 0"}
				require.Equal(t, want, findings(w, r, "single-node"))
				require.ErrorContains(t, err, r.Findings[0].Text, "an acquire gives the same reason")
			})
		})
	}
}

func TestCheckFindsSeveralServersBehindOneAddress(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		for i, f := range w.Nodes {
			f.SetRunID(fmt.Sprint("server", i))
		}
		var dials atomic.Int32
		client := redis.NewClient(&redis.Options{Addr: w.Nodes[0].Addr, Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return w.Nodes[dials.Add(1)%3].Dial(ctx, network, addr)
		}})
		defer func() { _ = client.Close() }()
		l, err := w.New([]redis.UniversalClient{client})
		require.NoError(t, err)
		defer func() { _ = l.Close() }()
		r, err := l.Check(t.Context())
		require.NoError(t, err)
		require.Equal(t, redlock.Critical, r.Findings[0].Severity)
		require.Contains(t, r.Findings[0].Text, "reached 3 different servers")
	})
}

func TestCheckClosesItsConnectionsAndSparesCrowdedServers(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		tellInfo(w.Nodes[1], "connected_clients:81", "maxclients:100")
		checked(w, w.Open())
		time.Sleep(time.Second)
		require.Equal(t, []int{10, 1}, []int{w.Nodes[0].Dials(), w.Nodes[1].Dials()})
		require.Equal(t, 1, w.Nodes[0].Server().CurrentConnectionCount())
	})
}

func TestCheckReadsTheInfoOfKeyDBAndValkey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		tellInfo(w.Nodes[0], "role:active-replica")
		tellInfo(w.Nodes[1], "server_mode:cluster")
		require.Equal(t, []string{"critical replica 0", "critical cluster-mode 1"}, findings(w, checked(w, w.Open()), "no-run-id"))
	})
}

func TestCheckDoesNotTrustAnFsyncThatPauses(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		w.Nodes[0].Answer(func(c *server.Peer, command string) bool {
			reply, ok := map[string][]string{
				"CONFIG get append*":                   {"appendonly", "yes", "appendfsync", "always"},
				"CONFIG get no-appendfsync-on-rewrite": {"no-appendfsync-on-rewrite", "yes"},
			}[command]
			if ok {
				c.WriteStrings(reply)
			}
			return ok
		})
		require.Contains(t, findings(w, checked(w, w.Open(redlock.WithRestartGuard(redlock.GuardOff)))),
			"critical forgets-on-restart 0")
	})
}

func TestCheckTellsOfACommandThatOnlyReadersNeedAndLeavesNoKey(t *testing.T) {
	for _, command := range []string{"ZREMRANGEBYSCORE", "ZADD", "ZRANGE", "ZSCORE", "ZREM"} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			w.Nodes[1].Fail(func(sent string) string {
				if strings.HasPrefix(sent, command+" ") && strings.Contains(sent, ":redlock-readers") {
					return "ERR unknown command"
				}
				return ""
			})
			r := checked(w, l)
			require.Equal(t, []string{"info no-shared-locks 1"}, findings(w, r, "no-run-id"), command)
			require.Contains(t, r.Findings[len(r.Findings)-1].Text, "the node lacks a command")
			requireNoProbeKey(w)
		})
	}
}

func TestCheckReleasesAReaderThatADelayedCommandStoresAgain(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		f := w.Nodes[1]
		loseReplyTo(f, probeSteps["share"])
		checked(w, l)
		acquire := strings.Fields(f.Commands(probeSteps["share"])[0])
		key, set, token := acquire[3], acquire[4], acquire[5]
		time.Sleep(100 * time.Millisecond)
		f.Store(key, wire.Readers, time.Minute)
		_, err := f.Server().ZAdd(set, float64(time.Now().Add(time.Minute).UnixMilli()), token)
		require.NoError(t, err)
		time.Sleep(time.Second)
		requireNoProbeKey(w)
	})
}

// probeSteps has the start of each command that check sends for its probe key.
var probeSteps = map[string]string{
	"set": "SET redlock-check:", "pttl": "PTTL redlock-check:",
	"renew": "EVALSHA " + world.RenewScript.SHA, "release": "EVALSHA " + world.ReleaseScript.SHA,
	"share": "EVALSHA " + world.ShareScript.SHA,
}

// loseReplyTo lets the node run the first command that begins with start, and breaks the connection before the reply
// arrives.
func loseReplyTo(f *world.Node, start string) {
	lose := sync.OnceFunc(func() {
		f.Mute()
		time.AfterFunc(10*time.Millisecond, func() {
			f.Cut()
			f.Resume()
		})
	})
	f.Answer(func(_ *server.Peer, command string) bool {
		if strings.HasPrefix(command, start) {
			lose()
		}
		return false
	})
}

func TestARepeatedCommandOfCheckCausesNoFinding(t *testing.T) {
	for name, start := range probeSteps {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				f := w.Nodes[1]
				f.Record()
				loseReplyTo(f, start)
				require.Empty(t, findings(w, checked(w, l), "no-run-id"))
				require.GreaterOrEqual(t, len(f.Commands(start)), 2)
				requireNoProbeKey(w)
			})
		})
	}
}

func TestCheckRemovesAProbeKeyThatADelayedSetStoresAgain(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		f := w.Nodes[1]
		loseReplyTo(f, probeSteps["set"])
		checked(w, l)
		set := strings.Fields(f.Commands(probeSteps["set"])[0])
		time.Sleep(100 * time.Millisecond)
		f.Store(set[1], set[2], time.Minute)
		time.Sleep(time.Second)
		requireNoProbeKey(w)
	})
}
