package lookup_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/dns"
	"github.com/redlock-go/redlock/internal/test/world"
)

// The name in these tests has the address 10.0.0.last. The address that ends in otherServer leads to the second node, and
// all others to the first.
const otherServer = 255

type name struct {
	last atomic.Int32
	hide bool // a connection does not tell the address, as in a tunnel
}

func (n *name) addressOf(string) net.IP { return net.IPv4(10, 0, 0, byte(n.last.Load())) }

// withName runs test with a Locker that has dialed the name.
func withName(t *testing.T, n *name, test func(t *testing.T, w *world.World, l *redlock.Locker)) {
	dns.Prepare()
	former := net.DefaultResolver
	defer func() { net.DefaultResolver = former }()
	net.DefaultResolver = dns.Resolver(n.addressOf)
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			ips, err := net.DefaultResolver.LookupIP(ctx, "ip4", "locks.test")
			if err != nil {
				return nil, err
			}
			server, peer := w.Nodes[0], ips[0]
			if peer.To4()[3] == otherServer {
				server = w.Nodes[1]
			}
			if n.hide {
				peer = net.IPv4zero
			}
			conn, err := server.Dial(ctx, network, addr)
			return farConn{conn, peer}, err
		}
		l := w.OpenAt([]world.Endpoint{{Addr: w.Nodes[0].Addr, Dial: dial}})
		time.Sleep(time.Second)
		test(t, w, l)
	})
}

// requireMoveWithin moves the name to the other server, and checks that the Locker follows in time.
func requireMoveWithin(t *testing.T, limit time.Duration, n *name, l *redlock.Locker) {
	t.Helper()
	require.Zero(t, l.Stats().Nodes[0].Restarts)
	n.last.Store(otherServer)
	time.Sleep(limit)
	require.Equal(t, 1, l.Stats().Nodes[0].Restarts)
}

func TestANameThatStaysCostsNoConnection(t *testing.T) {
	n := new(name)
	withName(t, n, func(t *testing.T, w *world.World, l *redlock.Locker) {
		time.Sleep(10 * time.Minute)
		require.Equal(t, 1, w.Nodes[0].Dials())
		requireMoveWithin(t, 10*time.Second, n, l)
	})
}

func TestAnotherAddressOfTheSameServerCostsOneConnection(t *testing.T) {
	for after, limit := range map[time.Duration]time.Duration{time.Minute: 20 * time.Second, 6 * time.Minute: 10 * time.Second} {
		n := new(name)
		withName(t, n, func(t *testing.T, w *world.World, l *redlock.Locker) {
			n.last.Store(1)
			time.Sleep(after)
			require.Equal(t, 2, w.Nodes[0].Dials())
			requireMoveWithin(t, limit, n, l)
		})
	}
}

func TestTrialsBecomeRareIfTheAddressIsNeverListed(t *testing.T) {
	const longestPause = 320 * time.Second
	n := &name{hide: true}
	withName(t, n, func(t *testing.T, w *world.World, l *redlock.Locker) {
		time.Sleep(10 * time.Minute)
		before := w.Nodes[0].Dials()
		time.Sleep(15 * longestPause)
		require.Equal(t, 15, w.Nodes[0].Dials()-before)
		requireMoveWithin(t, longestPause, n, l)
	})
}

func TestAliasesDoNotDelayLaterMoves(t *testing.T) {
	n := new(name)
	withName(t, n, func(t *testing.T, w *world.World, l *redlock.Locker) {
		for alias := range int32(10) {
			n.last.Store(1 + alias)
			time.Sleep(12 * time.Minute)
		}
		requireMoveWithin(t, 10*time.Second, n, l)
		n.last.Store(0)
		time.Sleep(25 * time.Second)
		require.Equal(t, 2, l.Stats().Nodes[0].Restarts, "only the former move doubles the time")
	})
}
