//go:build !race

package quiet_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/test/world"
)

// The race detector empties pools at random, so this test runs without it.
//
// The pulse, the timers and the questions for the server's run allocate by time, and not by lock. Virtual time keeps them
// out of the count on a slow machine, because it stands still while a goroutine waits for a real socket.
func TestALockTakesAFixedNumberOfAllocations(t *testing.T) {
	urls := redistest.URLs(redistest.ForTest(t, 1))
	synctest.Test(t, func(t *testing.T) { countAllocations(t, urls) })
}

func countAllocations(t *testing.T, urls []string) {
	const ttl = time.Hour
	var skipped atomic.Int64
	now := func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }
	l, err := redlock.Open(urls,
		redlock.WithNodeTimeout(ttl/4), // the socket's deadline is set once, and runs in real time
		world.WithClocks(func() clock.Instant { return clock.At(now(), 0) }, now),
	)
	require.NoError(t, err)
	defer func() { require.NoError(t, l.Close()) }()
	ctx := context.Background()

	// The server has run for less than the TTL, so the Locker meets it, and then its clock skips the guard window.
	_, err = l.Inspect(ctx, "orders")
	require.NoError(t, err)
	skipped.Store(int64(2 * ttl))

	release := func(k *redlock.Lock, err error) error {
		if err != nil {
			return err
		}
		return k.Release(ctx)
	}
	work := func(context.Context, *redlock.Lock) error { return nil }
	for _, c := range []struct {
		name  string
		cycle func() error
		want  float64
	}{
		{"TryAcquire", func() error { return release(l.TryAcquire(ctx, "orders", ttl)) }, 11},
		{"Acquire", func() error { return release(l.Acquire(ctx, "orders", ttl)) }, 17},
		{"Do", func() error { return l.Do(ctx, "orders", ttl, work) }, 19},
	} {
		got := testing.AllocsPerRun(500, func() {
			if err := c.cycle(); err != nil {
				t.Fatal(err)
			}
		})
		assert.LessOrEqual(t, got, c.want, c.name)
	}
}
