package e2e

import (
	"errors"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/transport/address"
)

// The servers are processes of their own. On a busy machine each of them may get no processor for longer than the
// usual node timeout, and that is no finding. So lockers are patient here, unless a test is about dead nodes.
var (
	patient = redlock.WithNodeTimeout(2 * time.Second) // locks must have a longer TTL, and get no more than a quarter of it
	usual   = redlock.WithNodeTimeout(address.DefaultNodeTimeout)
)

// unannounced keeps the line about a long wait for young nodes out of the tests' output.
var unannounced = seam.OnPause(func(time.Duration, string) {}).(redlock.Option)

// soon is how long to wait for what must happen. Only a test that fails waits so long.
const soon = 30 * time.Second

// openURLs opens a patient locker, and closes it when the test ends.
func openURLs(t *testing.T, urls []string, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l, err := redlock.Open(urls, append([]redlock.Option{patient, unannounced}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

// overClients makes a patient locker over clients, and closes it when the test ends.
func overClients(t *testing.T, clients []redis.UniversalClient, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l, err := redlock.New(clients, append([]redlock.Option{patient, unannounced}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() }) // a client may still wait on a dead connection
	return l
}

// eventually waits until a condition holds.
func eventually(t *testing.T, holds func() bool, about ...any) {
	t.Helper()
	require.Eventually(t, holds, soon, 2*time.Millisecond, about...)
}

// plainClient returns a client to look at a server.
func plainClient(t *testing.T, s *redistest.Server) *redis.Client {
	t.Helper()
	c := redis.NewClient(&redis.Options{Addr: s.Addr(), MaxRetries: -1, ContextTimeoutEnabled: true})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// restartEmpty kills servers and starts them again without keys.
func restartEmpty(t *testing.T, servers ...*redistest.Server) {
	t.Helper()
	var group sync.WaitGroup
	for _, s := range servers {
		group.Go(func() {
			if err := errors.Join(s.Kill(), s.RestartEmpty()); err != nil {
				t.Error(err)
			}
		})
	}
	group.Wait()
}

// outlive waits until the servers are older than the guard window of ttl.
func outlive(t *testing.T, servers []*redistest.Server, ttl time.Duration) {
	t.Helper()
	for _, s := range servers {
		c := plainClient(t, s)
		require.Eventually(t, func() bool {
			uptime, _ := strconv.Atoi(c.InfoMap(t.Context(), "server").Item("Server", "uptime_in_seconds"))
			return time.Duration(uptime-1)*time.Second > ttl+ttl/25
		}, ttl+soon, 50*time.Millisecond)
	}
}

// sleepUntilPast sleeps until the wall clock is d past the next full second.
func sleepUntilPast(d time.Duration) {
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second + d)))
}

// needs skips a test that asks more of the servers than those before a version of Redis can do.
func needs(t *testing.T, server *redistest.Server, major, minor int, what string) {
	t.Helper()
	c := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer c.Close()
	info, err := c.Info(t.Context(), "server").Result()
	require.NoError(t, err)
	match := regexp.MustCompile(`redis_version:(\d+)\.(\d+)`).FindStringSubmatch(info)
	require.NotNil(t, match, info)
	have, _ := strconv.Atoi(match[1])
	part, _ := strconv.Atoi(match[2])
	if have < major || have == major && part < minor {
		t.Skipf("Redis %s.%s has no %s", match[1], match[2], what)
	}
}
