// Package world runs tests of the library on nodes in memory and in virtual time. It uses only the public API and
// package seam.
//
// It imports the root, so the tests of a package that the root imports can use it only from an external test
// package, such as lease_test. Their TestMain must call Main.
package world

import (
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/seeded"
)

// Main runs the tests of a package and exits. It fails if they leave goroutines behind.
func Main(m *testing.M) {
	if !long.Enabled() {
		runtime.GOMAXPROCS(1) // a second thread in one bubble only costs time; -cpu still decides
	}
	clock.Step = 0                         // the tests' figures are those of virtual time, and of all systems
	debug.SetGCPercent(400)                // the heap is small, and each connection in memory leaves large buffers behind
	redis.SetLogger(&logging.VoidLogger{}) // tests fail dials on purpose
	// Clients given to New keep the client library's own way of dialling dead nodes, which ends up
	// to a second after their Close.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/redis/go-redis/v9/internal/pool.(*ConnPool).tryDial"))
}

// SkipOn32Bits skips a test of large numbers where an int has 32 bits: the nodes in memory cut them to that.
func SkipOn32Bits(t *testing.T) {
	if strconv.IntSize < 64 {
		t.Skip("the nodes in memory know no numbers above 32 bits here")
	}
}

// World is a set of nodes in one bubble of virtual time. Its methods report their failures to T.
type World struct {
	T     *testing.T
	Nodes []*Node
	Dice  *seeded.Dice // for all that the test leaves to chance

	emptiesTimers sync.Once // see MayExhaustPool
}

// Run runs test in virtual time with n nodes, and closes what it opened. A failure prints its seed.
func Run(t *testing.T, n int, test func(t *testing.T, w *World)) {
	t.Helper()
	seeded.Test(t, func(t *testing.T, dice *seeded.Dice) {
		w := &World{T: t, Dice: dice}
		for i := range n {
			w.Nodes = append(w.Nodes, NewNode(t, i))
		}
		t.Cleanup(func() {
			for _, f := range w.Nodes {
				f.Resume()
				f.End()
			}
		})
		test(t, w)
	})
}

// Each calls do for each node, in order.
func (w *World) Each(do func(f *Node)) {
	for _, f := range w.Nodes {
		do(f)
	}
}

// Within returns a random duration in [0, d).
func (w *World) Within(d time.Duration) time.Duration {
	return time.Duration(rand.New(w.Dice).Int64N(int64(d)))
}

// Count returns how many nodes have token under key.
func (w *World) Count(key, token string) (n int) {
	for _, f := range w.Nodes {
		if f.Value(key) == token {
			n++
		}
	}
	return n
}

// RequireNoKey asserts that no node has the key.
func (w *World) RequireNoKey(key string) {
	w.T.Helper()
	for _, f := range w.Nodes {
		require.Empty(w.T, f.Value(key), "%s still has %q", f.Addr, key)
	}
}

// Hold is a TryAcquire that must succeed.
func (w *World) Hold(l *redlock.Locker, key string, ttl time.Duration, opts ...redlock.AcquireOption) *redlock.Lock {
	w.T.Helper()
	k, err := l.TryAcquire(w.T.Context(), key, ttl, opts...)
	require.NoError(w.T, err)
	return k
}

// HoldAll is a TryAcquireAll that must succeed.
func (w *World) HoldAll(
	l *redlock.Locker, keys []string, ttl time.Duration, opts ...redlock.AcquireOption,
) *redlock.Lock {
	w.T.Helper()
	k, err := l.TryAcquireAll(w.T.Context(), keys, ttl, opts...)
	require.NoError(w.T, err)
	return k
}

// Go runs call in a goroutine; its error comes on the channel.
func Go(call func() error) chan error {
	done := make(chan error, 1)
	go func() { done <- call() }()
	return done
}
