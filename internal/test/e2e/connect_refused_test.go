package e2e

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// openers make a locker over servers in both ways.
var openers = map[string]func(t *testing.T, addrs ...string) *redlock.Locker{
	"Open": func(t *testing.T, addrs ...string) *redlock.Locker {
		urls := make([]string, len(addrs))
		for i, a := range addrs {
			urls[i] = "redis://" + a
		}
		return openURLs(t, urls)
	},
	"New": func(t *testing.T, addrs ...string) *redlock.Locker {
		clients := make([]redis.UniversalClient, len(addrs))
		for i, a := range addrs {
			c := redis.NewClient(&redis.Options{Addr: a})
			t.Cleanup(func() { _ = c.Close() })
			clients[i] = c
		}
		return overClients(t, clients)
	},
}

func TestRealServersASentinelIsCalledASentinel(t *testing.T) {
	t.Parallel()
	binary, port := redistest.BinaryForTest(t), redistest.PortForTest(t)
	addr := net.JoinHostPort("127.0.0.1", port)
	config := filepath.Join(t.TempDir(), "sentinel.conf")
	text := fmt.Sprintf("port %s\nbind 127.0.0.1\ndir %q\nsentinel monitor main 127.0.0.1 1 1\n", port, filepath.Dir(config))
	require.NoError(t, os.WriteFile(config, []byte(text), 0o600))
	sentinel := exec.CommandContext(t.Context(), binary, config, "--sentinel")
	require.NoError(t, sentinel.Start())
	defer func() { _ = sentinel.Process.Kill(); _ = sentinel.Wait() }()
	eventually(t, func() bool {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return false
		}
		return conn.Close() == nil
	})
	for name, open := range openers {
		t.Run(name, func(t *testing.T) {
			l := open(t, addr)
			_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			advice := "is a Sentinel: write redis+sentinel://" + addr + "?master_name=main"
			require.ErrorContains(t, err, advice)
			report, err := l.Check(t.Context())
			require.NoError(t, err)
			require.Contains(t, report.Findings[0].Text, advice)
			require.Equal(t, "is-sentinel", report.Findings[0].Code)
			require.NotContains(t, findingsOf(t, l), "no-script-permission")
		})
	}
}

// A server says why before it closes the connection; the write that fails then says nothing.
func TestRealServersSayWhyTheyTakeNoConnection(t *testing.T) {
	t.Parallel()
	requireTold := func(t *testing.T, addr, words, advice string) {
		for name, open := range openers {
			t.Run(name, func(t *testing.T) {
				l := open(t, addr)
				for range 5 {
					_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
					require.ErrorIs(t, err, redlock.ErrNoQuorum)
					require.ErrorContains(t, err, words)
					require.ErrorContains(t, err, advice)
				}
				require.False(t, l.Stats().Nodes[0].Up)
				require.ErrorContains(t, l.Stats().Nodes[0].Err, words)
				report, err := l.Check(t.Context())
				require.NoError(t, err)
				require.Contains(t, report.Findings[0].Text, words)
				for _, f := range report.Findings {
					require.NotEqual(t, "no-run-id", f.Code, "INFO is not to blame")
				}
			})
		}
	}
	t.Run("maxclients", func(t *testing.T) {
		r := startReal(t, 1, "--maxclients", "1")
		addr := r.servers[0].Addr()
		conn := fillUp(t, addr)
		defer func() { _ = conn.Close() }()
		requireTold(t, addr, "max number of clients reached", "raise maxclients")
	})
	t.Run("protected mode", func(t *testing.T) {
		requireTold(t, protected(t), "unning in protected mode", "set a password")
	})
}

// Without a password, Redis hangs up at a command as long as that of a waiting caller.
func TestRealServersThatWantAPasswordSaySoToWhoWaits(t *testing.T) {
	t.Parallel()
	r := startReal(t, 1, "--requirepass", "secret")
	for name, open := range openers {
		t.Run(name, func(t *testing.T) {
			l := open(t, r.servers[0].Addr())
			_, err := l.Acquire(t.Context(), "orders", 10*time.Second, redlock.Wait(time.Second))
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, "NOAUTH Authentication required. (the node wants a password: put it into the node's URL after a colon")
			require.ErrorContains(t, l.Stats().Nodes[0].Err, "wants a password")
		})
	}
}

// fillUp takes the one connection that a server has room for.
func fillUp(t *testing.T, addr string) (conn net.Conn) {
	eventually(t, func() bool {
		c, err := net.Dial("tcp", addr)
		require.NoError(t, err)
		_, err = c.Write([]byte("PING\r\n"))
		answer := make([]byte, 5)
		if _, unread := io.ReadFull(c, answer); err != nil || unread != nil || string(answer) != "+PONG" {
			_ = c.Close()
			return false
		}
		conn = c
		return true
	})
	return conn
}

// protected plays a server in protected mode, because a real one accepts all clients on loopback.
func protected(t *testing.T) (addr string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_, _ = io.WriteString(conn, "-DENIED Redis is running in protected mode\r\n")
			_ = conn.Close()
		}
	}()
	return listener.Addr().String()
}
