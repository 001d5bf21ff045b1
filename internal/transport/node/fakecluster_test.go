package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/test/hook"
	"github.com/redlock-go/redlock/internal/test/seeded"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// spans is the number of equal ranges of slots. Shard i always owns range i, and the others may move.
const spans = 32

// firstPort is that of shard 0. Nothing listens there.
const firstPort = 7000

// lockScript takes one key and the number of its call. It returns the run of its server.
var lockScript = wire.ScriptOf("lock")

// fakeCluster is a node before a cluster client, in virtual time.
type fakeCluster struct {
	node *Node

	// The functions are called with mu held. Of a discovery, they affect only the EXISTS that follows a
	// question which an outdated map of slots has led to the wrong server.
	mu          sync.Mutex
	delay       func(shard int) time.Duration // of each way to a shard
	refuses     func() bool                   // a pipeline, as a hook would
	lacksScript func() bool                   // for one shard's part of a pipeline
	ran         func(number int)
	turnedAway  func(number int) // with NOSCRIPT
	redirected  func(to int)     // a call; only the client of a URL sees that
	restarts    [][]time.Time    // by shard, when each former run ends; until then, it keeps its connections
	owners      [spans]int
	open        int // pipelines with calls

	troubled      time.Time // when a discovery's question last failed or went astray
	connection    uint32    // the node's, counted from 1
	mayBeDegraded bool      // the greeting of that connection was troubled, so any primary may count as down
}

// newClient returns a client of c, and what closes it.
type newClient func(t *testing.T, c *fakeCluster, dice *seeded.Dice) (client pipeline.Client, closer io.Closer)

// wrappedClient has a hook that answers in place of the servers.
func wrappedClient(_ *testing.T, c *fakeCluster, _ *seeded.Dice) (pipeline.Client, io.Closer) {
	client := redis.NewClient(&redis.Options{
		Addr: "127.0.0.1:1", Dialer: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed },
	})
	client.AddHook(hook.Pipeline(c.serve))
	return struct{ pipeline.Client }{client}, client
}

func withCluster(t *testing.T, shards int, through newClient, test func(t *testing.T, c *fakeCluster, dice *seeded.Dice)) {
	seeded.Test(t, func(t *testing.T, dice *seeded.Dice) {
		no := func() bool { return false }
		c := &fakeCluster{
			delay: func(int) time.Duration { return 0 }, refuses: no, lacksScript: no, ran: func(int) {},
			turnedAway: func(int) {}, redirected: func(int) {},
			restarts: make([][]time.Time, shards),
		}
		for i := range c.owners {
			c.owners[i] = i % shards
		}
		client, closer := through(t, c, dice)
		release := wire.ScriptOf("release")
		c.node = Over(Options{
			Chance: dice.Split(), Timeout: nodeTimeout, Clock: clock.Now, Pulse: pulse.New(clock.Now),
			Scripts: []wire.Script{release, lockScript}, Release: release, Closed: net.ErrClosed,
			Hooks: Hooks{
				Met: c.met, Introduced: func() {}, Down: func() {},
				Changed: func(error, time.Duration) {}, Log: func(error, time.Duration) {},
			},
		}, client)
		go func() { _ = c.node.Run() }()
		defer func() {
			c.node.Stop()
			<-c.node.Exited()
			_ = closer.Close()
			time.Sleep(time.Minute) // the discovery's spare questions must end before the bubble does
		}()
		time.Sleep(100 * time.Millisecond)
		test(t, c, dice)
	})
}

func (c *fakeCluster) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// met is the node's hook, whose first call for each connection is about the greeting.
func (c *fakeCluster) met(_ wire.Identity, sent clock.Instant) (bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if connection := c.node.Ended() + 1; connection != c.connection {
		c.connection = connection
		c.mayBeDegraded = !c.troubled.Before(sent.Time())
	}
	return true, nil
}

// keyIn returns the nth key in a range of slots.
func keyIn(span, n int) string { return fmt.Sprintf("{%s}%d", wire.KeyIn(span*wire.Slots/spans), n) }

func lockArgs(key string, number int) []any { return []any{"evalsha", lockScript.SHA, 1, key, number} }

func (c *fakeCluster) shardOf(args []any) int {
	if keys := wire.KeysOf(args); keys != nil {
		return c.owners[wire.Slot(keys[0])*spans/wire.Slots]
	}
	return 0
}

// serve sends each shard its part of a pipeline, and returns when all have answered.
func (c *fakeCluster) serve(_ context.Context, cmds []redis.Cmder, _ redis.ProcessPipelineHook) error {
	first := fmt.Sprint(cmds[0].Args())
	discovers := cmds[0].Name() == "cluster" || strings.Contains(first, "commandstats")
	if slices.ContainsFunc(cmds, func(cmd redis.Cmder) bool { return len(cmd.Args()) == 5 }) { // lockScript
		c.locked(func() { c.open++ })
		defer c.locked(func() { c.open-- })
	}
	var group sync.WaitGroup
	defer group.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !discovers && c.refuses() {
		return errors.New("refused by a hook")
	}
	parts := make([][]redis.Cmder, len(c.restarts))
	for _, cmd := range cmds {
		shard := c.shardOf(cmd.Args())
		parts[shard] = append(parts[shard], cmd)
	}
	for shard, part := range parts {
		if part != nil {
			group.Go(func() {
				c.travel(shard, discovers)
				c.execute(part)
				c.travel(shard, discovers)
			})
		}
	}
	return nil
}

// execute runs each command on the present owner of its key, as a redirection would.
func (c *fakeCluster) execute(cmds []redis.Cmder) {
	c.mu.Lock()
	defer c.mu.Unlock()
	lacksScript := c.lacksScript()
	for _, sent := range cmds {
		cmd, shard := sent.(*pipeline.Command), c.shardOf(sent.Args())
		reply, err := c.answer(cmd.Args(), runName(shard, len(c.restarts[shard])), lacksScript)
		cmd.SetVal(reply)
		cmd.SetErr(err)
	}
}

// answer runs a command on a server that owns its key. The caller holds mu.
func (c *fakeCluster) answer(args []any, run string, lacksScript bool) (any, error) {
	switch {
	case args[0] == "cluster":
		return c.slots(), nil
	case len(args) != 5: // it is not lockScript
		const info = "run_id:%s\nredis_mode:cluster\nuptime_in_seconds:999\nrole:master\nkey:%v"
		return fmt.Sprintf(info, run, args[len(args)-1]), nil
	case args[0] == "evalsha" && lacksScript:
		c.turnedAway(args[4].(int))
		return nil, wire.Error("NOSCRIPT")
	}
	c.ran(args[4].(int))
	return run, nil
}

// travel takes as long as one way to a shard.
func (c *fakeCluster) travel(shard int, discovers bool) {
	delay := 100 * time.Microsecond
	if !discovers {
		c.locked(func() { delay += c.delay(shard) })
	}
	time.Sleep(delay)
}

func runName(shard, restarts int) string { return fmt.Sprintf("(%d.%d)", shard, restarts) }

func (c *fakeCluster) slots() (reply []any) {
	const width = wire.Slots / spans
	for i, shard := range c.owners {
		server := []any{"127.0.0.1", int64(firstPort + shard), fmt.Sprint("shard", shard)}
		reply = append(reply, []any{int64(i * width), int64((i+1)*width - 1), server})
	}
	return reply
}

// acquire submits a call of lockScript, whose Key is order.
func (c *fakeCluster) acquire(key, order string, number int, heed func(Answer)) {
	call := &newQuestion(lockArgs(key, number), heed).Call
	call.Class, call.Key = Acquire, order
	if err := c.node.Submit(call, clock.Now()); err != nil {
		call.Reject(err)
	}
}
