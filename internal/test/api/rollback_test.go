package api

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// In these tests, an address moves to a server that has been promoted and declared. Only its record tells whether that has just
// happened, as in a planned failover, or long ago, as in a rollback. A holder, and any Locker of a Cluster, reads the record late.

var clientsOfEndpoint = map[string]func(world.Endpoint) redis.UniversalClient{
	"plain": plainClientOf,
	"wrapped": func(e world.Endpoint) redis.UniversalClient {
		return world.HiddenClient{UniversalClient: plainClientOf(e)}
	},
	"Cluster": func(e world.Endpoint) redis.UniversalClient {
		slots := []redis.ClusterSlot{{End: wire.Slots - 1, Nodes: []redis.ClusterNode{{Addr: e.Addr}}}}
		return redis.NewClusterClient(&redis.ClusterOptions{
			Protocol: 2, Dialer: e.Dial,
			ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return slots, nil },
		})
	},
}

// switchToDeclared lets a Locker that holds a lock meet such a server, and returns at once.
func switchToDeclared(
	w *world.World, clientOf func(world.Endpoint) redis.UniversalClient, prepare func(*oldServer),
) (*redlock.Locker, *redlock.Lock) {
	s := newOldServer(w.Nodes[1]).promote("abcdef12")
	client := clientOf(w.Endpoints()[1])
	operator := w.OpenClients([]redis.UniversalClient{client}, unlogged)
	_, offer := operator.TryAcquire(w.T.Context(), "any", 24*time.Hour)
	require.NoError(w.T, operator.Close())
	require.NoError(w.T, client.Close())
	s.Store(intactKey, "abcdef12 "+offer.Error(), 0) // the offer has a Cluster's code
	s.Server().Del(failoverKey)
	prepare(s)

	l, switchTo := openSwitchable(w, clientOf)
	held := w.Hold(l, "held", time.Hour)
	switchTo(1)
	return l, held
}

// refuseRecord makes a server answer the first questions for its record with an error.
func (s *oldServer) refuseRecord(times int) {
	s.Intercept(func(c *server.Peer, args []string) bool {
		if args[0] != "GET" || args[1] != failoverKey || times == 0 {
			return false
		}
		times--
		c.WriteError("CLUSTERDOWN The cluster is down")
		return true
	})
}

func TestAnOldDeclarationNeverCountsAfterARollback(t *testing.T) {
	for client, clientOf := range clientsOfEndpoint {
		for name, prepare := range map[string]func(*oldServer){
			"prompt record": func(*oldServer) {},
			"no record, but an old replica": func(s *oldServer) {
				s.Server().Del(failoverKey)
				s.replicas = "id=7 age=900 idle=0 cmd=replconf\n"
			},
			"refused record": func(s *oldServer) { s.refuseRecord(-1) },
			"late record": func(s *oldServer) { // in a pipeline of its own, so later replies can overtake it
				s.Intercept(func(_ *server.Peer, args []string) bool {
					if args[0] == "GET" && args[1] == failoverKey {
						time.Sleep(3 * time.Second)
					}
					return false
				})
			},
		} {
			t.Run(client+"/"+name, func(t *testing.T) {
				world.Run(t, 2, func(t *testing.T, w *world.World) {
					l, _ := switchToDeclared(w, clientOf, func(s *oldServer) {
						s.Store(failoverKey, "abcdef12 1", 0)
						prepare(s)
					})
					for range 300 {
						_, err := l.TryAcquire(t.Context(), "orders", 10*time.Minute)
						require.ErrorIs(t, err, redlock.ErrNoQuorum)
						time.Sleep(50 * time.Millisecond)
					}
				})
			})
		}
	}
}

func TestADeclarationOfANewPromotionCountsAfterTheGraceAndNoCallFailsMeanwhile(t *testing.T) {
	for client, clientOf := range clientsOfEndpoint {
		for name, isReleased := range map[string]bool{"still a holder": false, "no longer a holder": true} {
			t.Run(client+"/"+name, func(t *testing.T) {
				world.Run(t, 2, func(t *testing.T, w *world.World) {
					l, held := switchToDeclared(w, clientOf, func(*oldServer) {})
					for w.Nodes[1].Value("held") == "" {
						require.NoError(t, held.Err())
						time.Sleep(time.Millisecond)
					}
					if isReleased {
						require.NoError(t, held.Release(t.Context()))
					}
					begin := time.Now()
					w.Hold(l, "orders", 10*time.Minute)
					require.Less(t, time.Since(begin), 2100*time.Millisecond)
				})
			})
		}
	}
}

func TestADeclarationOfANewPromotionCountsOnceARefusedRecordIsStored(t *testing.T) {
	for client, clientOf := range clientsOfEndpoint {
		t.Run(client, func(t *testing.T) {
			world.Run(t, 2, func(t *testing.T, w *world.World) {
				l, _ := switchToDeclared(w, clientOf, func(s *oldServer) { s.refuseRecord(3) })
				_, err := l.Acquire(t.Context(), "orders", 10*time.Minute, redlock.Wait(10*time.Second))
				require.NoError(t, err)
			})
		})
	}
}

func TestALockerThatMayOnlyReadTheRecordBelievesOneThatIsStoredLater(t *testing.T) {
	for client, clientOf := range clientsOfEndpoint {
		t.Run(client, func(t *testing.T) {
			world.Run(t, 2, func(t *testing.T, w *world.World) {
				var successor *oldServer
				l, _ := switchToDeclared(w, clientOf, func(s *oldServer) { successor, s.deniesWrite = s, true })
				time.Sleep(10 * time.Second)
				_, err := l.TryAcquire(t.Context(), "orders", 10*time.Minute)
				require.ErrorContains(t, err, "redlock-greeting*")

				successor.Store(failoverKey, fmt.Sprintf("abcdef12 %.0f", time.Since(successor.started).Seconds()-1), 0)
				_, err = l.Acquire(t.Context(), "orders", 10*time.Minute, redlock.Wait(5*time.Second))
				require.NoError(t, err)
			})
		})
	}
}

// A connection that is left in the client's pool still leads to the former primary, whose replica is old.
func TestTheReplicasOfTheFormerPrimaryDoNotDateAPromotion(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		former, successor := newOldServer(w.Nodes[0]), newOldServer(w.Nodes[1]).promote("abcdef12")
		former.leadWithoutFormerHistory(0).replicas = "id=7 age=900 idle=0 cmd=replconf\n"
		leftOver := plainClientOf(w.Endpoints()[0])
		t.Cleanup(func() { _ = leftOver.Close() })
		l, switchTo := openSwitchable(w, func(e world.Endpoint) redis.UniversalClient {
			client := plainClientOf(e)
			client.AddHook(pipelineHook(func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
				if !strings.HasPrefix(commands[0].String(), "client list") {
					return send(ctx, commands)
				}
				pipe := leftOver.Pipeline()
				_ = pipe.BatchProcess(ctx, commands...)
				_, err := pipe.Exec(ctx)
				return err
			}))
			return world.HiddenClient{UniversalClient: client}
		})
		w.Hold(l, "held", 10*time.Minute)
		switchTo(1)
		time.Sleep(3 * time.Second)
		require.NotEmpty(t, former.Commands("CLIENT list"))
		require.Regexp(t, `^abcdef12 10\d\d$`, successor.Value(failoverKey))
	})
}

func TestAHolderDoesNotKeepTryingARecordThatIsRefused(t *testing.T) {
	for client, clientOf := range clientsOfEndpoint {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			switchToDeclared(w, clientOf, func(s *oldServer) { s.refuseRecord(-1) })
			time.Sleep(5 * time.Second)
			w.Nodes[1].Intercept(nil)
			w.Nodes[1].Record()
			time.Sleep(time.Minute)
			require.Empty(t, w.Nodes[1].Commands(failoverKey), client)
		})
	}
}
