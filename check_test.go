package redlock

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/wire"
)

// checked is a Check that must not fail.
func (w *world) checked(l *Locker) *check.Report {
	w.t.Helper()
	r, err := l.Check(w.t.Context())
	require.NoError(w.t, err)
	require.Len(w.t, r.Nodes, len(w.nodes))
	for i, f := range w.nodes {
		require.Equal(w.t, f.Addr, r.Nodes[i].Node)
	}
	return r
}

// found lists the findings as "severity code node", without the codes left out.
func (w *world) found(r *check.Report, except ...string) (found []string) {
	for _, f := range r.Findings {
		if !slices.Contains(except, f.Code) {
			i := slices.IndexFunc(w.nodes, func(n *fakeNode) bool { return n.Addr == f.Node })
			found = append(found, fmt.Sprint(f.Severity, " ", f.Code, " ", i))
		}
	}
	return found
}

// telling makes the node answer INFO as a sound one does, with these lines in place of others.
func (f *fakeNode) telling(lines ...string) {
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
	for _, way := range []func(w *world) *Locker{
		func(w *world) *Locker { return w.open() },
		func(w *world) *Locker { return w.openDefault() },
	} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			for _, f := range w.nodes {
				f.telling("connected_clients:7")
			}
			r := w.checked(way(w))
			require.Empty(t, r.Findings)
			for i, n := range r.Nodes {
				trip := w.nodes[i].Up.Takes() + w.nodes[i].Down.Takes()
				require.Equal(t, check.NodeReport{
					Node: n.Node, Version: "redis 7.0.15", RunID: w.nodes[i].RunID(), Role: "master", Uptime: 9000 * time.Second,
					RoundTrip: trip, ClockOffset: n.ClockOffset, ClockError: trip / 2,
					Persistence: "appendfsync always", Eviction: "noeviction", MaxMemory: -1, Connections: 7, MaxConnections: -1, Replicas: -1,
				}, n)
				require.LessOrEqual(t, n.ClockOffset.Abs(), n.ClockError)
			}
		})
	}
}

func TestNodesThatTellNothingAreUnknownAndNoFailure(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		for _, f := range w.nodes {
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
		r := w.checked(l)
		require.Equal(t, []string{"critical no-run-id 0", "critical no-run-id 1", "critical no-run-id 2"}, w.found(r))
		trip := w.nodes[1].Up.Takes() + w.nodes[1].Down.Takes()
		require.Equal(t, check.NodeReport{
			Node: w.nodes[1].Addr, Version: "unknown", RunID: "unknown", Role: "unknown", Uptime: -1, RoundTrip: trip, ClockError: -1,
			Persistence: "unknown", Eviction: "unknown", MaxMemory: -1, Connections: -1, MaxConnections: -1, Replicas: -1,
		}, r.Nodes[1])
	})
}

func TestANodeThatHangsHoldsUpCheckForThreeNodeTimeoutsAtMost(t *testing.T) {
	for name, open := range map[string]func(w *world) *Locker{
		"Open": func(w *world) *Locker { return w.openNow() },
		"New":  func(w *world) *Locker { return w.openDefault() },
	} {
		for when, wait := range map[string]time.Duration{"at the first contact": -1, "later": 0, "known": time.Second} {
			t.Run(name+" "+when, func(t *testing.T) {
				inWorld(t, 3, func(t *testing.T, w *world) {
					if wait < 0 {
						w.nodes[1].Hang()
					}
					l := open(w)
					if wait >= 0 {
						time.Sleep(10 * time.Millisecond)
						w.nodes[1].Hang()
						_, _ = l.TryAcquire(t.Context(), "orders", time.Second)
						time.Sleep(wait)
					}
					begin := time.Now()
					r := w.checked(l)
					require.LessOrEqual(t, time.Since(begin), 600*time.Millisecond)
					require.Equal(t, []string{"warning unreachable 1"}, w.found(r, "no-run-id"))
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
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.nodes[0].Stop()
		w.nodes[1].Hang()
		w.nodes[2].Hang()
		r := w.checked(l)
		require.Equal(t, []string{"critical unreachable 0", "critical unreachable 1", "critical unreachable 2"}, w.found(r))
		require.ErrorContains(t, r.Nodes[0].Err, "connection refused")
		require.Contains(t, r.Findings[0].Text, "connection refused")
	})
}

func TestANodeThatIsKnownToBeDownHoldsUpNobody(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.nodes[1].Stop()
		_, _ = l.TryAcquire(t.Context(), "orders", time.Second)
		time.Sleep(3 * time.Second) // between two probes
		begin := time.Now()
		r := w.checked(l)
		require.Less(t, time.Since(begin), 10*time.Millisecond)
		require.ErrorContains(t, r.Nodes[1].Err, "connection refused")
	})
}

func TestCheckWaitsForFirstContactsAndForNewConnections(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		for _, f := range w.nodes {
			f.Delay(90 * time.Millisecond) // greeting, scripts and INFO take more than a node timeout
		}
		l := w.openNow()
		r := w.checked(l)
		require.Empty(t, w.found(r, "no-run-id", "node-timeout"), "%v", r.Nodes)
		for _, f := range w.nodes {
			f.Delay(0)
			f.Cut()
		}
		time.Sleep(time.Second)
		for range 2 {
			require.Empty(t, w.found(w.checked(l), "no-run-id"))
		}
	})
}

func TestSlowNodesAreCheckedWithinTenNodeTimeouts(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		for _, f := range w.nodes {
			f.Delay(190 * time.Millisecond)
		}
		begin := time.Now()
		r := w.checked(l)
		require.Less(t, time.Since(begin), 2*time.Second)
		require.Equal(t, []string{"warning node-timeout 0", "warning node-timeout 1", "warning node-timeout 2"}, w.found(r, "no-run-id"))
		synctest.Wait()
		w.probeless()
	})
}

// probeless asserts that no node has a probe key.
func (w *world) probeless() {
	w.t.Helper()
	for _, f := range w.nodes {
		require.Empty(w.t, f.Server().Keys(), f.Addr)
	}
}

func TestCheckWritesOneKeyWithAnExpiryAndTakesItAway(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithKeyPrefix("app:"), WithOwner("me"))
		for _, f := range w.nodes {
			f.Record()
		}
		w.checked(l)
		w.probeless()
		keys := make(map[string]bool)
		for _, f := range w.nodes {
			sent := make(map[string][]string)
			for _, command := range f.Commands("") {
				name, _, _ := strings.Cut(command, " ")
				sent[name] = append(sent[name], command)
			}
			require.Equal(t, []string{"CONFIG", "DEL", "EVALSHA", "GET", "HELLO", "INFO", "MGET", "PEXPIRE", "PTTL", "PUBLISH", "SCRIPT", "SET", "SUBSCRIBE", "TIME", "ZADD", "ZCARD", "ZPOPMIN", "ZREM"}, slices.Sorted(maps.Keys(sent)))
			require.Equal(t, 5, len(sent["TIME"]))
			require.Len(t, sent["SET"], 1)
			require.Equal(t, []string{"CONFIG get max*", "CONFIG get append*", "CONFIG get no-appendfsync-on-rewrite"}, sent["CONFIG"])
			require.Regexp(t, `^SET app:redlock-check:[\w-]{22} me/[\w-]{22} nx px 4567$`, sent["SET"][0])
			require.Regexp(t, `^PUBLISH redlock/[\w-]{22} $`, sent["PUBLISH"][0])
			keys[sent["SET"][0]] = true
		}
		require.Len(t, keys, 3, "each has a key of its own")
	})
}

func TestAProbeKeyThatTheScriptCannotReleaseIsDeleted(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.nodes[1].Fail(forbidding("EVALSHA"))
		r := w.checked(l)
		require.Equal(t, []string{"critical no-script-permission 1"}, w.found(r, "no-run-id"))
		w.probeless()
		require.Len(t, w.nodes[1].Commands("DEL redlock-check:"), 1)
	})
}

func TestANodeThatHangsAtTheProbeKeyLosesItWhenItIsBack(t *testing.T) {
	for _, at := range []string{"SET ", "PTTL ", "EVALSHA "} {
		for _, cancelled := range []bool{false, true} {
			inWorld(t, 3, func(t *testing.T, w *world) {
				l := w.open()
				f := w.nodes[1]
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
					require.Equal(t, []string{"warning unreachable 1"}, w.found(r, "no-run-id"))
				}
				require.NotEmpty(t, f.Server().Keys())
				time.Sleep(time.Second)
				f.Fail(nil)
				f.Resume()
				time.Sleep(2500 * time.Millisecond) // a probe's delay; the key itself would live for 4.6 s, or half as long again
				w.probeless()
			})
		}
	}
}

// triesKey sets Check's key on a node, and owes it where no answer comes.
func triesKey(t *testing.T, n *node) error {
	const key, token, ttl = "redlock-check:x", "me/x", 4567 * time.Millisecond
	e := examinee{node: n}
	a := e.Put(t.Context(), wire.Set{Key: key, Token: token, TTL: ttl}.Args()...)()
	e.Owe(key, token, ttl)
	return a.Err
}

func TestAProbeKeyThatArrivesLateIsTakenAwayAgain(t *testing.T) {
	for name, c := range map[string]struct {
		open  func(w *world) *Locker
		queue bool          // or wait in a socket
		hang  time.Duration // longer than the key lives, in the second case
	}{
		"behind a batch that hangs": {func(w *world) *Locker { return w.openDefault() }, true, time.Second},
		"from a socket":             {func(w *world) *Locker { return w.open() }, false, 6 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, func(t *testing.T, w *world) {
				l := c.open(w)
				w.nodes[0].Hang()
				if c.queue {
					_, err := l.TryAcquire(t.Context(), "orders", 40*time.Millisecond) // gives up after 10 ms
					require.ErrorIs(t, err, ErrNoQuorum)
				}
				require.Error(t, triesKey(t, l.nodes[0]))
				time.Sleep(c.hang)
				w.nodes[0].Resume()
				time.Sleep(2500 * time.Millisecond)
				if !c.queue { // what waits in the queue of a node that is down is never sent
					require.NotEmpty(t, w.nodes[0].Commands("SET redlock-check:x"))
				}
				w.probeless()
			})
		})
	}
}

func TestTheFastestOfAFewRoundTripsCounts(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		l := w.open()
		f, asked := w.nodes[0], 0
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
		n := w.checked(l).Nodes[0]
		require.Equal(t, 5, asked)
		require.Equal(t, 400*time.Microsecond, n.RoundTrip)
		require.Equal(t, n.RoundTrip/2, n.ClockError)
	})
}

func TestAContextOrCloseEndsCheckAtOnce(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.nodes[1].Hang()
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

		w.nodes[1].Resume()
		time.Sleep(3 * time.Second)
		w.nodes[1].Hang()
		time.AfterFunc(50*time.Millisecond, func() { _ = l.Close() })
		begin = time.Now()
		r, err = l.Check(t.Context())
		require.Equal(t, 50*time.Millisecond, time.Since(begin))
		require.Nil(t, r)
		require.ErrorIs(t, err, ErrClosed)
		_, err = l.Check(t.Context())
		require.EqualError(t, err, "redlock: check: locker closed")
	})
}

func TestCheckMeasuresClocksAgainstThisMachines(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.nodes[2].Server().SetTime(time.Now().Add(-5 * time.Second))
		r := w.checked(l)
		require.Equal(t, []string{"warning clock-offset 2"}, w.found(r, "no-run-id"))
		require.InDelta(t, float64(-5*time.Second), float64(r.Nodes[2].ClockOffset), float64(5*time.Millisecond), "its clock stands still")

		w.nodes[2].Server().SetTime(time.Time{})
		w.nodes[2].Down.Delay(150 * time.Millisecond) // and nothing on the way there
		n := w.checked(l).Nodes[2]
		require.LessOrEqual(t, n.ClockOffset.Abs(), n.ClockError)
		require.Greater(t, n.ClockOffset.Abs(), 70*time.Millisecond, "so the middle is off by all but the whole error")
	})
}

func TestCheckSeesThroughANodeThatCountsInSeconds(t *testing.T) {
	for _, millis := range []int{4000, 5000, -1} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			l := w.open()
			w.nodes[0].Answer(func(c *server.Peer, command string) bool {
				if strings.HasPrefix(command, "PTTL redlock-check:") {
					c.WriteInt(millis)
					return true
				}
				return false
			})
			require.Contains(t, w.found(w.checked(l)), "critical no-expiry-precision 0")
		})
	}
}

func TestANodeThatWantsAPasswordIsUnreachable(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.nodes[0].Fail(func(string) string { return "NOAUTH Authentication required." })
		r := w.checked(l)
		require.Equal(t, []string{"warning unreachable 0"}, w.found(r, "no-run-id"))
		require.ErrorContains(t, r.Nodes[0].Err, "put it into the node's URL")
	})
}

func TestCheckTellsOfARestartThatTheGuardSaw(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		for _, f := range w.nodes {
			f.telling()
		}
		l := w.open()
		w.nodes[1].Stop()
		w.notice(l)
		w.nodes[1].StartEmpty()
		w.nodes[1].telling() // an uptime of hours, for what that is worth
		time.Sleep(5 * time.Second)
		r := w.checked(l)
		require.Equal(t, []string{"warning restarted-recently 1"}, w.found(r))
		require.Regexp(t, `^restarted [345](\.\d+)?s ago, while this process ran: it has no vote`, r.Findings[0].Text)
		time.Sleep(time.Minute)
		require.Empty(t, w.checked(l).Findings)
	})
}

// Check says what an acquire at that moment meets.
func TestCheckTellsOfVotesThatTheGuardWithholds(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		for _, f := range w.nodes {
			f.telling()
		}
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second)
		w.nodes[0].Server().FastForward(3 * time.Second)
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		w.nodes[1].Answer(func(c *server.Peer, command string) bool {
			if strings.HasPrefix(command, "INFO") {
				c.WriteBulk("redis_version:7.0.15\nrole:master\nuptime_in_seconds:9000\nmaxmemory_policy:noeviction\naof_enabled:1\n")
			}
			return strings.HasPrefix(command, "INFO")
		})
		w.nodes[1].Cut()
		time.Sleep(time.Second)

		r := w.checked(l)
		require.Equal(t, []string{"critical vote-withheld 1", "warning vote-withheld 0"}, w.found(r, "forgets-on-restart"))
		w.hold(l, "stock", 10*time.Second)
		w.nodes[2].Stop()
		_, err := l.TryAcquire(t.Context(), "others", 10*time.Second)
		require.ErrorContains(t, err, "told its run_id before")
	})
}

func TestCheckFindsSeveralServersBehindOneAddress(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		for i, f := range w.nodes {
			f.SetRunID(fmt.Sprint("server", i))
		}
		var dials atomic.Int32
		client := redis.NewClient(&redis.Options{Addr: w.nodes[0].Addr, Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return w.nodes[dials.Add(1)%3].Dial(ctx, network, addr)
		}})
		defer func() { _ = client.Close() }()
		l, err := New([]redis.UniversalClient{client})
		require.NoError(t, err)
		defer func() { _ = l.Close() }()
		r, err := l.Check(t.Context())
		require.NoError(t, err)
		require.Equal(t, Critical, r.Findings[0].Severity)
		require.Contains(t, r.Findings[0].Text, "reached 3 different servers")
	})
}

func TestCheckClosesItsConnectionsAndSparesCrowdedServers(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		w.nodes[1].telling("connected_clients:81", "maxclients:100")
		w.checked(w.open())
		time.Sleep(time.Second)
		require.Equal(t, []int{10, 1}, []int{w.nodes[0].Dials(), w.nodes[1].Dials()})
		require.Equal(t, 1, w.nodes[0].Server().CurrentConnectionCount())
	})
}

func TestCheckReadsTheInfoOfKeyDBAndValkey(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		w.nodes[0].telling("role:active-replica")
		w.nodes[1].telling("server_mode:cluster")
		require.Equal(t, []string{"critical replica 0", "critical cluster-mode 1"}, w.found(w.checked(w.open()), "no-run-id"))
	})
}

func TestCheckDoesNotTrustAnFsyncThatPauses(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		w.nodes[0].Answer(func(c *server.Peer, command string) bool {
			reply, ok := map[string][]string{
				"CONFIG get append*":                   {"appendonly", "yes", "appendfsync", "always"},
				"CONFIG get no-appendfsync-on-rewrite": {"no-appendfsync-on-rewrite", "yes"},
			}[command]
			if ok {
				c.WriteStrings(reply)
			}
			return ok
		})
		require.Contains(t, w.found(w.checked(w.open(WithRestartGuard(GuardOff)))), "critical forgets-on-restart 0")
	})
}
