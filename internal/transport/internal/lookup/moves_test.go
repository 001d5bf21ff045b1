package lookup_test

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// record is a name of the tests' name server.
type record struct {
	last    atomic.Int32 // its address is 127.0.0.last; with 0 it has none
	lookUps atomic.Int32
}

var records sync.Map // by the first label of the name

// farConn is a connection to a local server that claims to have gone to another address.
type farConn struct {
	net.Conn
	peer net.IP
}

func (c farConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: c.peer} }

// named is a Locker whose only node has a name. It holds a lock.
type named struct {
	*record
	client *redis.Client
	locker *redlock.Locker
	lock   *redlock.Lock
	log    bytes.Buffer // may be read after Close
}

// openNamed connects to addrs[0]. The address 127.0.0.i stands for addrs[i-1].
func openNamed(t *testing.T, label string, addrs ...string) *named {
	n := &named{record: new(record)}
	n.last.Store(1)
	records.Store(label, n.record)
	n.client = redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: func(ctx context.Context, _, _ string) (net.Conn, error) {
		ips, err := net.DefaultResolver.LookupIP(ctx, "ip4", label+".test.")
		if err != nil {
			return nil, err
		}
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addrs[ips[0].To4()[3]-1])
		if err != nil {
			return nil, err
		}
		return farConn{conn, ips[0]}, nil
	}})
	var err error
	n.locker, err = redlock.New([]redis.UniversalClient{n.client},
		redlock.WithNodeTimeout(5*time.Second), redlock.WithLogger(slog.New(slog.NewTextHandler(&n.log, nil))))
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = n.locker.Close(), n.client.Close() })
	n.lock, err = n.locker.TryAcquire(t.Context(), label, 5*time.Minute)
	require.NoError(t, err)
	return n
}

// stays changes the address, and checks that the Locker has moved so many times in all after that many more look-ups.
func (n *named) stays(t *testing.T, last, lookUps int32, moves int, meanwhile func()) {
	n.last.Store(last)
	n.lookUps.Store(0)
	require.Eventually(t, func() bool { meanwhile(); return n.lookUps.Load() >= lookUps }, time.Minute, 50*time.Millisecond)
	require.NoError(t, n.lock.Renew(t.Context(), 5*time.Minute))
	require.NoError(t, n.locker.Close())
	require.Equal(t, moves, strings.Count(n.log.String(), "its host name leads to another server"), n.log.String())
}

func TestALockerFollowsItsHostNameOnlyToAnotherPrimary(t *testing.T) {
	long.Test(t)
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	first, second, dead := servers[0].Addr(), servers[1].Addr(), servers[2].Addr()
	replica := redistest.ForTest(t, 1, append([]string{"--replicaof"}, strings.Split(first, ":")...)...)[0].Addr()
	servers[2].PauseForTest(t)
	idle := func() {}
	var group sync.WaitGroup
	for name, test := range map[string]func(t *testing.T){
		"the same server": func(t *testing.T) { openNamed(t, "same", first, first).stays(t, 2, 4, 0, idle) },
		"a replica":       func(t *testing.T) { openNamed(t, "replica", first, replica).stays(t, 2, 4, 0, idle) },
		"a hung server":   func(t *testing.T) { openNamed(t, "hung", first, dead).stays(t, 2, 4, 0, idle) },
		"no address":      func(t *testing.T) { openNamed(t, "gone", first).stays(t, 0, 3, 0, idle) },
		"another primary, while the application's client stays": func(t *testing.T) {
			n := openNamed(t, "used", first, second)
			for range 2 { // the second serves the Locker's questions, so the client need not dial again
				conn := n.client.Conn()
				require.NoError(t, conn.Ping(t.Context()).Err())
				time.AfterFunc(100*time.Millisecond, func() { _ = conn.Close() })
			}
			require.Eventually(t, func() bool { return n.client.PoolStats().IdleConns >= 2 }, time.Minute, time.Millisecond)
			n.stays(t, 2, 4, 0, func() { n.client.Ping(t.Context()) })
		},
		"another primary, and soon back": func(t *testing.T) {
			n, observer := openNamed(t, "moves", first, second), redis.NewClient(&redis.Options{Addr: second})
			defer func() { _ = observer.Close() }()
			n.last.Store(2)
			isRestored := func() bool { return observer.Get(t.Context(), "moves").Val() == n.lock.Token() }
			require.Eventually(t, isRestored, time.Minute, 50*time.Millisecond)
			_, err := n.locker.TryAcquire(t.Context(), "free", 5*time.Minute)
			require.ErrorContains(t, err, "vote withheld")
			begin := time.Now()
			n.stays(t, 1, 3, 1, idle)
			require.Greater(t, time.Since(begin), 12*time.Second, "the third look-up was that of a trial connection")
		},
	} {
		group.Go(func() { t.Run(name, test) })
	}
	group.Wait()
}
