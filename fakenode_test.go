package redlock

import (
	"bytes"
	"flag"
	"runtime"
	"runtime/debug"
	"strconv"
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

// goroutinesInBubble counts the goroutines of the bubble: those of the process come and go as they
// like.
func goroutinesInBubble() int {
	stacks := make([]byte, 1<<22)
	return bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte(", synctest bubble"))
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
