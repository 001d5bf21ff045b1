//go:build !race

package quiet_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/transport/address"
)

// The race detector empties pools at random, so this test runs without it.
//
// The pulse, the timers and the questions for the server's run allocate by time, and not by lock. Virtual time keeps them
// out of the count on a slow machine, because it stands still while a goroutine waits for a real socket.
func TestALockTakesAFixedNumberOfAllocations(t *testing.T) {
	urls := redistest.URLs(redistest.ForTest(t, 1))
	synctest.Test(t, func(t *testing.T) { countAllocations(t, urls) })
}

// watchDials returns a function that clears the write deadline of the latest socket. That of a holder passes after 500 ms of real
// time, but is renewed by virtual time. So the connection would break on a slow machine, and the next dial would count.
func watchDials(t *testing.T) (clearDeadline func()) {
	var socket atomic.Value
	connect := address.Connect
	t.Cleanup(func() { address.Connect = connect })
	address.Connect = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := connect(ctx, network, addr)
		if err == nil {
			assert.Nil(t, socket.Swap(conn), "a second connection")
		}
		return conn, err
	}
	return func() { _ = socket.Load().(net.Conn).SetWriteDeadline(time.Time{}) }
}

func countAllocations(t *testing.T, urls []string) {
	const ttl = 8 * time.Minute // less than the server seems to have run
	clearDeadline := watchDials(t)
	l, err := redlock.Open(urls, redlock.WithNodeTimeout(ttl/4), world.WithClocks(world.Now, time.Now))
	require.NoError(t, err)
	defer func() { require.NoError(t, l.Close()) }()
	ctx := context.Background()

	_, err = l.Inspect(ctx, "orders") // the first contact must not count
	require.NoError(t, err)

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
			clearDeadline()
			if err := c.cycle(); err != nil {
				t.Fatal(err)
			}
		})
		assert.LessOrEqual(t, got, c.want, c.name)
	}
}
