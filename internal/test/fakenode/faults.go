package fakenode

import (
	"io"
	"net"
	"time"
)

// Hang makes the node silent: connections stay, new ones are accepted, nothing is answered. Messages that are already under way
// still arrive. Like every other fault, it blocks no client's write, unless thousands of writes are waiting.
func (n *Node) Hang() {
	n.Up.Hold()
	n.Down.Hold()
}

// Resume ends Hang and Mute. Messages sent meanwhile arrive now, even if their clients have given
// up.
func (n *Node) Resume() {
	n.Up.Free()
	n.Down.Free()
}

// Mute lets the node execute commands, and keeps back its answers.
func (n *Node) Mute() { n.Down.Hold() }

// Delay makes a round trip take d longer, half of it on the way to the node.
func (n *Node) Delay(d time.Duration) {
	n.Up.Delay(d / 2)
	n.Down.Delay(d - d/2)
}

// Stop kills the process. Commands under way are lost. Its keys stay as on a disk.
func (n *Node) Stop() {
	n.Refuse(ErrRefused)
	n.Resume() // messages kept back meet closed connections
}

// Start starts a stopped process, with the rest of its keys. It does nothing to a running one, but takes a node that refuses
// connections for stopped.
func (n *Node) Start() {
	if !n.isStopped() {
		return
	}
	n.FlushScripts()
	n.begin(n.Server())
}

// StartEmpty is Start without the keys.
func (n *Node) StartEmpty() {
	if n.isStopped() {
		n.replace()
	}
}

// Restart is Stop and Start, but so fast that no client finds the node stopped.
func (n *Node) Restart() {
	n.FlushScripts()
	n.begin(n.Server())
	n.Cut()
	n.Resume() // messages kept back meet closed connections
}

// RestartEmpty is Restart without the keys.
func (n *Node) RestartEmpty() {
	old := n.Server()
	n.begin(n.newServer())
	n.Cut() // before old.Close, so that it leaves the connections to the new process alone
	n.Resume()
	old.Close()
}

// Move makes the address lead to another, empty server. The old server closes its connections, which their clients see at once.
func (n *Node) Move() {
	n.Deafen()
	n.replace()
}

// MoveSilently is like Move, but the old connections stay open and carry nothing, as after a crash of the machine.
func (n *Node) MoveSilently() {
	n.Deafen()
	n.t.Cleanup(n.Server().Close)
	n.begin(n.newServer())
}

func (n *Node) replace() {
	old := n.Server()
	n.begin(n.newServer())
	old.Close()
}

func (n *Node) isStopped() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.refuses != nil
}

// Refuse breaks all connections and refuses new ones with err. The process goes on. Nil ends the refusal, even that of Stop,
// and also breaks the connections that are open.
func (n *Node) Refuse(err error) {
	n.mu.Lock()
	n.refuses = err
	n.mu.Unlock()
	n.Cut()
}

// Cut breaks all connections. New ones are accepted.
func (n *Node) Cut() {
	n.mu.Lock()
	conns := n.conns
	n.conns = make(map[net.Conn]bool)
	n.mu.Unlock()
	for c := range conns {
		_ = c.Close()
	}
}

// Deafen silently stops all traffic on the present connections, as a middlebox does. New
// connections work. Messages that are already under way still arrive, and so does a close by either end.
func (n *Node) Deafen() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		n.conns[c] = false
	}
}

// FlushScripts empties the cache of scripts. No server keeps it on its disk. Fail, Answer and Record do not see the command.
func (n *Node) FlushScripts() {
	conn, err := n.Server().Dial()
	if err != nil {
		return // the test is over
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "*2\r\n$6\r\nSCRIPT\r\n$5\r\n"+ownFlush+"\r\n"); err == nil {
		_, _ = io.ReadFull(conn, make([]byte, len("+OK\r\n")))
	}
}

// StartedAgo sets the uptime in the answer to INFO.
func (n *Node) StartedAgo(age time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.started = time.Now().Add(-age)
}

// SetRunID sets the run_id in the answer to INFO. With "" the node answers INFO server with an error, and a bare INFO
// without a run_id. Each start sets a new run_id.
func (n *Node) SetRunID(id string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.runID = id
}

// RunID returns the run_id in the answer to INFO.
func (n *Node) RunID() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.runID
}

// Started returns the start of the process, as INFO tells it.
func (n *Node) Started() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.started
}
