package quiet_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/quiet"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/test/world"
)

// The adapter's set-up is in contrib/redsync.

// optionsOn lets the Network see the Locker read its clock.
func optionsOn(n *quiet.Network, more ...redlock.Option) []redlock.Option {
	return append(more, world.WithClocks(n.Now, time.Now))
}

func holdWith(t *testing.T, l *redlock.Locker, err error) quiet.Hold {
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return func(until context.Context, key string) error {
		return l.Do(context.Background(), key, quiet.TTL, func(context.Context, *redlock.Lock) error {
			<-until.Done()
			return nil
		})
	}
}

func byURL(urls ...string) quiet.Open {
	for i := range urls {
		urls[i] = quiet.Named(urls[i])
	}
	return func(t *testing.T, n *quiet.Network) quiet.Hold {
		l, err := redlock.Open(urls, optionsOn(n)...)
		return holdWith(t, l, err)
	}
}

func byClient(t *testing.T, settings redis.Options, wrap func(*redis.Client) redis.UniversalClient) quiet.Open {
	settings.Addr = quiet.Named(redistest.ForTest(t, 1)[0].Addr())
	return func(t *testing.T, n *quiet.Network) quiet.Hold {
		settings.Dialer = n.Dial
		client := redis.NewClient(new(settings))
		t.Cleanup(func() { _ = client.Close() })
		l, err := redlock.New([]redis.UniversalClient{wrap(client)}, optionsOn(n)...)
		return holdWith(t, l, err)
	}
}

func bare(c *redis.Client) redis.UniversalClient { return c }

func TestOneServer(t *testing.T) {
	quiet.Check(t, "one server", byURL(redistest.ForTest(t, 1)[0].URL()))
}

func TestThreeServers(t *testing.T) {
	long.Test(t)
	urls := redistest.URLs(redistest.ForTest(t, 3))
	for i, name := range []string{"a.test", "b.test", "c.test"} { // look-ups of one name would be shared
		urls[i] = strings.Replace(urls[i], "127.0.0.1", name, 1)
	}
	quiet.Check(t, "three servers", byURL(urls...))
}

func TestTLSWithAnACLUser(t *testing.T) {
	long.Test(t)
	servers, files := redistest.ForTest(t, 1), redistest.CertificateForTest(t, quiet.Host)
	redistest.DemandLogin(t, servers, "locks", "secret")
	certificate, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	require.NoError(t, err)
	roots, today := x509.NewCertPool(), time.Now()
	roots.AddCert(certificate.Leaf)
	quiet.Check(t, "TLS and an ACL user", func(t *testing.T, n *quiet.Network) quiet.Hold {
		n.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}, SessionTicketsDisabled: true}
		trust := redlock.WithTLS(&tls.Config{RootCAs: roots, Time: func() time.Time { return today }})
		l, err := redlock.Open([]string{"rediss://locks:secret@" + quiet.Named(servers[0].Addr())}, optionsOn(n, trust)...)
		return holdWith(t, l, err)
	})
}

func TestAGivenClient(t *testing.T) {
	long.Test(t)
	quiet.Check(t, "a given client", byClient(t, redis.Options{}, bare))
}

// The Locker puts a pipe in front of such a client's connections.
func TestAGivenClientWithoutDeadlines(t *testing.T) {
	long.Test(t)
	quiet.Check(t, "a given client", byClient(t, redis.Options{ReadTimeout: -2, WriteTimeout: -2}, bare))
}

func TestAWrappedClient(t *testing.T) {
	long.Test(t)
	wrap := func(c *redis.Client) redis.UniversalClient { return world.HiddenClient{UniversalClient: c} }
	quiet.Check(t, "a wrapped client", byClient(t, redis.Options{}, wrap))
}

func TestASentinelURL(t *testing.T) {
	long.Test(t)
	quiet.Check(t, "a Sentinel URL", byURL(redistest.SentinelSetForTest(t).URL()))
}

func TestAClusterURL(t *testing.T) {
	long.Test(t)
	quiet.Check(t, "a Cluster's URL", byURL(redistest.ClusterForTest(t).URL()))
}
