package redlocktest

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
)

// Node is one server in memory. Its methods are safe for concurrent use and return at once. Call
// them at any time until the end of the test.
type Node struct {
	t    testing.TB
	node *fakenode.Node

	mu    sync.Mutex
	door  *door // on a real port; nil: nobody asked for it
	paths map[*redlock.Locker]path
}

// path carries the connections of one client to the node.
type path struct {
	node     *fakenode.Node
	up, down *fakenode.Link
}

func (n *Node) newPath() path { return path{n.node, n.node.Up.Branch(), n.node.Down.Branch()} }

// String returns the name of the node in errors, Stats and Trace, "10.0.0.1:6379" for the first.
// Nothing listens there: see URL.
func (n *Node) String() string { return n.node.Addr }

// Stop kills the node: its connections break and new ones are refused. Commands under way are lost.
// Keys stay as on a disk: their TTLs go on, and Start finds the rest of them.
func (n *Node) Stop() { n.node.Stop() }

// Start starts a stopped node, with its keys. It does nothing to a running one. The node is a new
// process: the restart guard of a Locker does not count its votes for one TTL.
func (n *Node) Start() { n.node.Start() }

// Restart is Stop and Start, but so fast that no new connection is refused. The node keeps its keys,
// as with appendfsync always.
func (n *Node) Restart() { n.node.Restart() }

// RestartEmpty restarts the node without its keys, as without persistence. Open Lockers restore
// the keys of their locks at once.
func (n *Node) RestartEmpty() { n.node.RestartEmpty() }

// Hang makes the node silent, like a dead link: connections stay, new ones are accepted, and
// nothing is answered. TTLs go on. The node executes commands after Resume.
func (n *Node) Hang() { n.node.Hang() }

// Resume ends Hang. Commands sent meanwhile arrive now, even if their clients have given up.
func (n *Node) Resume() { n.node.Resume() }

// CutOff is Hang for one Locker, while all other clients go on. The test fails unless Set.Locker has made the Locker
// over this node.
func (n *Node) CutOff(l *redlock.Locker) { n.onPathOf(l, (*fakenode.Link).Hold) }

// Rejoin ends CutOff. Commands that the Locker has sent meanwhile arrive now, unless the node hangs or has stopped.
func (n *Node) Rejoin(l *redlock.Locker) { n.onPathOf(l, (*fakenode.Link).Free) }

func (n *Node) onPathOf(l *redlock.Locker, change func(*fakenode.Link)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p, ok := n.paths[l]
	if !ok {
		n.t.Errorf("redlocktest: this Locker was not made by Set.Locker over %s", n)
		return
	}
	change(p.up)
	change(p.down)
}

// Delay makes each round trip take d longer, half of it on the way to the node. 0 ends that.
// Messages under way keep their time.
func (n *Node) Delay(d time.Duration) { n.node.Delay(d) }

// Fail makes the node answer each command with an error, for instance "OOM command not allowed when
// used memory > 'maxmemory'.". "" ends that.
func (n *Node) Fail(text string) {
	text = strings.Clone(text)
	n.node.Fail(func(string) string { return text })
}

// Forget deletes all keys, as DEL or an eviction does. No locker is told of it, or can notice it as a restart.
func (n *Node) Forget() { n.node.Server().FlushAll() }

// FastForward sets the clock of the node d ahead: all its keys and readers end d earlier.
func (n *Node) FastForward(d time.Duration) {
	server := n.node.Server()
	server.FastForward(d)
	// Readers expire at a time of day, which miniredis does not move.
	for _, key := range server.Keys() {
		if !strings.HasSuffix(key, ":redlock-readers") {
			continue
		}
		readers, _ := server.ZMembers(key) // none if the set has just expired
		for _, token := range readers {
			if expiry, err := server.ZScore(key, token); err == nil && expiry != 0 {
				_, _ = server.ZAdd(key, expiry-float64(d.Milliseconds()), token)
			}
		}
	}
}

// Value returns the value of key on the node: the token of a lock, a marker if readers hold it, or
// "". It also works while the node hangs or is stopped.
func (n *Node) Value(key string) string { return n.node.Value(key) }

// TTL returns how long the node will keep key, 0 without one.
func (n *Node) TTL(key string) time.Duration { return n.node.TTL(key) }

// Client makes a client of the node, for redlock.New or to change keys by hand. It suffers the same
// faults as a Locker, except CutOff. The end of the test closes it.
func (n *Node) Client() *redis.Client { return n.clientOver(n.newPath()) }

func (n *Node) clientOver(p path) *redis.Client {
	const timeout = 2 * time.Second
	c := redis.NewClient(&redis.Options{
		Addr: n.node.Addr, Dialer: p.dial, Protocol: 2, DisableIdentity: true,
		MaxRetries: -1, DialerRetries: 1, ContextTimeoutEnabled: true,
		DialTimeout: timeout, ReadTimeout: timeout, WriteTimeout: timeout,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		// go-redis shares timers between all clients of a process if a caller waits for a
		// connection. Timers of another bubble panic, so nobody may have to wait.
		PoolSize: 1000, PipelinePoolSize: -1,
	})
	n.t.Cleanup(func() { _ = c.Close() })
	return c
}

// dial never fails. Otherwise the client would go on dialling in the background, up to a second
// after its Close.
func (p path) dial(context.Context, string, string) (net.Conn, error) {
	c, err := p.node.DialOver(p.up, p.down)
	if err != nil {
		dead, _ := net.Pipe()
		return refused{dead, err}, nil
	}
	return c, nil
}

// refused stands for a failed dial. Its first use returns the error.
type refused struct {
	net.Conn
	err error
}

func (c refused) Read([]byte) (int, error)  { return 0, c.err }
func (c refused) Write([]byte) (int, error) { return 0, c.err }
