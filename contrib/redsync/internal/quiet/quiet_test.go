// This test has a package of its own, because it counts all goroutines of its process.
package quiet_test

import (
	"context"
	"testing"
	"time"

	goredislib "github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/contrib/redsync"
	"github.com/redlock-go/redlock/contrib/redsync/redis/goredis/v9"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/quiet"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestTheAdapter(t *testing.T) {
	addr := quiet.Named(redistest.ForTest(t, 1)[0].Addr())
	quiet.Check(t, "the redsync adapter", func(t *testing.T, n *quiet.Network) quiet.Hold {
		client := goredislib.NewClient(&goredislib.Options{Addr: addr, Dialer: n.Dial})
		rs := redsync.New(goredis.NewPool(client))
		t.Cleanup(func() { _, _ = rs.Close(), client.Close() })
		return func(until context.Context, key string) error {
			m := rs.NewMutex(key, redsync.WithExpiry(quiet.TTL))
			err := m.Lock()
			for err == nil && clock.Sleep(until, quiet.TTL/2-time.Second) { // as often as a lock renews itself
				_, err = m.Extend()
			}
			if err == nil {
				_, err = m.Unlock()
			}
			return err
		}
	})
}
