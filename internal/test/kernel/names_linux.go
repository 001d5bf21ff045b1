package kernel

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/dns"
)

// NameServer answers queries over UDP, on a host of its own.
type NameServer struct{ isSilent atomic.Bool }

// NewNameServer starts a server for which every name leads to target, and makes it the only one that this process asks.
func (n *Network) NewNameServer(target *Host) *NameServer {
	s, h := new(NameServer), n.NewHost()
	var socket net.PacketConn
	require.NoError(n.t, h.do(func() (err error) {
		socket, err = net.ListenPacket("udp", h.IP+":53")
		return err
	}))
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return n.Local.Dial(ctx, "udp", h.IP+":53")
	}}
	var serving sync.WaitGroup
	serving.Go(func() { s.serve(socket, dns.Resolver(func(string) net.IP { return net.ParseIP(target.IP) })) })
	n.t.Cleanup(func() {
		_ = socket.Close()
		serving.Wait()
	})
	return s
}

// Silence makes the server ignore all further queries.
func (s *NameServer) Silence() { s.isSilent.Store(true) }

// serve passes each query to the server in memory behind source, whose messages begin with their length.
func (s *NameServer) serve(socket net.PacketConn, source *net.Resolver) {
	const lengthBytes = 2
	for query := make([]byte, 512); ; {
		size, client, err := socket.ReadFrom(query)
		if err != nil {
			return
		}
		if s.isSilent.Load() {
			continue
		}
		pipe, _ := source.Dial(context.Background(), "", "") // it cannot fail
		_, _ = pipe.Write(append(binary.BigEndian.AppendUint16(nil, uint16(size)), query[:size]...))
		if reply, _ := io.ReadAll(pipe); len(reply) > lengthBytes {
			_, _ = socket.WriteTo(reply[lengthBytes:], client)
		}
	}
}
