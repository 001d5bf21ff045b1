package node

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/hook"
	"github.com/redlock-go/redlock/internal/test/resp"
	"github.com/redlock-go/redlock/internal/test/seeded"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// clientOfURL is the real client of a URL, with connections in memory to the servers of c.
func clientOfURL(t *testing.T, c *fakeCluster, dice *seeded.Dice) (pipeline.Client, io.Closer) {
	connect := address.Connect
	t.Cleanup(func() { address.Connect = connect })
	address.Connect = c.connect
	nodes, err := address.Parse([]string{fmt.Sprint("redis+cluster://127.0.0.1:", firstPort)}, nodeTimeout)
	require.NoError(t, err)
	client := nodes[0].NewClient().(*redis.ClusterClient)
	lifetimes := []time.Duration{0, 20 * time.Millisecond, 300 * time.Millisecond}
	client.Options().ConnMaxLifetime = lifetimes[rand.New(dice.Split()).IntN(len(lifetimes))] // a URL cannot set it
	client.OnNewNode(func(server *redis.Client) { server.AddHook(hook.Pipeline(c.noteTrouble)) })
	return client, client
}

// noteTrouble is a hook on the client of each server. It cannot tell which primary a question is about, because the map of
// slots that has chosen the server may be outdated. A discovery sends EXISTS when it suspects that.
func (c *fakeCluster) noteTrouble(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
	note := func() { c.troubled = time.Now() }
	if cmds[0].Name() == "exists" {
		c.locked(note)
	}
	err := next(ctx, cmds)
	if err != nil && isOfGreetingOrDiscovery(cmds[len(cmds)-1].Args()) {
		c.locked(note)
	}
	return err
}

func shardAt(addr string) int { return int(netip.MustParseAddrPort(addr).Port()) - firstPort }

// fakeSocket is the client's end of a connection to one run of a primary.
type fakeSocket struct {
	net.Conn
	cluster         *fakeCluster
	shard, restarts int
	isClosed        atomic.Bool
}

func (c *fakeCluster) connect(_ context.Context, _, addr string) (net.Conn, error) {
	near, far := net.Pipe()
	s := &fakeSocket{Conn: near, cluster: c, shard: shardAt(addr)}
	c.locked(func() { s.restarts = len(c.restarts[s.shard]) })
	go s.serve(far) // the bubble waits for it
	return s, nil
}

func (s *fakeSocket) Close() error {
	s.isClosed.Store(true)
	return s.Conn.Close()
}

// SyscallConn lets go-redis notice that an idle connection has ended, as it does with a real socket.
func (s *fakeSocket) SyscallConn() (syscall.RawConn, error) {
	s.cluster.mu.Lock()
	defer s.cluster.mu.Unlock()
	if s.isClosed.Load() || s.runHasEnded() {
		return nil, net.ErrClosed
	}
	return idleSocket{}, nil
}

type idleSocket struct{}

func (idleSocket) Control(func(uintptr)) error    { return nil }
func (idleSocket) Read(func(uintptr) bool) error  { return nil }
func (idleSocket) Write(func(uintptr) bool) error { return nil }

// runHasEnded needs the cluster's mu.
func (s *fakeSocket) runHasEnded() bool {
	ends := s.cluster.restarts[s.shard]
	return s.restarts < len(ends) && !time.Now().Before(ends[s.restarts])
}

// serve answers pipelines until the connection or the run ends. Each pipeline comes in one piece.
func (s *fakeSocket) serve(far net.Conn) {
	defer func() { _ = far.Close() }()
	buffer := make([]byte, 32<<10)
	for {
		size, err := far.Read(buffer)
		if err != nil {
			return
		}
		commands := parseCommands(buffer[:size])
		isPrompt := slices.ContainsFunc(commands, isOfGreetingOrDiscovery)
		s.cluster.travel(s.shard, isPrompt)
		replies := s.execute(commands)
		s.cluster.travel(s.shard, isPrompt)
		if replies == nil {
			return
		}
		_, _ = far.Write(replies) // after a failure, the next Read fails too
	}
}

// parseCommands turns numbers back into ints.
func parseCommands(data []byte) (commands [][]any) {
	for len(data) > 0 {
		words, rest, ok, err := resp.ParseCommand(data)
		if !ok {
			panic(fmt.Sprintf("no whole command in %q: %v", data, err))
		}
		var args []any
		for _, word := range words {
			if n, err := strconv.Atoi(word); err == nil {
				args = append(args, n)
			} else {
				args = append(args, word)
			}
		}
		commands, data = append(commands, args), rest
	}
	return commands
}

func isOfGreetingOrDiscovery(args []any) bool {
	if args[0] == "info" {
		return len(args) == 2 // a check asks for two sections
	}
	return args[0] == "hello" || args[0] == "command" || args[0] == "cluster"
}

// execute returns nil if the run has ended.
func (s *fakeSocket) execute(commands [][]any) (replies []byte) {
	c := s.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.runHasEnded() {
		return nil
	}
	lacksScript := c.lacksScript()
	for _, args := range commands {
		var reply any
		var err error
		switch keys, owner := wire.KeysOf(args), c.shardOf(args); {
		case args[0] == "hello":
			err = wire.Error("ERR unknown command")
		case args[0] == "command":
			reply = []any{}
		case keys != nil && owner != s.shard:
			err = wire.Error(fmt.Sprintf("MOVED %d 127.0.0.1:%d", wire.Slot(keys[0]), firstPort+owner))
			c.redirected(owner)
		default:
			reply, err = c.answer(args, runName(s.shard, s.restarts), lacksScript)
		}
		value, _ := wire.Of(reply)
		if err != nil {
			value = wire.Value{Kind: wire.Failure, Text: err.Error()}
		}
		replies = resp.AppendReply(replies, value)
	}
	return replies
}
