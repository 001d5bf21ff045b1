package fakenode

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"

	"github.com/redlock-go/redlock/internal/test/luascript"
	"github.com/redlock-go/redlock/internal/wire"
)

// age is the uptime of a new node: longer than the TTLs of tests.
const age = 30 * 24 * time.Hour

// starts counts those of all nodes, so that no two runs have the same run_id.
var starts atomic.Int64

// ErrRefused is the error of a dial to a stopped node.
var ErrRefused = errors.New("connection refused")

// Node is a miniredis behind connections in memory. Its methods are safe for concurrent use and
// return at once.
type Node struct {
	Addr     string // a name: nothing listens there
	Up, Down *Link  // towards the node, towards its clients

	AgreesToTrack bool // as a sound server does, although it never tells of a flush; set it before the first connection

	t        testing.TB
	quick    map[string]luascript.Script // by SHA-1
	carriers sync.WaitGroup

	mu      sync.Mutex // locked after the server's own lock, never before
	server  *miniredis.Miniredis
	refuses error // why there are no connections; nil: there are
	conns   map[net.Conn]bool
	dials   int

	runID   string // "": INFO server gets an error
	started time.Time

	intercept func(c *server.Peer, args []string) bool
	answer    func(c *server.Peer, command string) bool
	records   bool
	seen      []string
}

// New starts an empty node, the one with the number i. It runs the quick scripts in our own
// interpreter (see package luascript), the others in that of miniredis.
func New(t testing.TB, i int, quick ...wire.Script) *Node {
	t.Helper()
	n := &Node{
		Addr: fmt.Sprintf("10.0.0.%d:6379", i+1), t: t, conns: make(map[net.Conn]bool),
		quick: make(map[string]luascript.Script),
		// Each way takes a different time. In virtual time the order of simultaneous events is
		// random.
		Up:   NewLink(100*time.Microsecond + time.Duration(i)*1009),
		Down: NewLink(100*time.Microsecond + time.Duration(i)*2003),
	}
	for _, s := range quick {
		compiled, err := luascript.Compile(s.Body)
		if err != nil {
			t.Fatal(err)
		}
		n.quick[s.SHA] = compiled
	}
	n.begin(n.newServer())
	n.StartedAgo(age)
	return n
}

func (n *Node) newServer() *miniredis.Miniredis {
	n.t.Helper()
	m := miniredis.NewMiniRedis()
	m.ClockTTL(true)
	conn, err := m.Dial() // makes the server
	if err != nil {
		n.t.Fatal(err)
	}
	_ = conn.Close()
	s := m.Server()
	quick := &quickScripts{server: m, commands: s, compiled: n.quick}
	s.SetPreHook(func(c *server.Peer, cmd string, args ...string) bool {
		if cmd == "SCRIPT" && len(args) > 0 && (args[0] == ownExists || args[0] == ownLoad || args[0] == ownFlush) {
			return quick.answer(c, cmd, args)
		}
		return n.hook(c, cmd, args...) || quick.answer(c, cmd, args)
	})
	return m
}

// begin makes the node a new process, with m as its memory.
func (n *Node) begin(m *miniredis.Miniredis) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.server = m
	n.refuses = nil
	n.runID = fmt.Sprintf("%s-run-%d", n.Addr, starts.Add(1))
	n.started = time.Now()
}

// End stops the node for good, and waits until nothing of it runs.
func (n *Node) End() {
	n.Stop()
	n.Server().Close()
	n.carriers.Wait()
}

// Dial makes a connection to the node, whatever the address.
func (n *Node) Dial(context.Context, string, string) (net.Conn, error) {
	return n.DialOver(n.Up, n.Down)
}

// DialOver is Dial over other links than Up and Down.
func (n *Node) DialOver(up, down *Link) (net.Conn, error) {
	client, near := net.Pipe()
	if err := n.Join(near, up, down); err != nil {
		return nil, err
	}
	return client, nil
}

// Join connects a connection of any kind to the node.
func (n *Node) Join(near net.Conn, up, down *Link) error {
	n.mu.Lock()
	n.dials++
	m, refuses := n.server, n.refuses
	n.mu.Unlock()
	if refuses != nil {
		return &net.OpError{Op: "dial", Net: "tcp", Err: refuses}
	}
	far, err := m.Dial()
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.refuses != nil || n.server != m { // stopped meanwhile
		_ = far.Close()
		return &net.OpError{Op: "dial", Net: "tcp", Err: ErrRefused}
	}
	n.conns[near], n.conns[far] = true, true
	n.carriers.Go(func() { n.carry(up, near, far) })
	n.carriers.Go(func() { n.carry(down, far, near) })
	return nil
}

func (n *Node) drop(c net.Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.conns, c)
}

// isDeaf reports whether Deafen has stopped the traffic on c.
func (n *Node) isDeaf(c net.Conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	carries, open := n.conns[c]
	return open && !carries
}

// Dials returns how often a connection was asked for.
func (n *Node) Dials() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dials
}
