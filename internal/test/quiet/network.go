package quiet

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/dns"
	"github.com/redlock-go/redlock/internal/test/resp"
	"github.com/redlock-go/redlock/internal/transport/address"
)

// Host is the name of all servers. It is as long as their address, so it can replace that in their replies.
const (
	Host     = "db.a.test"
	loopback = "127.0.0.1"
)

// Named returns an address or URL of real servers with their name in it.
func Named(url string) string { return strings.ReplaceAll(url, loopback, Host) }

// roundTrip is how long each write takes to be answered.
const roundTrip = 200 * time.Microsecond

// Network leads from a bubble of virtual time to real servers, and counts the traffic. Virtual time stands still while a
// goroutine reads from a real socket. So the client gets a pipe, and the Network reads from the server only while a reply
// is due.
type Network struct {
	TLS *tls.Config // if it is set before the first dial, the Network speaks TLS for the servers

	running  sync.WaitGroup
	readings atomic.Uint64 // of Now

	mu   sync.Mutex
	cost Cost
}

func newNetwork(t *testing.T) *Network {
	n, resolver, connect := new(Network), net.DefaultResolver, address.Connect
	net.DefaultResolver, address.Connect = dns.Resolver(n.lookUp), n.connect
	t.Cleanup(func() {
		n.running.Wait()
		net.DefaultResolver, address.Connect = resolver, connect
	})
	return n
}

// Now is the clock for a Locker.
func (n *Network) Now() clock.Instant {
	n.readings.Add(1)
	return clock.At(time.Now(), 0)
}

// Dial is the dialer for a go-redis client.
func (n *Network) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return address.Dialer(nil, nil)(ctx, network, addr)
}

func (n *Network) count(add func(*Cost)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	add(&n.cost)
}

func (n *Network) lookUp(string) net.IP {
	n.count(func(c *Cost) { c.LookUps++ })
	return net.ParseIP(loopback)
}

// pipeTo is a pipe that has the address of a server.
type pipeTo struct {
	net.Conn
	server netip.AddrPort
}

func (p pipeTo) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(p.server) }

func (n *Network) connect(_ context.Context, _, addr string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	server, err := net.DialTCP("tcp", nil, net.TCPAddrFromAddrPort(to))
	if err != nil {
		return nil, err
	}
	n.count(func(c *Cost) { c.Connections++ })
	client, pipe := net.Pipe()
	near := pipe
	if n.TLS != nil {
		near = tls.Server(pipe, n.TLS)
	}
	replies := make(chan []byte, 1000) // a client reads only after it has written a whole pipeline
	n.running.Go(func() {
		n.passCommands(near, server, replies)
		close(replies)
		_, _ = pipe.Close(), server.Close()
	})
	n.running.Go(func() {
		for reply := range replies {
			_, _ = near.Write(reply) // after an error, passCommands ends too
		}
	})
	return pipeTo{client, to}, nil
}

// passCommands returns when either side has hung up.
func (n *Network) passCommands(client, server net.Conn, replies chan<- []byte) {
	var data []byte
	machine, _ := os.Hostname()
	owner := fmt.Sprint(machine, ":", os.Getpid())
	for buffer, from := make([]byte, 1<<16), bufio.NewReader(server); ; {
		size, err := client.Read(buffer)
		if err != nil {
			return
		}
		data = append(data, buffer[:size]...)
		var answers []byte
		for {
			_, rest, isComplete, _ := resp.ParseCommand(data)
			if !isComplete {
				break
			}
			command := data[:len(data)-len(rest)]
			data = rest
			n.count(func(c *Cost) {
				c.Commands++
				c.Bytes += len(bytes.ReplaceAll(command, []byte(owner), nil))
			})
			if _, err := server.Write(command); err != nil {
				return
			}
			if answers, err = appendReply(answers, from); err != nil {
				return
			}
		}
		time.Sleep(roundTrip)
		replies <- bytes.ReplaceAll(answers, []byte(loopback), []byte(Host))
	}
}

// appendReply copies one reply of RESP 2 or 3.
func appendReply(to []byte, from *bufio.Reader) ([]byte, error) {
	line, err := from.ReadString('\n')
	if err != nil {
		return nil, err
	}
	to = append(to, line...)
	size, _ := strconv.Atoi(strings.TrimSpace(line[1:]))
	switch kind := line[:1]; {
	case strings.Contains("$=", kind) && size >= 0:
		text := make([]byte, size+len("\r\n"))
		_, err = io.ReadFull(from, text)
		return append(to, text...), err
	case kind == "%":
		size *= 2
	case !strings.Contains("*~>", kind):
		return to, nil
	}
	for i := 0; i < size && err == nil; i++ {
		to, err = appendReply(to, from)
	}
	return to, err
}
