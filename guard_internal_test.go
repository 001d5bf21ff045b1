package redlock

import (
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func TestAClosedLockerIsForgottenByItsClients(t *testing.T) {
	f := newFakeNode(t, 0)
	client := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial})
	t.Cleanup(func() { f.End() })
	defer func() { _ = client.Close() }()
	var gone weak.Pointer[node]
	for range 2 {
		func() {
			l, err := New([]redis.UniversalClient{client})
			require.NoError(t, err)
			require.Eventually(t, l.nodes[0].Introduced, time.Minute, time.Millisecond)
			gone = weak.Make(l.nodes[0])
			require.NoError(t, l.Close())
		}()
		require.Eventually(t, func() bool { runtime.GC(); return gone.Value() == nil }, 5*time.Second, 10*time.Millisecond,
			"the client keeps the node of a closed locker, with all that it points to")
	}
}
