package world

import (
	"context"
	"net"
	"runtime"
	"strconv"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/transport/address"
)

// DefaultNodeTimeout is the default of redlock.WithNodeTimeout.
const DefaultNodeTimeout = address.DefaultNodeTimeout

// Open is OpenNow, and then lets the Locker meet its nodes. It calls redlock.New and not redlock.Open, so it parses no URL.
// A test of a URL or its parameters must call redlock.Open itself, or belong to package address.
func (w *World) Open(opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	l := w.OpenNow(opts...)
	synctest.Wait()
	time.Sleep(3 * time.Millisecond)
	return l
}

// OpenNow makes a Locker over all nodes, and closes it at the end of the test. Its clock is Now, unless opts
// include WithClocks. If they include redlock.WithFencing, the test is skipped on 32 bits.
func (w *World) OpenNow(opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	return w.OpenAt(w.Endpoints(), opts...)
}

// OpenWithClock is OpenNow with another clock for elapsed time.
func (w *World) OpenWithClock(now func() clock.Instant, opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	return w.OpenNow(append([]redlock.Option{WithClocks(now, time.Now)}, opts...)...)
}

// Endpoint is a node as one Locker knows it.
type Endpoint struct {
	Addr string // only a name: it is never looked up
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Endpoints returns the nodes under their own addresses, in a new slice.
func (w *World) Endpoints() (endpoints []Endpoint) {
	for _, f := range w.Nodes {
		endpoints = append(endpoints, Endpoint{Addr: f.Addr, Dial: f.Dial})
	}
	return endpoints
}

// OpenAt is OpenNow with other names for the nodes, or other ways to them.
func (w *World) OpenAt(endpoints []Endpoint, opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	if strconv.IntSize < 64 && hasFencing(opts) {
		SkipOn32Bits(w.T)
	}
	var clients []redis.UniversalClient
	for _, e := range endpoints {
		// An untuned client would look its address up. New sets the timeouts anew.
		options := address.Tuned(&redis.Options{Addr: e.Addr, Dialer: e.Dial}, DefaultNodeTimeout)
		clients = append(clients, w.newClient(options))
	}
	return w.OpenClients(clients, append([]redlock.Option{WithClocks(Now, time.Now)}, opts...)...)
}

// hasFencing reports whether opts include WithFencing. Without it, New refuses WithFenceLife before it misses
// the clients.
func hasFencing(opts []redlock.Option) bool {
	life := redlock.WithFenceLife(time.Hour)
	_, unfenced := redlock.New(nil, life)
	_, err := redlock.New(nil, append([]redlock.Option{life}, opts...)...)
	return err.Error() != unfenced.Error()
}

// OpenDefault makes a Locker as a user might: over clients with the client library's own settings, and with the
// clock of users. It lets the Locker meet its nodes, closes it at the end of the test, and never skips.
func (w *World) OpenDefault(opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	return w.openOver(func(c *redis.Client) redis.UniversalClient { return c }, opts)
}

// HiddenClient does not show its settings, like a client in the wrapper of a metrics library.
type HiddenClient struct{ redis.UniversalClient }

// OpenHidden is OpenDefault with each client in a HiddenClient.
func (w *World) OpenHidden(opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	w.MayExhaustPool() // if a node hangs for some seconds
	return w.openOver(func(c *redis.Client) redis.UniversalClient { return HiddenClient{c} }, opts)
}

// MayExhaustPool must be called by a test whose client waits for a connection. go-redis keeps the timer for that in a
// global sync.Pool, and a timer from another bubble ends the process. Two collections empty that pool.
func (w *World) MayExhaustPool() {
	empty := func() {
		runtime.GC()
		runtime.GC()
	}
	w.emptiesTimers.Do(func() {
		empty()
		w.T.Cleanup(empty)
	})
}

func (w *World) openOver(wrap func(*redis.Client) redis.UniversalClient, opts []redlock.Option) *redlock.Locker {
	w.T.Helper()
	var clients []redis.UniversalClient
	for _, f := range w.Nodes {
		clients = append(clients, wrap(w.newClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial})))
	}
	l := w.OpenClients(clients, opts...)
	time.Sleep(10 * time.Millisecond)
	return l
}

// newClient returns a client that is closed at the end of the test, after the Lockers that are made later.
func (w *World) newClient(options *redis.Options) *redis.Client {
	c := redis.NewClient(options)
	w.T.Cleanup(func() { _ = c.Close() })
	return c
}

// New is redlock.New with random numbers from the seed of the test.
func (w *World) New(clients []redis.UniversalClient, opts ...redlock.Option) (*redlock.Locker, error) {
	chance := seam.WithChance(w.Dice.Split()).(redlock.Option)
	return redlock.New(clients, append([]redlock.Option{chance}, opts...)...)
}

// OpenClients is New for a Locker that is closed at the end of the test.
func (w *World) OpenClients(clients []redis.UniversalClient, opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	l, err := w.New(clients, opts...)
	require.NoError(w.T, err)
	w.CloseAtEnd(l)
	return l
}

// CloseAtEnd closes l at the end of the test. Nodes that hang are resumed first.
func (w *World) CloseAtEnd(l *redlock.Locker) {
	w.T.Cleanup(func() {
		w.Each((*Node).Resume)
		_ = l.Close()
	})
}
