package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestRealServersPasswordUserAndDatabaseComeFromTheURL(t *testing.T) {
	t.Parallel()
	r := startReal(t, 3, "--requirepass", "s3cret/word", "--user", "locker", "on", ">other#pass", "~lock:*", "+@all")
	var good, bad, forbidden []string
	for _, s := range r.servers {
		good = append(good, "redis://:s3cret%2Fword@"+s.Addr()+"/2")
		bad = append(bad, "redis://:wr0ngword@"+s.Addr())
		forbidden = append(forbidden, "redis://locker:other%23pass@"+s.Addr())
	}
	l := openURLs(t, good)
	k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
	require.NoError(t, err)
	everywhere(t, k, 3)
	c := redis.NewClient(&redis.Options{Addr: r.servers[0].Addr(), Password: "s3cret/word", DB: 2})
	defer func() { _ = c.Close() }()
	require.Equal(t, k.Token(), c.Get(t.Context(), "orders").Val())

	for want, urls := range map[string][]string{"check user and password": bad, "the node's user needs": forbidden} {
		l := openURLs(t, urls)
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, want)
		for _, secret := range []string{"wr0ngword", "s3cret", "other#pass"} {
			require.NotContains(t, err.Error(), secret)
		}
	}
}

func TestRealServersOverTLS(t *testing.T) {
	t.Parallel()
	_, addr := redistest.TLSForTest(t, redistest.CertificateForTest(t, "127.0.0.1"), "--tls-auth-clients", "no")

	l := openURLs(t, []string{"rediss://" + addr + "?skip_verify=true"})
	require.NoError(t, l.Do(t.Context(), "orders", 10*time.Second, func(context.Context, *redlock.Lock) error { return nil }))

	strict := openURLs(t, []string{"rediss://" + addr})
	_, err := strict.TryAcquire(t.Context(), "orders", 10*time.Second)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.True(t, strings.Contains(err.Error(), "certificate"), err)
}

func TestRealServersOverTLSWithClientCertificates(t *testing.T) {
	t.Parallel()
	files := redistest.CertificateForTest(t, "127.0.0.1")
	_, addr := redistest.TLSForTest(t, files)
	roots := x509.NewCertPool()
	text, err := os.ReadFile(files.Cert)
	require.NoError(t, err)
	require.True(t, roots.AppendCertsFromPEM(text))
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	require.NoError(t, err)
	for name, c := range map[string]struct {
		settings *tls.Config
		cause    string
	}{
		"with":    {&tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}, ""},
		"without": {&tls.Config{RootCAs: roots}, "certificate required"},
	} {
		t.Run(name, func(t *testing.T) {
			l := openURLs(t, []string{"valkeys://" + addr}, redlock.WithTLS(c.settings))
			k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
			if c.cause == "" {
				require.NoError(t, err)
				require.NoError(t, k.Release(t.Context()))
				return
			}
			require.ErrorContains(t, err, c.cause)
		})
	}
}

func TestRealServersOverAUnixSocket(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("servers for Windows have no Unix sockets")
	}
	dir, err := os.MkdirTemp("", "") // t.TempDir has the test's name, and macOS allows a socket's path only 103 bytes
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	socket := filepath.Join(dir, "redis.sock")
	r := startReal(t, 1, "--unixsocket", socket)
	l := openURLs(t, []string{"unix://" + socket + "?db=2"})
	k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
	require.NoError(t, err)
	require.Empty(t, r.keys(), "in database 0")
	require.NoError(t, k.Release(t.Context()))
}
