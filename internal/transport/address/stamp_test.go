package address

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/alicebob/miniredis/v2"
	miniserver "github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/hook"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// stampRig is the client of a URL before two servers in memory. The client's map gives all slots to the address of the first.
type stampRig struct {
	client        *redis.ClusterClient
	first, second *fakenode.Node
	servers       sync.Map // by address
}

func withStamps(t *testing.T, query string, test func(t *testing.T, r *stampRig)) {
	synctest.Test(t, func(t *testing.T) {
		r, connect := &stampRig{first: fakenode.New(t, 0), second: fakenode.New(t, 1)}, Connect
		for _, n := range []*fakenode.Node{r.first, r.second} {
			r.servers.Store(n.Addr, n)
			failOnly(n, "", "")
		}
		Connect = func(ctx context.Context, network, addr string) (net.Conn, error) {
			n, _ := r.servers.Load(addr)
			return n.(*fakenode.Node).Dial(ctx, network, addr)
		}
		nodes, err := Parse([]string{"redis+cluster://" + r.first.Addr + query}, time.Second)
		require.NoError(t, err)
		nodes[0].cluster.ClusterSlots = func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: wire.Slots - 1, Nodes: []redis.ClusterNode{{Addr: r.first.Addr}}}}, nil
		}
		r.client = nodes[0].newClusterClient()
		t.Cleanup(func() {
			_ = r.client.Close()
			r.first.End()
			r.second.End()
			time.Sleep(time.Minute) // the client's reloads must end before the bubble does
			Connect = connect
		})
		test(t, r)
	})
}

// failOnly lets n answer one command with an error, and the question of [stampRig.ask] with its run.
func failOnly(n *fakenode.Node, failing, failure string) {
	n.Answer(func(peer *miniserver.Peer, command string) bool {
		switch command {
		case failing:
			peer.WriteError(failure)
		case "GET run":
			peer.WriteBulk(n.RunID())
		case "ASKING":
			peer.WriteOK()
		default:
			return false
		}
		return true
	})
}

// moveAddress leads new connections to the second server, and leaves the present ones alone.
func (r *stampRig) moveAddress() { r.servers.Store(r.first.Addr, r.second) }

// stamped has the run that has answered, and the stamp on its reply. Both are "" if the command has failed.
type stamped struct{ run, stamp string }

func rightlyBy(n *fakenode.Node) stamped { return stamped{n.RunID(), n.RunID()} }

func (r *stampRig) ask() stamped {
	var stamp string
	replies, _, err := pipeline.Run(context.Background(), r.client, [][]any{{"get", "run"}},
		func(_ context.Context, _ [][]any, sent []pipeline.Command) { stamp = sent[0].Run })
	if err != nil || replies[0].Err() != nil {
		return stamped{}
	}
	return stamped{replies[0].Text, stamp}
}

// askAtOnce takes n connections.
func (r *stampRig) askAtOnce(n int) []stamped {
	replies := make([]stamped, n)
	var group sync.WaitGroup
	for i := range replies {
		group.Go(func() { replies[i] = r.ask() })
	}
	group.Wait()
	return replies
}

func TestConnectionsToAFormerRunAreClosedOnceANewRunIsMet(t *testing.T) {
	withStamps(t, "", func(t *testing.T, r *stampRig) {
		require.Equal(t, slices.Repeat([]stamped{rightlyBy(r.first)}, 2), r.askAtOnce(2))
		r.moveAddress()
		r.askAtOnce(3)
		for _, reply := range r.askAtOnce(3) {
			require.Contains(t, []stamped{{}, rightlyBy(r.second)}, reply)
		}
		require.Equal(t, rightlyBy(r.second), r.ask())
	})
}

// Behind a load balancer, go-redis asks for the map of slots on several connections at once, and each meets another run.
func TestConnectionsToSeveralRunsStayOpenWhileOnlyGoRedisUsesThem(t *testing.T) {
	withStamps(t, "", func(t *testing.T, r *stampRig) {
		balancer, err := r.client.MasterForKey(t.Context(), "run")
		require.NoError(t, err)
		require.NoError(t, balancer.Ping(t.Context()).Err())
		r.first.Delay(100 * time.Millisecond)
		var slow sync.WaitGroup
		slow.Go(func() { assert.NoError(t, balancer.Ping(t.Context()).Err()) })
		synctest.Wait()
		r.moveAddress()
		require.NoError(t, balancer.Ping(t.Context()).Err())
		_, err = balancer.Pipelined(t.Context(), func(p redis.Pipeliner) error { return p.Ping(t.Context()).Err() })
		require.NoError(t, err)
		slow.Wait()
	})
}

// closing is a connection that does something when it is closed.
type closing struct {
	net.Conn
	do func()
}

func (c closing) Close() error {
	c.do()
	return nil
}

func TestNoPipelineBeginsWhileAConnectionToAFormerRunIsOpen(t *testing.T) {
	s := new(stamper)
	var isClosed atomic.Bool
	var other sync.WaitGroup
	send := func() {
		_ = s.ProcessPipelineHook(func(context.Context, []redis.Cmder) error {
			assert.True(t, isClosed.Load())
			return nil
		})(t.Context(), []redis.Cmder{new(pipeline.Command)})
	}
	s.stale = []net.Conn{closing{do: func() {
		other.Go(send)
		for range 100 {
			runtime.Gosched()
		}
		isClosed.Store(true)
	}}}
	send()
	other.Wait()
}

func TestANewConnectionToTheSameRunClosesNoOther(t *testing.T) {
	withStamps(t, "", func(t *testing.T, r *stampRig) {
		for _, n := range []int{1, 2, 3, 3} {
			require.Equal(t, slices.Repeat([]stamped{rightlyBy(r.first)}, n), r.askAtOnce(n))
		}
		require.Equal(t, 3, r.first.Dials())
	})
}

func TestAPipelineHasNoStampIfTheRunChangesBeforeItReturns(t *testing.T) {
	withStamps(t, "", func(t *testing.T, r *stampRig) {
		require.Equal(t, rightlyBy(r.first), r.ask())
		primary, err := r.client.MasterForKey(t.Context(), "run")
		require.NoError(t, err)
		meetSecond := sync.OnceFunc(func() {
			r.moveAddress()
			r.first.Cut()
			_ = primary.Ping(t.Context()) // finds the connection broken
			assert.NoError(t, primary.Ping(t.Context()).Err())
		})
		primary.AddHook(hook.Pipeline(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			err := next(ctx, cmds)
			if len(cmds) > 0 && cmds[0].Name() == "get" {
				meetSecond()
			}
			return err
		}))
		require.Equal(t, stamped{run: r.first.RunID()}, r.ask())
		require.Equal(t, rightlyBy(r.second), r.ask())
	})
}

func TestARedirectedCommandHasTheStampOfItsLastServer(t *testing.T) {
	for _, redirection := range []string{"MOVED", "ASK"} {
		withStamps(t, "", func(t *testing.T, r *stampRig) {
			failOnly(r.first, "GET run", fmt.Sprint(redirection, " ", wire.Slot("run"), " ", r.second.Addr))
			require.Equal(t, rightlyBy(r.second), r.ask(), redirection)

			r.second.Cut()
			failOnly(r.second, "INFO server", "NOPERM no INFO")
			r.ask() // finds the connection broken
			r.ask()
			require.Equal(t, stamped{run: r.second.RunID()}, r.ask(), "%s to a server that does not tell its run", redirection)
		})
	}
}

func TestAPassingErrorAtTheGreetingFailsTheConnection(t *testing.T) {
	withStamps(t, "", func(t *testing.T, r *stampRig) {
		failOnly(r.first, "INFO server", "BUSY running a script")
		require.Zero(t, r.ask())
		failOnly(r.first, "", "")
		require.Equal(t, rightlyBy(r.first), r.ask())
	})
}

func TestAServerThatRefusesINFOIsUsedWithoutStamps(t *testing.T) {
	withStamps(t, "", func(t *testing.T, r *stampRig) {
		failOnly(r.first, "INFO server", "NOPERM no INFO")
		require.Equal(t, stamped{run: r.first.RunID()}, r.ask())
	})
}

// A stamp does not tell the role of its server.
func TestAURLCannotLetReplicasAnswer(t *testing.T) {
	withStamps(t, "?read_only=true&route_by_latency=true&route_randomly=true", func(t *testing.T, r *stampRig) {
		o := r.client.Options()
		require.False(t, o.ReadOnly || o.RouteByLatency || o.RouteRandomly)
		require.Equal(t, rightlyBy(r.first), r.ask())
	})
}

func TestReplacedConnectionsLeaveNothingBehind(t *testing.T) {
	var dialed []weak.Pointer[net.TCPConn]
	client := newStampedClient(Tuned(&redis.Options{
		Addr: miniredis.RunT(t).Addr(), ConnMaxLifetime: time.Nanosecond, PoolSize: 1,
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			if err == nil {
				dialed = append(dialed, weak.Make(conn.(*net.TCPConn)))
			}
			return conn, err
		},
	}, time.Minute))
	defer func() { _ = client.Close() }()
	for len(dialed) < long.Size(200, 10_000) {
		require.NoError(t, client.Ping(t.Context()).Err())
	}
	runtime.GC()
	kept := slices.DeleteFunc(dialed, func(p weak.Pointer[net.TCPConn]) bool { return p.Value() == nil })
	require.Less(t, len(kept), 10)
}

func TestConnectionsWithTLSThatWereNeverGreetedLeaveNothingBehind(t *testing.T) {
	s, addr := new(stamper), miniredis.RunT(t).Addr()
	for range 3 {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
		require.NoError(t, err)
		secure := tls.Client(conn, new(tls.Config))
		s.add(secure)
		assert.NoError(t, secure.Close())
	}
	require.Len(t, s.newer, 1)
}

func TestADistantServerIsNotAskedForItsRun(t *testing.T) {
	withStamps(t, "", func(t *testing.T, r *stampRig) {
		connect := Connect
		Connect = func(ctx context.Context, network, addr string) (net.Conn, error) {
			time.Sleep(250 * time.Millisecond)
			return connect(ctx, network, addr)
		}
		r.first.Record()
		require.Equal(t, stamped{run: r.first.RunID()}, r.ask())
		require.Empty(t, r.first.Commands("INFO"))
	})
}
