package redlock

import (
	"context"
	"flag"
	"hash/fnv"
	"log/slog"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/redlock-go/redlock/internal/address"
	"github.com/redlock-go/redlock/internal/clock"
	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/seam"
	"github.com/redlock-go/redlock/internal/wire"
)

// fakeNode is a node in memory that records commands. The tests add methods to it.
type fakeNode struct{ *fakenode.Node }

func newFakeNode(t testing.TB, i int) *fakeNode {
	f := &fakeNode{fakenode.New(t, i, allScripts...)}
	f.Record()
	return f
}

// world is a set of fake nodes in one bubble of virtual time.
type world struct {
	t     *testing.T
	nodes []*fakeNode
}

// inWorld runs test in virtual time with n nodes, and closes what it opened.
func inWorld(t *testing.T, n int, test func(t *testing.T, w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t}
		for i := range n {
			w.nodes = append(w.nodes, newFakeNode(t, i))
		}
		t.Cleanup(func() {
			for _, f := range w.nodes {
				f.Resume()
				f.End()
			}
		})
		test(t, w)
	})
}

// open makes a locker and lets it meet its nodes.
func (w *world) open(opts ...Option) *Locker {
	w.t.Helper()
	l := w.openNow(opts...)
	synctest.Wait()
	time.Sleep(3 * time.Millisecond)
	return l
}

// virtualNow is the clock of the tests. That of users also asks the machine how long it has slept, and a machine that
// is busy between the two readings is late with the answer.
func virtualNow() clock.Instant { return clock.At(time.Now(), 0) }

// openNow makes a locker over in-memory connections.
func (w *world) openNow(opts ...Option) *Locker {
	w.t.Helper()
	return w.openBy(virtualNow, opts...)
}

// openBy is openNow with another clock.
func (w *world) openBy(now func() clock.Instant, opts ...Option) *Locker {
	w.t.Helper()
	return w.openAt(w.endpoints(), append([]Option{withClocks(now, time.Now)}, opts...)...)
}

// withClocks replaces the clock for elapsed time, and that for the time of day.
func withClocks(now func() clock.Instant, wallClock func() time.Time) Option {
	return seam.WithClocks(now, wallClock).(Option)
}

// dialed is a node as one Locker knows it.
type dialed struct {
	addr string
	dial remote.DialFunc
}

func (w *world) endpoints() (endpoints []dialed) {
	for _, f := range w.nodes {
		endpoints = append(endpoints, dialed{addr: f.Addr, dial: f.Dial})
	}
	return endpoints
}

// openAt is openNow with other names for the nodes, or other ways to them.
func (w *world) openAt(endpoints []dialed, opts ...Option) *Locker {
	w.t.Helper()
	if strconv.IntSize < 64 && hasFencing(opts) {
		wide(w.t)
	}
	var clients []redis.UniversalClient
	for _, e := range endpoints {
		// An untuned client would look its address up. New sets the timeouts anew.
		c := redis.NewClient(address.Tuned(&redis.Options{Addr: e.addr, Dialer: e.dial}, defaultNodeTimeout))
		w.t.Cleanup(func() { _ = c.Close() })
		clients = append(clients, c)
	}
	l, err := New(clients, append([]Option{withClocks(virtualNow, time.Now)}, opts...)...)
	require.NoError(w.t, err)
	w.closeAtEnd(l)
	return l
}

// hasFencing reports whether opts include WithFencing. Without it, New refuses WithFenceLife before it misses
// the clients.
func hasFencing(opts []Option) bool {
	life := WithFenceLife(time.Hour)
	_, unfenced := New(nil, life)
	_, err := New(nil, append([]Option{life}, opts...)...)
	return err.Error() != unfenced.Error()
}

const defaultNodeTimeout = 200 * time.Millisecond

// wide skips a test of large numbers where an int has 32 bits: the nodes in memory cut them to that.
func wide(t *testing.T) {
	if strconv.IntSize < 64 {
		t.Skip("the nodes in memory know no numbers above 32 bits here")
	}
}

// deafNode has no worker, so calls stay in its queue.
func deafNode(name string, timeout time.Duration, now func() clock.Instant) *node {
	o := remote.Options{Timeout: timeout, Clock: now, Pulse: remote.NewPulse(now, timeout)}
	return &node{Node: remote.Open(o, nil), name: name, hash: hashOf(address.Canonical(name))}
}

func (w *world) closeAtEnd(l *Locker) {
	w.t.Cleanup(func() {
		for _, f := range w.nodes {
			f.Resume()
		}
		_ = l.Close()
	})
}

// keyless asserts that no node has the key.
func (w *world) keyless(key string) {
	w.t.Helper()
	for _, f := range w.nodes {
		require.Empty(w.t, f.Value(key), "%s still has %q", f.Addr, key)
	}
}

func (w *world) count(key, token string) (n int) {
	for _, f := range w.nodes {
		if f.Value(key) == token {
			n++
		}
	}
	return n
}

func (w *world) hold(l *Locker, key string, ttl time.Duration, opts ...AcquireOption) *Lock {
	w.t.Helper()
	k, err := l.TryAcquire(w.t.Context(), key, ttl, opts...)
	require.NoError(w.t, err)
	return k
}

// released is the token that keeps the keys of k for the rest of its MinHold.
func released(k *Lock) string { return wire.Released(k.Owner(), k.Token()) }

// listName and fenceName are where the waiting list and the fence of a key stand.
func listName(key string) string  { return wire.ListName(key) }
func fenceName(key string) string { return wire.FenceName(key) }

func TestMain(m *testing.M) {
	if strconv.IntSize < 64 {
		flag.Parse()
		_ = flag.Set("test.skip", "^Example.*Fence") // see wide
	}
	debug.SetGCPercent(400)                // the heap is small, and each connection in memory leaves large buffers behind
	redis.SetLogger(&logging.VoidLogger{}) // tests fail dials on purpose
	// Clients given to New keep the client library's own way of dialling dead nodes, which ends up
	// to a second after their Close.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/redis/go-redis/v9/internal/pool.(*ConnPool).tryDial"))
}

// underWay runs call in a goroutine; its error comes on the channel.
func underWay(call func() error) chan error {
	done := make(chan error, 1)
	go func() { done <- call() }()
	return done
}

func (w *world) all(fault func(f *fakeNode)) {
	for _, f := range w.nodes {
		fault(f)
	}
}

// probeless asserts that no node has a probe key.
func (w *world) probeless() {
	w.t.Helper()
	for _, f := range w.nodes {
		require.Empty(w.t, f.Server().Keys(), f.Addr)
	}
}

// logbook keeps the lines of a logger.
type logbook struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logbook) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logbook) count(part string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.text.String(), part)
}

func (b *logbook) logger() *slog.Logger { return slog.New(slog.NewTextHandler(b, nil)) }

// number returns what a node stores as the fence of key, 0 for nothing.
func (f *fakeNode) number(key string) int64 {
	n, _ := strconv.ParseInt(f.Value(fenceName(key)), 10, 64)
	return n
}

// store puts a value on a node behind the library's back; without a ttl it has no expiry.
func (f *fakeNode) store(key, value string, ttl time.Duration) {
	if err := f.Server().Set(key, value); err != nil {
		panic(err)
	}
	if ttl > 0 {
		f.Server().SetTTL(key, ttl)
	}
}

func (w *world) holdAll(l *Locker, keys []string, ttl time.Duration, opts ...AcquireOption) *Lock {
	w.t.Helper()
	k, err := l.TryAcquireAll(w.t.Context(), keys, ttl, opts...)
	require.NoError(w.t, err)
	return k
}

// sleepy is the clock of a machine that can be suspended.
type sleepy struct{ slept atomic.Int64 }

func (s *sleepy) now() clock.Instant {
	return clock.At(time.Now(), time.Duration(s.slept.Load()))
}

func (s *sleepy) sleeps(d time.Duration) { s.slept.Store(int64(d)) }

func requireNames(t *testing.T, err error, parts ...string) {
	t.Helper()
	require.Error(t, err)
	require.True(t, strings.HasPrefix(err.Error(), "redlock: "), "%v", err)
	for _, part := range parts {
		require.ErrorContains(t, err, part)
	}
}

// holdPermits takes all n permits of "exports", and returns them by number.
func (w *world) holdPermits(l *Locker, n int, opts ...AcquireOption) []*Lock {
	w.t.Helper()
	locks := make([]*Lock, n)
	for range n {
		k := w.hold(l, "exports", time.Minute, append(opts, Permits(n))...)
		require.Nil(w.t, locks[k.Permit()])
		locks[k.Permit()] = k
	}
	time.Sleep(handoverTime)
	return locks
}

// hidden is a client that does not show its settings, in a wrapper of a metrics library for instance.
type hidden struct{ redis.UniversalClient }

// openHidden makes a locker with New over clients that do not show their settings: the client library's own.
func (w *world) openHidden(opts ...Option) *Locker {
	w.t.Helper()
	return w.openOver(func(c *redis.Client) redis.UniversalClient { return hidden{c} }, opts...)
}

// openDefault makes a locker with New over clients with the client library's own settings.
func (w *world) openDefault(opts ...Option) *Locker {
	w.t.Helper()
	return w.openOver(func(c *redis.Client) redis.UniversalClient { return c }, opts...)
}

func (w *world) openOver(clientOf func(*redis.Client) redis.UniversalClient, opts ...Option) *Locker {
	w.t.Helper()
	var clients []redis.UniversalClient
	for _, f := range w.nodes {
		c := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial})
		w.t.Cleanup(func() { _ = c.Close() })
		clients = append(clients, clientOf(c))
	}
	l, err := New(clients, opts...)
	require.NoError(w.t, err)
	w.t.Cleanup(func() {
		for _, f := range w.nodes {
			f.Resume()
		}
		_ = l.Close()
	})
	time.Sleep(10 * time.Millisecond)
	return l
}

// acquiresAll is acquires for several keys, without a limit.
func (w *world) acquiresAll(ctx context.Context, l *Locker, keys ...string) *acquiring {
	a := &acquiring{done: make(chan struct{})}
	go func() {
		defer close(a.done)
		a.lock, a.err = l.AcquireAll(ctx, keys, time.Minute, Wait(0))
		a.at = time.Now()
	}()
	return a
}

// acquiring is a call of Acquire on its way.
type acquiring struct {
	done chan struct{}
	lock *Lock
	err  error
	at   time.Time // when it came back
}

func (w *world) acquires(ctx context.Context, l *Locker, key string, ttl time.Duration, opts ...AcquireOption) *acquiring {
	a := &acquiring{done: make(chan struct{})}
	go func() {
		defer close(a.done)
		a.lock, a.err = l.Acquire(ctx, key, ttl, opts...)
		a.at = time.Now()
	}()
	return a
}

// waits is acquires for a caller that waits without limit, and is in the list when it returns.
func (w *world) waits(l *Locker, key string, opts ...AcquireOption) *acquiring {
	w.t.Helper()
	a := w.acquires(w.t.Context(), l, key, 10*time.Second, append([]AcquireOption{Wait(0)}, opts...)...)
	time.Sleep(10 * time.Millisecond)
	require.False(w.t, a.over(), "did not have to wait")
	return a
}

func (a *acquiring) over() bool {
	select {
	case <-a.done:
		return true
	default:
		return false
	}
}

func (a *acquiring) granted(t *testing.T) *Lock {
	t.Helper()
	<-a.done
	require.NoError(t, a.err)
	return a.lock
}

// gateOf returns the node at which l would queue for key.
func (w *world) gateOf(l *Locker, key string) *fakeNode { return w.nodes[gateIndex(l, key)] }

// gateIndex returns the position of that node: of those that are up, the one with the largest hash of key and
// address. All versions of the library must choose the same, so the tests can work it out for themselves.
func gateIndex(l *Locker, key string) int {
	hash := func(s string) uint64 {
		h := fnv.New64a()
		_, _ = h.Write([]byte(s))
		return h.Sum64()
	}
	gate, largest := 0, uint64(0)
	for i, n := range l.Stats().Nodes {
		score := hash(wire.KeyOf(key)) ^ hash(address.Canonical(n.Node))
		score = (score ^ score>>30) * 0xbf58476d1ce4e5b9 // the finalizer of SplitMix64
		score = (score ^ score>>27) * 0x94d049bb133111eb
		score ^= score >> 31
		if n.Up && score > largest {
			gate, largest = i, score
		}
	}
	return gate
}

// listed returns how many channels wait for key at a node.
func (f *fakeNode) listed(key string) int {
	members, err := f.Server().ZMembers(listName(key))
	if err != nil {
		return 0
	}
	return len(members)
}

func (w *world) unlisted(key string) {
	w.t.Helper()
	for _, f := range w.nodes {
		require.Zero(w.t, f.listed(key), "%s still has a waiting list of %q", f.Addr, key)
	}
}

// handoverTime is a few round trips: the fake nodes answer after 0.2 ms.
const handoverTime = 2 * time.Millisecond

// patient lockers make no attempt after a back-off, which may be lucky and overtake the list.
var patient = WithBackoff(time.Hour, time.Hour)
