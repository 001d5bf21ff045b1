package api

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// openGiven makes a locker with New over a client for the first node. change adjusts its options.
func openGiven(w *world.World, hides bool, change func(*redis.Options), opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	// Waiting for a place in the pool would use timers that go-redis shares between bubbles.
	o := &redis.Options{Addr: w.Nodes[0].Addr, Dialer: w.Nodes[0].Dial, PoolSize: 1000}
	change(o)
	var client redis.UniversalClient = redis.NewClient(o)
	closeAndDrain(w, client, time.Minute)
	if hides {
		client = world.HiddenClient{UniversalClient: client}
	}
	return w.OpenClients([]redis.UniversalClient{client}, opts...)
}

// onBothClients runs a test with one node, for clients that show and that hide their settings.
func onBothClients(t *testing.T, name string, test func(t *testing.T, w *world.World, hides bool)) {
	for _, hides := range []bool{false, true} {
		t.Run(fmt.Sprint(name, ", hidden ", hides), func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) { test(t, w, hides) })
		})
	}
}

// vault streams passwords.
type vault struct {
	password                   atomic.Value
	listeners                  sync.Map
	onSubscribe, onUnsubscribe func()
}

func (v *vault) Subscribe(l auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	v.onSubscribe()
	v.listeners.Store(l, nil)
	password, _ := v.password.Load().(string)
	return auth.NewBasicCredentials("", password), func() error {
		v.listeners.Delete(l)
		v.onUnsubscribe()
		return nil
	}, nil
}

func (v *vault) rotate(password string) (listeners int) {
	v.password.Store(password)
	for l := range v.listeners.Range {
		l.(auth.CredentialsListener).OnNext(auth.NewBasicCredentials("", password))
		listeners++
	}
	return listeners
}

// buggyConn calls bug in one of its methods.
type buggyConn struct {
	net.Conn
	method string
	bug    func()
}

func (c buggyConn) in(method string) {
	if method == c.method {
		c.bug()
	}
}

func (c buggyConn) Read(p []byte) (int, error)  { c.in("Read"); return c.Conn.Read(p) }
func (c buggyConn) Write(p []byte) (int, error) { c.in("Write"); return c.Conn.Write(p) }
func (c buggyConn) Close() error                { defer c.in("Close"); return c.Conn.Close() }

func (c buggyConn) SetWriteDeadline(t time.Time) error {
	c.in("SetWriteDeadline")
	return c.Conn.SetWriteDeadline(t)
}

func wrapConns(o *redis.Options, wrap func(net.Conn) net.Conn) {
	dial := o.Dialer
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return wrap(conn), nil
	}
}

func TestPanicsOfAClientAreErrorsOfItsNode(t *testing.T) {
	places := map[string]func(o *redis.Options, bug func()){
		"Dialer": func(o *redis.Options, bug func()) { wrapConns(o, func(c net.Conn) net.Conn { bug(); return c }) },
		"OnConnect": func(o *redis.Options, bug func()) {
			o.OnConnect = func(context.Context, *redis.Conn) error { bug(); return nil }
		},
		"CredentialsProvider": func(o *redis.Options, bug func()) {
			o.CredentialsProvider = func() (_, _ string) { bug(); return }
		},
		"CredentialsProviderContext": func(o *redis.Options, bug func()) {
			o.CredentialsProviderContext = func(context.Context) (_, _ string, _ error) { bug(); return }
		},
		"StreamingCredentialsProvider": func(o *redis.Options, bug func()) {
			o.StreamingCredentialsProvider = &vault{onSubscribe: bug, onUnsubscribe: bug}
		},
	}
	for _, method := range []string{"Read", "Write", "SetWriteDeadline", "Close"} {
		places[method] = func(o *redis.Options, bug func()) {
			wrapConns(o, func(c net.Conn) net.Conn { return buggyConn{c, method, bug} })
		}
	}
	for name, plant := range places {
		onBothClients(t, name, func(t *testing.T, w *world.World, hides bool) {
			var broken atomic.Bool
			l := openGiven(w, hides, func(o *redis.Options) {
				plant(o, func() {
					if broken.Load() {
						panic("a bug")
					}
				})
			})
			k := w.Hold(l, "orders", time.Hour)
			broken.Store(true)
			w.Nodes[0].Cut()
			_, err := l.Acquire(t.Context(), "orders", time.Hour, redlock.Wait(2*time.Second)) // it starts a listener
			require.ErrorIs(t, err, redlock.ErrNotAcquired)
			if name != "Close" {
				require.ErrorContains(t, l.Stats().Nodes[0].Err, "panic")
			}
			_ = k.Release(t.Context())
			broken.Store(false)
			time.Sleep(3 * time.Second)
			w.Hold(l, "orders", time.Hour)
		})
	}
}

type buggyCache struct{ tls.ClientSessionCache }

func (buggyCache) Get(string) (*tls.ClientSessionState, bool) { panic("a bug") }

func TestAPanicInTheTLSHandshakeIsAnErrorOfTheNode(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = server.Close() }()
	l, err := redlock.Open([]string{"rediss://" + server.Addr().String()},
		redlock.WithTLS(&tls.Config{ClientSessionCache: buggyCache{}}))
	require.NoError(t, err)
	defer func() { _ = l.Close() }()
	require.Eventually(t, func() bool {
		return strings.Contains(fmt.Sprint(l.Stats().Nodes[0].Err), "panicked: a bug")
	}, time.Minute, time.Millisecond)
}

func TestClientsWithDefaultSettingsNeitherHangNorMisvote(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.OpenDefault()
		k := w.Hold(l, "orders", 10*time.Second)
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.NoError(t, k.Release(t.Context()))

		w.Nodes[0].Mute() // executes, but its reply is lost until the client's own timeout of 5 s
		w.Nodes[1].Mute()
		begin := time.Now()
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, redlock.ErrHeld, "the client must not send SET again and read its own key as taken")
		require.Equal(t, world.DefaultNodeTimeout, time.Since(begin))
		time.Sleep(time.Millisecond)
		begin = time.Now()
		_, err = l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Zero(t, time.Since(begin), "a worker that is overdue costs nothing")

		time.Sleep(6 * time.Second)
		require.Len(t, w.Nodes[0].Commands("SET orders"), 2, "one for each lock, none repeated")
		w.Nodes[0].Resume()
		w.Nodes[1].Resume()
		time.Sleep(4 * time.Second)
		w.RequireNoKey("orders")
		require.NoError(t, w.Hold(l, "orders", 10*time.Second).Release(t.Context()))
	})
}

// Connections through SSH have none, and go-redis can do without.
func TestClientsMayHaveConnectionsWithoutDeadlines(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var clients []redis.UniversalClient
		for _, f := range w.Nodes {
			dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
				c, err := f.Dial(ctx, network, addr)
				return timeless{c}, err
			}
			c := redis.NewClient(&redis.Options{Addr: f.Addr, ReadTimeout: -2, WriteTimeout: -2, Dialer: dial})
			defer func() { _ = c.Close() }()
			clients = append(clients, c)
		}
		l, err := w.New(clients)
		require.NoError(t, err)
		defer func() { _ = l.Close() }()
		require.NoError(t, w.Hold(l, "orders", time.Minute).Release(t.Context()))
	})
}
