package api

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

var errNotListening = errors.New("connection refused")

func timedPing(ctx context.Context, l *redlock.Locker) (time.Duration, error) {
	begin := time.Now()
	err := l.Ping(ctx)
	return time.Since(begin), err
}

// The nodes have just started, so the restart guard withholds all votes.
func TestPingWaitsForAQuorumOnlyAndIsNoAttempt(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Each(func(n *world.Node) { n.StartedAgo(0) })
		w.Nodes[0].Hang()
		l := w.OpenNow()
		took, err := timedPing(t.Context(), l)
		require.NoError(t, err)
		require.Less(t, took, 10*time.Millisecond)

		w.Nodes[1].Record()
		require.NoError(t, l.Ping(t.Context()))
		require.Equal(t, []string{"PING"}, w.Nodes[1].Commands(""))
		require.Zero(t, l.Stats().Attempts)
	})
}

func TestPingFailsAfterASecondIfTooFewNodesAreUp(t *testing.T) {
	const full = "OOM command not allowed when used memory > 'maxmemory'."
	for cause, open := range map[string]func(w *world.World) *redlock.Locker{
		"connection refused": func(w *world.World) *redlock.Locker { w.Nodes[0].Refuse(errNotListening); return w.Open() },
		"no answer":          func(w *world.World) *redlock.Locker { defer w.Nodes[0].Hang(); return w.Open() },
		"is a replica":       func(w *world.World) *redlock.Locker { demote(w.Nodes[0], true); return w.Open() },
		"the same server":    func(w *world.World) *redlock.Locker { return openNamed(w, []int{0, 0}) },
		"BUSY": func(w *world.World) *redlock.Locker {
			defer w.Nodes[0].FailPrefix("PING", "BUSY script")
			return w.Open()
		},
		"out of memory": func(w *world.World) *redlock.Locker {
			l := w.Open()
			w.Nodes[0].FailPrefix("SET", full)
			for range 3 {
				_, _ = l.TryAcquire(w.T.Context(), "job", time.Minute)
			}
			return l
		},
	} {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			took, err := timedPing(ctx, open(w))
			require.ErrorIs(t, err, redlock.ErrNoQuorum, cause)
			require.NotErrorIs(t, err, redlock.ErrNotAcquired)
			require.Regexp(t, `^redlock: ping: no quorum \(needs 2 of 2 nodes\): .*`+cause, err.Error())
			require.Equal(t, time.Second, took.Truncate(100*time.Millisecond), cause)
			votes, _ := errors.AsType[*redlock.QuorumError](err)
			require.Equal(t, []int{1, 1}, []int{votes.Granted, votes.Failed}, cause)
		})
	}
}

func TestPingFindsAServerThatHasJustStarted(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		w.Nodes[0].Stop()
		l := w.Open()
		time.Sleep(time.Minute + w.Within(time.Second))
		w.Nodes[0].Start()
		w.Nodes[1].Record()
		require.NoError(t, l.Ping(t.Context()))
		require.Len(t, w.Nodes[1].Commands("PING"), 1, "a node that has answered is not asked again")
	})
}

func TestPingOutlastsAFirstContactOfMoreThanASecond(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		w.Nodes[0].Hang()
		time.AfterFunc(3*time.Second, w.Nodes[0].Resume)
		w.Nodes[1].Stop()
		time.AfterFunc(1100*time.Millisecond, w.Nodes[1].Start)
		require.NoError(t, w.OpenNow(redlock.WithNodeTimeout(time.Second)).Ping(t.Context()))
	})
}

func TestPingKeepsTheCausesIfItsContextOrLockerEnds(t *testing.T) {
	for _, cause := range []error{context.Canceled, redlock.ErrClosed} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			w.Nodes[0].Refuse(errNotListening)
			l := w.Open()
			w.Nodes[1].Hang()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			end := map[error]func(){context.Canceled: cancel, redlock.ErrClosed: func() { _ = l.Close() }}[cause]
			time.AfterFunc(100*time.Millisecond, end)
			took, err := timedPing(ctx, l)
			require.Equal(t, 100*time.Millisecond, took)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorIs(t, err, cause)
			require.Regexp(t, "connection refused.*no answer yet", err.Error())

			w.Nodes[1].Resume()
			for range 100 {
				require.ErrorIs(t, l.Ping(ctx), cause)
			}
		})
	}
	require.ErrorIs(t, new(redlock.Locker).Ping(t.Context()), redlock.ErrClosed)
}

func TestPingIgnoresRefusalsOfSingleKeys(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].FailPrefix("SET", "NOPERM this user has no permissions to access one of the keys used as arguments")
		for range 3 {
			_, _ = l.TryAcquire(t.Context(), "denied", time.Minute)
		}
		require.False(t, l.Stats().Nodes[0].Up)
		require.NoError(t, l.Ping(t.Context()))
	})
}

func TestPingTakesALastingRefusalOfItsCommandForAnAnswer(t *testing.T) {
	for _, refusal := range []string{"ERR unknown command 'ping'", "NOPERM this user has no permissions to run the 'ping' command"} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			l := w.Open()
			w.Nodes[0].FailPrefix("PING", refusal)
			require.NoError(t, l.Ping(t.Context()))
		})
	}
}

func TestPingPassesBehindAHookThatRefusesItsKeyButNotOneThatRefusesAll(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var o obstructor
		l := openHooked(w, o.hook(t.Context(), obstructions["refuses"]))
		o.text.Store(new("pttl"))
		for range 3 {
			require.NoError(t, l.Ping(t.Context()))
		}
		o.text.Store(new(""))
		time.Sleep(6 * time.Second) // until the hook has refused the regular INFO
		require.ErrorIs(t, l.Ping(t.Context()), redlock.ErrNoQuorum)
	})
}

func TestAPingThatMeetsAStallDelaysNoOtherShard(t *testing.T) {
	withEachShardSick(t, func(t *testing.T, w *world.World, sick, healthy *primary) {
		l := openSharded(w)
		for i := range 20 { // so that the Locker knows the round trip
			w.Hold(l, healthy.key(i), time.Hour)
		}
		sick.Hang()
		time.AfterFunc(60*time.Millisecond, sick.Resume)
		ping := world.Go(func() error { return l.Ping(t.Context()) })
		time.Sleep(time.Millisecond)
		begin := time.Now()
		w.Hold(l, healthy.key(-1), time.Minute)
		require.Less(t, time.Since(begin), 30*time.Millisecond)
		require.NoError(t, <-ping)
	})
}

func TestPingFailsOnAClusterThatIsDown(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		w.Each(func(n *world.Node) { n.FailPrefix("PTTL", "CLUSTERDOWN The cluster is down") })
		l := openSharded(w)
		require.ErrorContains(t, l.Ping(t.Context()), "CLUSTERDOWN", "during the first contact")
		require.ErrorContains(t, l.Ping(t.Context()), "CLUSTERDOWN")
	})
}

func TestPingNeitherFailsForAHungShardNorDelaysTheOthers(t *testing.T) {
	withEachShardSick(t, func(t *testing.T, w *world.World, sick, healthy *primary) {
		l := openSharded(w)
		w.Hold(l, healthy.key(0), time.Hour)
		sick.Hang()
		time.Sleep(5 * time.Second)
		healthy.Record()
		for i := range 10 {
			ping, begin := world.Go(func() error { return l.Ping(t.Context()) }), time.Now()
			w.Hold(l, healthy.key(1+i), time.Minute)
			require.Less(t, time.Since(begin), 10*time.Millisecond)
			require.NoError(t, <-ping)
		}
		require.Contains(t, strings.Join(healthy.Commands(""), "\n"), "PTTL redlock-greeting")
	})
}

func TestPingIgnoresAShardThatRefusesWrites(t *testing.T) {
	for _, refusal := range []string{"NOREPLICAS Not enough good replicas to write.", "OOM command not allowed", "MISCONF disk full"} {
		withEachShardSick(t, func(t *testing.T, w *world.World, sick, healthy *primary) {
			l := openSharded(w)
			sick.FailPrefix("SET", refusal)
			for range 3 {
				_, _ = l.TryAcquire(t.Context(), sick.key(0), time.Minute)
			}
			require.False(t, l.Stats().Nodes[0].Up)
			require.NoError(t, l.Ping(t.Context()))
			w.Hold(l, healthy.key(0), time.Minute)
		})
	}
}

func TestARefusalThatPingIgnoresHidesNoOtherProblem(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		m := mayEvict(w.Nodes[0], "volatile-lru", 500)
		w.Nodes[0].Intercept(func(c *server.Peer, args []string) bool {
			isDenied := slices.Contains(args, "denied")
			if isDenied {
				c.WriteError("NOPERM this user has no permissions to access one of the keys used as arguments")
			}
			return isDenied
		})
		l := w.Open()
		for range 3 {
			_, _ = l.TryAcquire(t.Context(), "denied", time.Minute)
		}
		m.used.Store(950)
		time.Sleep(11 * time.Second)
		require.ErrorContains(t, l.Ping(t.Context()), "noeviction")
	})
}
