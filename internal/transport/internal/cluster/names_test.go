package cluster

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/hook"
	"github.com/redlock-go/redlock/internal/transport/eviction"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// The servers of a handOver. A map of slots is known by the server to which it gives the lower slots.
const (
	predecessor = iota
	successor
	bystander // has the upper slots
	nobody
	stranger // belongs to another Cluster
	shared   // the successor has joined as a primary, and has taken half of the lower slots
)

// handOver is a planned failover of a Cluster's lower slots, of which each party may hear at another time.
type handOver struct {
	*Cluster
	client  *redis.ClusterClient
	servers [nobody]*fakenode.Node

	announced atomic.Int32 // the map that a discovery gets from any server
	routed    atomic.Int32 // the map that the client reads
	hasHeard  atomic.Bool  // the former primary has become a replica

	onMap func() // is called when the former primary is asked for its own map; may be nil
}

func withHandOver(t *testing.T, test func(t *testing.T, h *handOver)) {
	synctest.Test(t, func(t *testing.T) {
		h, byAddr := new(handOver), make(map[string]*fakenode.Node)
		for i := range h.servers {
			n := fakenode.New(t, i)
			n.SetRunID(fmt.Sprint("run", i))
			n.Answer(func(c *server.Peer, command string) bool { return h.answer(i, c, command) })
			h.servers[i], byAddr[n.Addr] = n, n
		}
		h.client = redis.NewClusterClient(&redis.ClusterOptions{
			Addrs: []string{h.servers[bystander].Addr}, PoolSize: 1000, Protocol: 2,
			Dialer: func(ctx context.Context, _, addr string) (net.Conn, error) { return byAddr[addr].Dial(ctx, "", "") },
		})
		h.client.AddHook(hook.Pipeline(h.announce))
		sender := &pipeline.Sender{Client: h.client, Timeout: time.Second, Pulse: pulse.New(clock.Now), Returned: func(int) {}}
		h.Cluster = New(Config{
			Greeter: handshake.Greeter{Pulse: sender.Pulse, Release: wire.ScriptOf("return 0"), Promotions: &handshake.Promotions{Hurry: func() {}}},
			Timeout: time.Second, Clock: clock.Now, Dates: new(slotdate.Book), Memory: new(eviction.Book), Life: t.Context(),
			CheckPeriod: time.Second, MaxBusy: 10, MaxPatience: 500 * time.Millisecond, KnownRun: func() string { return "" },
		}, sender)
		h.client.OnNewNode(func(server *redis.Client) { server.AddHook(routedMap{h}) })
		t.Cleanup(func() {
			sender.Wait()
			_ = h.client.Close()
			for _, n := range h.servers {
				n.End()
			}
			time.Sleep(time.Minute) // the client's dials must end before the bubble does
		})
		h.greet(t)
		test(t, h)
	})
}

func (h *handOver) mapOf(low int) (slots []redis.ClusterSlot) {
	node := func(i int) redis.ClusterNode {
		return redis.ClusterNode{ID: fmt.Sprint("id", i), Addr: h.servers[i].Addr}
	}
	switch low {
	case predecessor:
		slots = append(slots, redis.ClusterSlot{End: wire.Slots/2 - 1, Nodes: []redis.ClusterNode{node(predecessor), node(successor)}})
	case successor:
		slots = append(slots, redis.ClusterSlot{End: wire.Slots/2 - 1, Nodes: []redis.ClusterNode{node(successor)}})
	case shared:
		slots = append(slots,
			redis.ClusterSlot{End: wire.Slots/4 - 1, Nodes: []redis.ClusterNode{node(predecessor)}},
			redis.ClusterSlot{Start: wire.Slots / 4, End: wire.Slots/2 - 1, Nodes: []redis.ClusterNode{node(successor)}})
	case stranger:
		return []redis.ClusterSlot{{End: wire.Slots - 1, Nodes: []redis.ClusterNode{{ID: "stranger", Addr: h.servers[predecessor].Addr}}}}
	}
	return append(slots, redis.ClusterSlot{Start: wire.Slots / 2, End: wire.Slots - 1, Nodes: []redis.ClusterNode{node(bystander)}})
}

// announce answers the CLUSTER SLOTS that may go to any server.
func (h *handOver) announce(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
	if cmds[0].Name() != "cluster" {
		return next(ctx, cmds)
	}
	setMap(cmds[0], h.mapOf(int(h.announced.Load())))
	return nil
}

func setMap(cmd redis.Cmder, slots []redis.ClusterSlot) {
	var reply []any
	for _, s := range slots {
		entry := []any{int64(s.Start), int64(s.End)}
		for _, n := range s.Nodes {
			entry = append(entry, []any{strings.TrimSuffix(n.Addr, ":6379"), int64(6379), n.ID})
		}
		reply = append(reply, entry)
	}
	cmd.(*pipeline.Command).SetVal(reply)
}

// routedMap is the hook for one server's client. It answers the requests for a map of slots.
type routedMap struct{ *handOver }

func (routedMap) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h routedMap) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if _, ok := cmd.(*redis.ClusterShardsCmd); ok { // go-redis 9.24 tries this first, and falls back to CLUSTER SLOTS
			return wire.Error("ERR unknown subcommand 'shards'")
		}
		if slots, ok := cmd.(*redis.ClusterSlotsCmd); ok {
			slots.SetVal(h.mapOf(int(h.routed.Load())))
			return nil
		}
		return next(ctx, cmd)
	}
}

func (h routedMap) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		err := next(ctx, cmds)
		if cmds[0].Name() == "cluster" { // the server has only told which map it has
			setMap(cmds[0], h.mapOf(int(cmds[0].(*pipeline.Command).Val().(int64))))
		}
		return err
	}
}

func (h *handOver) answer(i int, c *server.Peer, command string) bool {
	hasSteppedDown := i == predecessor && h.hasHeard.Load()
	switch name, _, _ := strings.Cut(command, " "); {
	case name == "CLUSTER":
		if i == predecessor && h.onMap != nil {
			h.onMap()
		}
		if i == predecessor && !h.hasHeard.Load() {
			c.WriteInt(predecessor)
		} else {
			c.WriteInt(successor)
		}
	case hasSteppedDown && (name == "EVAL" || name == "EXISTS"):
		c.WriteError("MOVED 0 " + h.servers[successor].Addr)
	case name == "INFO", name == "EVAL" && strings.Contains(command, "'INFO'"):
		role, history := "master", fmt.Sprintf("master_replid:history%d\r\nmaster_replid2:0", i)
		if hasSteppedDown {
			role = "slave"
		}
		if hasSteppedDown || i == successor {
			history = "master_replid:history1\r\nmaster_replid2:history0"
		}
		c.WriteBulk(fmt.Sprintf("redis_mode:cluster\r\nrun_id:run%d\r\nuptime_in_seconds:999\r\nserver_time_usec:%d\r\nrole:%s\r\n%s\r\n"+
			"# Errorstats\r\n# Commandstats\r\n", i, time.Now().UnixMicro(), role, history))
	default:
		return false
	}
	return true
}

func (h *handOver) setMaps(t *testing.T, announced, routed int32) {
	h.announced.Store(announced)
	h.routed.Store(routed)
	require.NoError(t, h.client.ForEachMaster(t.Context(), func(context.Context, *redis.Client) error { return nil }))
}

// greet requires that all primaries are up, and returns the run of the lower slots' primary.
func (h *handOver) greet(t *testing.T) string {
	t.Helper()
	link, err := h.Greet(t.Context(), t.Context())
	require.NoError(t, err)
	require.Len(t, link.topology.up(), 2)
	return link.topology.ownerOf(0).run
}

// requireNoPause lets everyone hear of the failover, and requires that it counts as lossless.
func (h *handOver) requireNoPause(t *testing.T) {
	t.Helper()
	h.hasHeard.Store(true)
	h.setMaps(t, successor, successor)
	require.Equal(t, "id1=run1", h.greet(t))
	time.Sleep(time.Second)
	date, ok := h.cfg.Dates.Date(0, time.Second)
	require.True(t, ok)
	require.Greater(t, clock.Now().Since(date), time.Minute)
}

func TestAPrimaryHasTheNameThatItGivesItself(t *testing.T) {
	for name, test := range map[string]struct {
		announced, routed int32
		hasHeard          bool
		want              string
	}{
		"the client and the former primary lag": {announced: successor, routed: predecessor, want: "id0=run0"},
		"the announcing server lags":            {announced: predecessor, routed: successor, want: "id1=run1"},
		"only the two servers know":             {announced: predecessor, routed: predecessor, hasHeard: true, want: "id1=run1"},
		"the announced map lacks the shard":     {announced: nobody, routed: predecessor, want: "id0=run0"},
	} {
		t.Run(name, func(t *testing.T) {
			withHandOver(t, func(t *testing.T, h *handOver) {
				h.setMaps(t, test.announced, test.routed)
				h.hasHeard.Store(test.hasHeard)
				require.Equal(t, test.want, h.greet(t))
				h.requireNoPause(t)
			})
		})
	}
}

func TestADiscoveryBeginsAgainIfAPrimaryStepsDownBetweenTwoQuestions(t *testing.T) {
	withHandOver(t, func(t *testing.T, h *handOver) {
		h.setMaps(t, successor, predecessor)
		h.onMap = func() { h.hasHeard.Store(true) }
		require.Equal(t, "id1=run1", h.greet(t))
		h.requireNoPause(t)
	})
}

func TestADiscoveryDoesNotGoBackToAPrimaryThatHasNotHeardOfItsSuccessor(t *testing.T) {
	withHandOver(t, func(t *testing.T, h *handOver) {
		h.setMaps(t, successor, successor)
		require.Equal(t, "id1=run1", h.greet(t))
		h.setMaps(t, predecessor, predecessor)
		require.Equal(t, "id1=run1", h.greet(t))
		h.requireNoPause(t)
	})
}

func TestAGreetingThatAnotherHasOvertakenDoesNotBringBackTheFormerPrimary(t *testing.T) {
	for _, slow := range []int{predecessor, bystander} {
		withHandOver(t, func(t *testing.T, h *handOver) {
			var isSlow atomic.Bool
			isSlow.Store(true)
			h.client.AddHook(hook.Pipeline(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
				if slow == predecessor && cmds[0].Name() == "evalsha" && isSlow.Swap(false) { // as in its pause of writes
					time.Sleep(400 * time.Millisecond)
				}
				return next(ctx, cmds)
			}))
			if slow == bystander {
				h.servers[bystander].Down.Delay(400 * time.Millisecond)
			}
			first := make(chan string)
			go func() { first <- h.greet(t) }()
			time.Sleep(10 * time.Millisecond)
			h.servers[bystander].Down.Delay(0)
			h.setMaps(t, successor, successor)
			require.Equal(t, "id1=run1", h.greet(t))
			require.Equal(t, "id1=run1", <-first)
			h.requireNoPause(t)
		})
	}
}

func TestADiscoveryDoesNotWaitForAHungPrimaryThatHasBeenRemoved(t *testing.T) {
	withHandOver(t, func(t *testing.T, h *handOver) {
		h.setMaps(t, nobody, nobody)
		h.servers[predecessor].Hang()
		defer h.servers[predecessor].Resume()
		begin := time.Now()
		link, err := h.Greet(t.Context(), t.Context())
		require.NoError(t, err)
		require.Len(t, link.topology.primaries, 1)
		require.Less(t, time.Since(begin), h.patience())
	})
}

// The client of a URL refuses a stranger by itself, but an application's client leaves that to the discovery.
func TestANewRunAtAPrimarysAddressIsARestartOnlyIfItBelongsToTheCluster(t *testing.T) {
	for ownMap, want := range map[int]error{predecessor: nil, stranger: errStranger} {
		withHandOver(t, func(t *testing.T, h *handOver) {
			h.servers[predecessor].Answer(func(c *server.Peer, command string) bool {
				if strings.HasPrefix(command, "CLUSTER") {
					c.WriteInt(ownMap)
					return true
				}
				return h.answer(stranger, c, command) // with a new run
			})
			link, err := h.Greet(t.Context(), t.Context())
			require.NoError(t, err)
			p := link.topology.ownerOf(0)
			require.ErrorIs(t, p.err, want)
			require.Equal(t, want == nil, p.run != "id0=run0", "the run is %s", p.run)
		})
	}
}

// A holder would otherwise miss the restarts of that primary.
func TestALinkWithoutVotesReportsAPrimaryThatHasJoinedAHealthyCluster(t *testing.T) {
	withHandOver(t, func(t *testing.T, h *handOver) {
		link, err := h.Greet(t.Context(), t.Context())
		require.NoError(t, err)
		var changed atomic.Bool
		link.Watch(func(error) { changed.Store(true) })
		time.Sleep(31 * time.Second)
		require.False(t, changed.Load())

		h.setMaps(t, shared, shared)
		time.Sleep(30 * time.Second)
		require.Len(t, h.topology.Load().up(), 3)
		require.True(t, changed.Load())
	})
}

// A holder makes no call while the whole Cluster is down, so only the discoveries in the background meet the outage.
func TestALinkWithoutVotesOutlastsAnOutageAndStillReportsANewPrimary(t *testing.T) {
	withHandOver(t, func(t *testing.T, h *handOver) {
		var changed atomic.Bool
		greet(t, h.Cluster).Watch(func(error) { changed.Store(true) })
		for _, n := range h.servers {
			n.Stop()
		}
		time.Sleep(2 * refreshPeriod)
		require.False(t, changed.Load())

		for _, n := range h.servers {
			n.Start()
		}
		h.setMaps(t, shared, shared)
		time.Sleep(2 * refreshPeriod)
		require.True(t, changed.Load())
	})
}

func TestAKnownRunKeepsItsNameIfTheClientListsTheSlots(t *testing.T) {
	withHandOver(t, func(t *testing.T, h *handOver) {
		type ofDiscovery struct{}
		h.client.Options().ClusterSlots = func(ctx context.Context) ([]redis.ClusterSlot, error) {
			if ctx.Value(ofDiscovery{}) != nil {
				return h.mapOf(successor), nil
			}
			return h.mapOf(int(h.routed.Load())), nil
		}
		found, err := h.discoverTopology(context.WithValue(t.Context(), ofDiscovery{}, true))
		require.NoError(t, err)
		require.Equal(t, "id0=run0", found.ownerOf(0).run, "the client still sends to the former primary")
		h.setMaps(t, successor, successor)
		require.Equal(t, "id1=run1", h.greet(t))
	})
}
