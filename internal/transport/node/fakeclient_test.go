package node

import (
	"context"
	"errors"
	"fmt"
	"net"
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

// lockScript takes one key and the number of its call. It returns the run of its server.
var lockScript = wire.ScriptOf("lock")

// fakeClient is a node before a client whose hook answers in place of the server, in virtual time.
type fakeClient struct {
	node *Node

	// The functions are called with mu held.
	mu          sync.Mutex
	delay       func() time.Duration // of each way to the server
	refuses     func() bool          // a pipeline, as a hook would
	lacksScript func() bool          // for one pipeline
	ran         func(number int)
	turnedAway  func(number int) // with NOSCRIPT
	restarts    int
}

func withClient(t *testing.T, test func(t *testing.T, c *fakeClient, dice *seeded.Dice)) {
	seeded.Test(t, func(t *testing.T, dice *seeded.Dice) {
		no := func() bool { return false }
		c := &fakeClient{delay: func() time.Duration { return 0 }, refuses: no, lacksScript: no, ran: func(int) {}, turnedAway: func(int) {}}
		client := redis.NewClient(&redis.Options{
			Addr: "127.0.0.1:1", Dialer: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed },
		})
		client.AddHook(hook.Pipeline(c.serve))
		release := wire.ScriptOf("release")
		c.node = Over(Options{
			Chance: dice.Split(), Timeout: nodeTimeout, Clock: clock.Now, Pulse: pulse.New(clock.Now),
			Scripts: []wire.Script{release, lockScript}, Release: release, Closed: net.ErrClosed,
			Hooks: Hooks{
				Met: func(wire.Identity, clock.Instant) (bool, error) { return true, nil }, Introduced: func() {}, Down: func() {},
				Changed: func(error, time.Duration) {}, Log: func(error, time.Duration) {},
			},
		}, struct{ pipeline.Client }{client})
		go func() { _ = c.node.Run() }()
		defer func() {
			c.node.Stop()
			<-c.node.Exited()
			_ = client.Close()
		}()
		time.Sleep(100 * time.Millisecond)
		test(t, c, dice)
	})
}

func (c *fakeClient) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func lockArgs(key string, number int) []any { return []any{"evalsha", lockScript.SHA, 1, key, number} }

func (c *fakeClient) serve(_ context.Context, cmds []redis.Cmder, _ redis.ProcessPipelineHook) error {
	var refuses bool
	if c.locked(func() { refuses = c.refuses() }); refuses {
		return errors.New("refused by a hook")
	}
	c.travel()
	c.locked(func() {
		lacksScript := c.lacksScript()
		for _, sent := range cmds {
			cmd := sent.(*pipeline.Command)
			reply, err := c.answer(cmd.Args(), lacksScript)
			cmd.SetVal(reply)
			cmd.SetErr(err)
		}
	})
	c.travel()
	return nil
}

// answer runs a command. The caller holds mu.
func (c *fakeClient) answer(args []any, lacksScript bool) (any, error) {
	run := fmt.Sprint("run", c.restarts)
	switch {
	case len(args) != 5: // it is not lockScript
		return "run_id:" + run + "\nuptime_in_seconds:999\nrole:master\n", nil
	case args[0] == "evalsha" && lacksScript:
		c.turnedAway(args[4].(int))
		return nil, wire.Error("NOSCRIPT")
	}
	c.ran(args[4].(int))
	return run, nil
}

// travel takes as long as one way to the server.
func (c *fakeClient) travel() {
	delay := 100 * time.Microsecond
	c.locked(func() { delay += c.delay() })
	time.Sleep(delay)
}

// acquire submits a call of lockScript, whose Key is order.
func (c *fakeClient) acquire(key, order string, number int, heed func(Answer)) {
	call := &newQuestion(lockArgs(key, number), heed).Call
	call.Class, call.Key = Acquire, order
	if err := c.node.Submit(call, clock.Now()); err != nil {
		call.Reject(err)
	}
}
