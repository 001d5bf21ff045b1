package redlocktest

import (
	"net"
	"sync"

	"github.com/redlock-go/redlock/internal/test/fakenode"
)

// door is a real port of a node.
type door struct {
	net.Listener
	guests sync.WaitGroup
}

func openDoor(n *fakenode.Node) (*door, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	d := &door{Listener: l}
	d.guests.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			if n.Join(c, n.Up, n.Down) != nil {
				_ = c.(*net.TCPConn).SetLinger(0) // a reset: the nearest thing to a refusal
				_ = c.Close()
			}
		}
	})
	return d, nil
}

func (d *door) close() {
	_ = d.Close()
	d.guests.Wait()
}

// URL gives the node a port on 127.0.0.1 until the end of the test, and returns its URL. Use it for
// redlock.Open, the redlock command or any Redis client. It does not work in a testing/synctest
// bubble, because real connections need real time.
func (n *Node) URL() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.door == nil {
		d, err := openDoor(n.node)
		if err != nil {
			n.t.Helper()
			n.t.Fatal(err)
		}
		n.door = d
	}
	return "redis://" + n.door.Addr().String()
}

// end stops the node for good.
func (n *Node) end() {
	if n.door != nil {
		n.door.close()
	}
	n.node.End()
}
