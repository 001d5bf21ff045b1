package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// requireNewConnectionsFail checks a Locker that still has its connection.
func requireNewConnectionsFail(t *testing.T, l *redlock.Locker, advice string) {
	t.Helper()
	r, err := l.Check(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"critical new-connections-fail 0"}, faults(r))
	require.Contains(t, r.Findings[0].Text, advice)
}

// mutualTLS returns a config for both ends of a connection. For that end, the clock is off by so many years.
func mutualTLS(t *testing.T, c redistest.Certificate, years *atomic.Int32) *tls.Config {
	pair, err := tls.LoadX509KeyPair(c.Cert, c.Key)
	require.NoError(t, err)
	pool := x509.NewCertPool()
	pool.AddCert(pair.Leaf)
	return &tls.Config{
		Certificates: []tls.Certificate{pair}, RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
		Time: func() time.Time { return time.Now().AddDate(int(years.Load()), 0, 0) },
	}
}

func TestCheckTellsThatTheServersCertificateHasExpired(t *testing.T) {
	t.Parallel()
	certificate := redistest.CertificateForTest(t, "127.0.0.1")
	_, addr := redistest.TLSForTest(t, certificate)
	var years atomic.Int32
	l := openURLs(t, []string{"rediss://" + addr}, redlock.WithTLS(mutualTLS(t, certificate, &years)))
	take(t, l, "orders")

	years.Store(100)
	requireNewConnectionsFail(t, l, "renew it, and load it there with CONFIG SET tls-cert-file")
	years.Store(-100)
	requireNewConnectionsFail(t, l, "not valid yet: check this machine's clock")
}

func TestAnExpiredClientCertificateIsNotTakenForTheServers(t *testing.T) {
	t.Parallel()
	certificate := redistest.CertificateForTest(t, "127.0.0.1")
	var years atomic.Int32
	years.Store(100)
	server, err := tls.Listen("tcp", "127.0.0.1:0", mutualTLS(t, certificate, &years))
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })
	go func() {
		for conn, err := server.Accept(); err == nil; conn, err = server.Accept() {
			_, _ = conn.Read(make([]byte, 1))
			_, _ = io.Copy(io.Discard, conn.(*tls.Conn).NetConn()) // closing earlier could reset the connection
			_ = conn.Close()
		}
	}()
	l := openURLs(t, []string{"rediss://" + server.Addr().String()}, redlock.WithTLS(mutualTLS(t, certificate, new(atomic.Int32))))
	require.ErrorContains(t, l.Ping(t.Context()), "this client's certificate or its authority has expired")
}

func TestCheckTellsThatThePasswordHasChanged(t *testing.T) {
	t.Parallel()
	for _, hidesConnections := range []bool{false, true} {
		servers := redistest.ForTest(t, 1)
		plainly(t, servers, "acl", "setuser", "app", "on", ">former-secret", "~*", "&*", "+@all")
		var client redis.UniversalClient = redis.NewClient(&redis.Options{
			Addr: servers[0].Addr(), Username: "app", Password: "former-secret", PoolSize: 1,
		})
		t.Cleanup(func() { _ = client.Close() })
		if hidesConnections {
			client = struct{ redis.UniversalClient }{client}
		}
		l := overClients(t, []redis.UniversalClient{client})
		take(t, l, "orders")

		plainly(t, servers, "acl", "setuser", "app", "resetpass", ">present-secret")
		requireNewConnectionsFail(t, l, "check user and password")
	}
}
