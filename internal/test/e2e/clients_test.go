package e2e

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http/httptest"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// The client's own dialer is used too: it may lead through a tunnel.
// Not parallel: if the server gets no processor for a second, the Locker rightly dials again.
func TestRealServersAClientsSettingsReachItsServer(t *testing.T) {
	s := redistest.ForTest(t, 1, "--requirepass", "secret")[0]
	var dials atomic.Int32
	client := redis.NewClient(&redis.Options{
		Addr: "nowhere:1", Password: "secret", DB: 3,
		Dialer: func(ctx context.Context, _, _ string) (net.Conn, error) {
			dials.Add(1)
			return new(net.Dialer).DialContext(ctx, "tcp", s.Addr())
		},
	})
	defer func() { _ = client.Close() }()
	l := overClients(t, []redis.UniversalClient{client})
	k, err := l.TryAcquire(t.Context(), "orders", time.Minute)
	require.NoError(t, err)
	require.Equal(t, k.Token(), client.Get(t.Context(), "orders").Val())
	require.Equal(t, int32(2), dials.Load(), "one connection of the locker, one of the client")
	require.NoError(t, k.Release(t.Context()))
	require.NoError(t, l.Close())
	require.NoError(t, client.Ping(t.Context()).Err(), "the client stays open")
}

type fixedCredentials struct{}

func (fixedCredentials) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	return auth.NewBasicCredentials("default", "secret"), func() error { return nil }, nil
}

type noLimit struct{}

func (noLimit) Allow() error       { return nil }
func (noLimit) ReportResult(error) {}

// behindTLS returns the options of a client that reaches addr through a TLS relay.
func behindTLS(t *testing.T, addr string) *redis.Options {
	issuer := httptest.NewTLSServer(nil)
	issuer.Close()
	relay, err := tls.Listen("tcp", "127.0.0.1:0", issuer.TLS)
	require.NoError(t, err)
	t.Cleanup(func() { _ = relay.Close() })
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	go func() {
		for near, err := relay.Accept(); err == nil; near, err = relay.Accept() {
			if far, err := net.Dial("tcp", addr); err == nil {
				go pass(far, near)
				go pass(near, far)
			}
		}
	}()
	return &redis.Options{Addr: relay.Addr().String(), TLSConfig: &tls.Config{InsecureSkipVerify: true}}
}

// lockThrough takes, renews and releases a lock, and closes the client when the test ends.
func lockThrough(t *testing.T, client redis.UniversalClient) {
	t.Helper()
	t.Cleanup(func() { _ = client.Close() })
	k, err := overClients(t, []redis.UniversalClient{client}).Acquire(t.Context(), t.Name(), time.Minute, redlock.Wait(soon))
	require.NoError(t, err)
	require.Equal(t, k.Token(), client.Get(t.Context(), t.Name()).Val())
	require.NoError(t, k.Renew(t.Context(), time.Minute))
	require.NoError(t, k.Release(t.Context()))
}

// Package address has the test that fails when the client library gains an option.
func TestRealServersEveryOptionOfAClientWorks(t *testing.T) {
	t.Parallel()
	addr := redistest.ForTest(t, 1, "--requirepass", "secret")[0].Addr()
	secure := behindTLS(t, addr)
	samples := reflect.ValueOf(redis.Options{
		Network: "tcp4", Addr: addr, Username: "default", Password: "secret", TLSConfig: secure.TLSConfig,
		Dialer: new(net.Dialer).DialContext, Limiter: noLimit{}, ReadTimeout: -2, WriteTimeout: -2, Protocol: 2, DB: 3,
		OnConnect:                    func(ctx context.Context, c *redis.Conn) error { return c.Auth(ctx, "secret").Err() },
		CredentialsProvider:          func() (string, string) { return "", "secret" },
		CredentialsProviderContext:   func(context.Context) (string, string, error) { return "", "secret", nil },
		StreamingCredentialsProvider: fixedCredentials{},
		DialerRetryBackoff:           func(int) time.Duration { return time.Second },
		PushNotificationProcessor:    redis.NewPushNotificationProcessor(),
		MaintNotificationsConfig:     &maintnotifications.Config{Mode: maintnotifications.ModeAuto},
		ClientSideCache:              redis.NewLocalCache(redis.ClientSideCacheConfig{}),
	})
	for field, sample := range samples.Fields() {
		if !field.IsExported() {
			continue
		}
		t.Run(field.Name, func(t *testing.T) {
			o := &redis.Options{Addr: addr, Password: "secret"}
			switch field.Name {
			case "TLSConfig":
				o.Addr = secure.Addr
			case "OnConnect", "CredentialsProvider", "CredentialsProviderContext", "StreamingCredentialsProvider":
				o.Password = ""
			}
			switch option := reflect.ValueOf(o).Elem().FieldByIndex(field.Index); {
			case !sample.IsZero():
				option.Set(sample)
			case option.Type() == reflect.TypeFor[time.Duration]():
				option.SetInt(int64(soon))
			case option.CanInt():
				option.SetInt(4)
			case option.CanUint():
				option.SetUint(1)
			case field.Name == "ClientSideCacheable": // this and the next are newer than the go-redis of go.mod
				option.Set(reflect.ValueOf(func(string, []string) bool { return true }))
			case field.Name == "OTelRecorder": // it only watches, and stays nil
			case option.Kind() == reflect.Bool:
				option.SetBool(true)
			case option.Kind() == reflect.String:
				option.SetString("shop")
			case option.Kind() == reflect.Pointer:
				option.Set(reflect.New(option.Type().Elem()))
			default:
				t.Fatal("this option needs a sample")
			}
			lockThrough(t, redis.NewClient(o))
		})
	}
}

func TestRealServersEveryKindOfClientWorks(t *testing.T) {
	t.Parallel()
	addr := redistest.ForTest(t, 1, "--requirepass", "secret")[0].Addr()
	t.Run("Ring", func(t *testing.T) {
		lockThrough(t, redis.NewRing(&redis.RingOptions{
			Addrs: map[string]string{"only": addr}, StreamingCredentialsProvider: fixedCredentials{},
		}))
	})
	t.Run("Cluster", func(t *testing.T) {
		lockThrough(t, redis.NewClusterClient(&redis.ClusterOptions{
			StreamingCredentialsProvider: fixedCredentials{}, RouteRandomly: true,
			ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
				return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: addr}}}}, nil
			},
		}))
	})
	t.Run("Failover", func(t *testing.T) {
		host, port, err := net.SplitHostPort(addr)
		require.NoError(t, err)
		sentinel := miniredis.RunT(t)
		require.NoError(t, sentinel.Server().Register("SENTINEL", func(c *server.Peer, _ string, args []string) {
			if args[0] == "get-master-addr-by-name" {
				c.WriteStrings([]string{host, port})
			} else {
				c.WriteLen(0)
			}
		}))
		lockThrough(t, redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: "main", SentinelAddrs: []string{sentinel.Addr()}, Password: "secret", DB: 2,
		}))
	})
}

func TestRealServersTellWhyWaitersPoll(t *testing.T) {
	t.Parallel()
	s := redistest.ForTest(t, 1)[0]
	admin := plainClient(t, s)
	require.NoError(t, admin.Set(t.Context(), "orders", "someone", 0).Err())
	for cause, rights := range map[string][]any{
		"cannot subscribe": {"resetchannels"}, "PUBLISH:": {"-publish"}, "ZPOPMIN:": {"-zpopmin"},
		"ZADD:": {"resetkeys", "~orders"},
	} {
		t.Run(cause, func(t *testing.T) {
			user := []any{"acl", "setuser", "app", "reset", "on", ">pw", "~*", "&*", "+@all", "-script"}
			require.NoError(t, admin.Do(t.Context(), append(user, rights...)...).Err())
			l := openURLs(t, []string{"redis://app:pw@" + s.Addr()})
			eventually(t, func() bool {
				_, _ = l.Acquire(t.Context(), "orders", time.Minute, redlock.Wait(100*time.Millisecond))
				return l.Stats().Nodes[0].Polling != ""
			})
			require.Contains(t, l.Stats().Nodes[0].Polling, cause)
		})
	}
}
