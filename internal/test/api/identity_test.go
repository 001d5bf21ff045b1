package api

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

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

// failOnce is refuse for the next such command.
func failOnce(f *world.Node, prefix, reply string) {
	var failed atomic.Bool
	f.Answer(func(c *server.Peer, command string) bool {
		fails := strings.HasPrefix(command, prefix) && !failed.Swap(true)
		if fails {
			c.WriteError(reply)
		}
		return fails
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
				l, err := w.New([]redis.UniversalClient{client})
				require.NoError(t, err)
				w.CloseAtEnd(l)

				_, err = l.TryAcquire(t.Context(), "orders", time.Minute)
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

func TestANodeThatRefusesINFOForGoodVotesAndIsReportedUntilItTells(t *testing.T) {
	for _, reply := range []string{
		"ERR unknown command 'INFO'", "NOPERM this user has no permissions to run the 'info' command",
		"ERR section (server) is not supported",
	} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			var log logbook
			refuse(w.Nodes[0], "INFO", reply)
			l := w.Open(redlock.WithLogger(log.logger()))
			time.Sleep(time.Minute)
			w.Hold(l, "orders", time.Minute)
			require.Contains(t, l.Stats().Nodes[0].Unguarded, reply)
			require.Equal(t, 1, log.count("restarts go unnoticed"))
			require.Contains(t, findings(w, checked(w, l)), "warning no-run-id 0")

			w.Nodes[0].Answer(nil)
			time.Sleep(time.Second)
			require.Empty(t, l.Stats().Nodes[0].Unguarded)
			w.Hold(l, "stock", time.Minute)
		})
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
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorContains(t, err, "still loading")
	})
}
