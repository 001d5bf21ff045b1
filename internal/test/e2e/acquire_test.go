package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// realNodes are redis-server processes and a plain client to look at each.
type realNodes struct {
	t       *testing.T
	servers []*redistest.Server
	clients []*redis.Client
}

func startReal(t *testing.T, n int, args ...string) *realNodes {
	t.Helper()
	r := &realNodes{t: t, servers: redistest.ForTest(t, n, args...)}
	for _, s := range r.servers {
		c := redis.NewClient(&redis.Options{Addr: s.Addr(), MaxRetries: -1, ContextTimeoutEnabled: true})
		t.Cleanup(func() { _ = c.Close() })
		r.clients = append(r.clients, c)
	}
	return r
}

func (r *realNodes) open(opts ...redlock.Option) *redlock.Locker {
	r.t.Helper()
	return openURLs(r.t, redistest.URLs(r.servers), opts...)
}

// keys returns what the nodes store, all together.
func (r *realNodes) keys() (keys []string) {
	for _, c := range r.clients {
		found, err := c.Keys(r.t.Context(), "*").Result()
		require.NoError(r.t, err)
		keys = append(keys, found...)
	}
	return keys
}

// storing returns how many nodes have the token of a lock.
func (r *realNodes) storing(k *redlock.Lock) (nodes int) {
	for _, c := range r.clients {
		if c.Get(r.t.Context(), k.Key()).Val() == k.Token() {
			nodes++
		}
	}
	return nodes
}

func (r *realNodes) eventuallyEmpty() {
	r.t.Helper()
	eventually(r.t, func() bool { return len(r.keys()) == 0 })
}

func (r *realNodes) pause(t *testing.T, servers ...*redistest.Server) (resume func()) {
	t.Helper()
	for _, s := range servers {
		s.PauseForTest(t)
	}
	return func() {
		for _, s := range servers {
			require.NoError(t, s.Resume())
		}
	}
}

func TestRealServersStoreTheTokenWithTheTTLAndExcludeOtherClients(t *testing.T) {
	t.Parallel()
	r := startReal(t, 5)
	l := r.open()
	ctx := t.Context()
	k, err := l.TryAcquire(ctx, "lock:jobprocessor", time.Minute)
	require.NoError(t, err)
	eventually(t, func() bool { return k.Nodes() == 5 })
	for _, c := range r.clients {
		require.Equal(t, k.Token(), c.Get(ctx, "lock:jobprocessor").Val())
		pttl := c.PTTL(ctx, "lock:jobprocessor").Val()
		require.LessOrEqual(t, pttl, time.Minute)
		require.Greater(t, pttl, 40*time.Second)
		require.False(t, c.SetNX(ctx, "lock:jobprocessor", "theirs", time.Minute).Val())
	}
	_, err = l.TryAcquire(ctx, "lock:jobprocessor", time.Minute)
	require.ErrorIs(t, err, redlock.ErrHeld)

	require.NoError(t, k.Renew(ctx, 3*time.Minute))
	require.NoError(t, k.Renew(ctx, 2*time.Minute))
	eventually(t, func() bool { // every node has had the second by now
		for _, c := range r.clients {
			if pttl := c.PTTL(ctx, "lock:jobprocessor").Val(); pttl > 2*time.Minute || pttl < time.Minute {
				return false
			}
		}
		return true
	})
	require.NoError(t, k.Release(ctx))
	r.eventuallyEmpty()

	for _, c := range r.clients {
		require.NoError(t, c.Set(ctx, "theirs", "v", 0).Err())
	}
	_, err = l.TryAcquire(ctx, "theirs", time.Minute)
	require.ErrorIs(t, err, redlock.ErrHeld)
}

func TestRealServersGrantToOneHolderAtATime(t *testing.T) {
	t.Parallel()
	r := startReal(t, 3)
	lockers := []*redlock.Locker{r.open(), r.open(), r.open()}
	var holders, grants atomic.Int32
	var wg sync.WaitGroup
	for i := range 12 {
		wg.Go(func() {
			for range 10 {
				err := lockers[i%3].Do(t.Context(), "orders", 10*time.Second, func(context.Context, *redlock.Lock) error {
					if holders.Add(1) != 1 {
						return fmt.Errorf("two holders")
					}
					grants.Add(1)
					time.Sleep(2 * time.Millisecond) // or a second holder would have no time to show
					holders.Add(-1)
					return nil
				}, redlock.Wait(0))
				require.NoError(t, err)
			}
		})
	}
	wg.Wait()
	require.EqualValues(t, 120, grants.Load())
	r.eventuallyEmpty()
}

func TestRealServersManyCallersLeaveNoKey(t *testing.T) {
	r := startReal(t, 5)
	l := r.open()
	var wg sync.WaitGroup
	for c := range 64 {
		wg.Go(func() {
			for i := range 30 {
				k, err := l.TryAcquire(t.Context(), fmt.Sprintf("k%d-%d", c, i), 10*time.Second)
				require.NoError(t, err)
				if i%3 == 0 {
					require.NoError(t, k.Renew(t.Context(), 10*time.Second))
				}
				require.NoError(t, k.Release(t.Context()))
			}
		})
	}
	wg.Wait()
	r.eventuallyEmpty()
}

func TestRealServersTwoOfFiveStoppedCostNothingAndWakeUpWithoutKeys(t *testing.T) {
	r := startReal(t, 5)
	for name, open := range map[string]func() *redlock.Locker{
		"Open":                      func() *redlock.Locker { return r.open() },
		"New with default settings": r.openDefault,
	} {
		t.Run(name, func(t *testing.T) {
			l := open()
			require.NoError(t, l.Do(t.Context(), "warm", 10*time.Second, func(context.Context, *redlock.Lock) error { return nil }))
			resume := r.pause(t, r.servers[1], r.servers[3])
			defer resume()
			var wg sync.WaitGroup
			for c := range 32 {
				wg.Go(func() {
					for i := range 30 {
						k, err := l.TryAcquire(t.Context(), fmt.Sprintf("k%d-%d", c, i), 60*time.Second)
						require.NoError(t, err)
						require.NoError(t, k.Renew(t.Context(), 60*time.Second))
						require.NoError(t, k.Release(t.Context()))
					}
				})
			}
			begin := time.Now()
			wg.Wait()
			t.Logf("960 cycles in %v", time.Since(begin))
			resume()
			r.eventuallyEmpty() // with default settings the client sits out its own 5 s
		})
	}
}

func (r *realNodes) openDefault() *redlock.Locker {
	r.t.Helper()
	var clients []redis.UniversalClient
	for _, s := range r.servers {
		c := redis.NewClient(&redis.Options{Addr: s.Addr()})
		r.t.Cleanup(func() { _ = c.Close() })
		clients = append(clients, c)
	}
	return overClients(r.t, clients)
}

func TestRealServersAllStoppedLossIsToldAndNothingHangs(t *testing.T) {
	t.Parallel()
	r := startReal(t, 5)
	l := r.open(usual)
	for _, opts := range [][]redlock.AcquireOption{nil, {redlock.AutoRenew()}} {
		opts = append(opts, redlock.Wait(soon)) // nodes that are just old enough not to be a fresh deployment
		k, err := l.Acquire(t.Context(), "orders", 2*time.Second, opts...)
		require.NoError(t, err)
		resume := r.pause(t, r.servers...)
		for time.Now().Before(k.Until()) { // a renewal may have been under way
			time.Sleep(time.Until(k.Until()))
		}
		watch := startWatch()
		<-k.Done()
		late := watch.took()
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		require.Less(t, late, 250*time.Millisecond)

		watch = startWatch()
		_, err = l.TryAcquire(t.Context(), "other", 2*time.Second)
		acquire := watch.took()
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		watch = startWatch()
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		release := watch.took()
		t.Logf("done %v after until, TryAcquire back after %v, Release after %v", late, acquire, release)
		require.Less(t, acquire, time.Second)
		require.Less(t, release, time.Second)
		resume()
		r.eventuallyEmpty()
		eventually(t, func() bool { // the breakers close
			k, err := l.TryAcquire(t.Context(), "orders", 2*time.Second)
			return err == nil && k.Release(t.Context()) == nil
		})
	}
}

func TestRealServersCancelledAcquiresLeaveNoKey(t *testing.T) {
	r := startReal(t, 5)
	l := r.open()
	var wg sync.WaitGroup
	var cancelled atomic.Int32
	for c := range 16 {
		wg.Go(func() {
			for i := range 60 {
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(time.Duration(mathrand.IntN(800))*time.Microsecond, cancel)
				k, err := l.TryAcquire(ctx, fmt.Sprintf("k%d-%d", c, i), 60*time.Second)
				if err != nil {
					require.ErrorIs(t, err, context.Canceled)
					cancelled.Add(1)
					continue
				}
				cancel()
				require.NoError(t, k.Release(ctx), "a cancelled context does not keep Release from deleting")
			}
		})
	}
	wg.Wait()
	require.NotZero(t, cancelled.Load())
	t.Logf("%d of 960 cancelled in mid-acquire", cancelled.Load())
	r.eventuallyEmpty()
}

func TestRealServersRestartedOneByOneKeepARenewedLock(t *testing.T) {
	t.Parallel()
	r := startReal(t, 3)
	l := r.open()
	k, err := l.TryAcquire(t.Context(), "orders", 30*time.Second)
	require.NoError(t, err)
	for _, s := range r.servers {
		require.NoError(t, s.Kill())
		require.NoError(t, s.Restart())
		eventually(t, func() bool { // once the breaker has closed, a renewal gives the token back
			return k.Renew(t.Context(), 30*time.Second) == nil && k.Nodes() == 3
		})
	}
	require.NoError(t, k.Err())
	eventually(t, func() bool { // Nodes counts a node until it is heard of its restart
		return k.Renew(t.Context(), 30*time.Second) == nil && len(r.keys()) == 3
	})
	require.NoError(t, k.Release(t.Context()))
}

func TestRealServersScriptFlushGoesUnnoticed(t *testing.T) {
	t.Parallel()
	r := startReal(t, 3)
	l := r.open()
	for range 5 {
		k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.NoError(t, err)
		for _, c := range r.clients {
			require.NoError(t, c.ScriptFlush(t.Context()).Err())
		}
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		for _, c := range r.clients {
			require.NoError(t, c.ScriptFlush(t.Context()).Err())
		}
		require.NoError(t, k.Release(t.Context()))
	}
}

func TestRealServersAKeyOfAnotherTypeIsRefusedAndNamed(t *testing.T) {
	t.Parallel()
	r := startReal(t, 3)
	l := r.open()
	k := r.hold(l, "orders", time.Minute, false)
	for _, c := range r.clients {
		require.NoError(t, c.Del(t.Context(), "orders").Err())
		require.NoError(t, c.LPush(t.Context(), "orders", "x").Err())
	}
	_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
	require.ErrorIs(t, err, redlock.ErrHeld)
	err = k.Renew(t.Context(), 10*time.Second)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, "something else than a lock")
	_ = k.Release(t.Context())
}

func TestRealServersPasswordUserAndDatabaseComeFromTheURL(t *testing.T) {
	t.Parallel()
	r := startReal(t, 3, "--requirepass", "s3cret/word", "--user", "locker", "on", ">other#pass", "~lock:*", "+@all")
	var good, bad, forbidden []string
	for _, s := range r.servers {
		good = append(good, "redis://:s3cret%2Fword@"+s.Addr()+"/2")
		bad = append(bad, "redis://:wr0ngword@"+s.Addr())
		forbidden = append(forbidden, "redis://locker:other%23pass@"+s.Addr())
	}
	l := openURLs(t, good)
	k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
	require.NoError(t, err)
	everywhere(t, k, 3)
	c := redis.NewClient(&redis.Options{Addr: r.servers[0].Addr(), Password: "s3cret/word", DB: 2})
	defer c.Close()
	require.Equal(t, k.Token(), c.Get(t.Context(), "orders").Val())

	for want, urls := range map[string][]string{"check user and password": bad, "the node's user needs": forbidden} {
		l := openURLs(t, urls)
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, want)
		for _, secret := range []string{"wr0ngword", "s3cret", "other#pass"} {
			require.NotContains(t, err.Error(), secret)
		}
	}
}

func TestRealServersOverTLS(t *testing.T) {
	t.Parallel()
	_, addr := redistest.TLSForTest(t, redistest.CertificateForTest(t, "127.0.0.1"), "--tls-auth-clients", "no")

	l := openURLs(t, []string{"rediss://" + addr + "?skip_verify=true"})
	require.NoError(t, l.Do(t.Context(), "orders", 10*time.Second, func(context.Context, *redlock.Lock) error { return nil }))

	strict := openURLs(t, []string{"rediss://" + addr})
	_, err := strict.TryAcquire(t.Context(), "orders", 10*time.Second)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.True(t, strings.Contains(err.Error(), "certificate"), err)
}

func TestRealServersOverTLSWithClientCertificates(t *testing.T) {
	t.Parallel()
	files := redistest.CertificateForTest(t, "127.0.0.1")
	_, addr := redistest.TLSForTest(t, files)
	roots := x509.NewCertPool()
	text, err := os.ReadFile(files.Cert)
	require.NoError(t, err)
	require.True(t, roots.AppendCertsFromPEM(text))
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	require.NoError(t, err)
	for name, c := range map[string]struct {
		settings *tls.Config
		cause    string
	}{
		"with":    {&tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}, ""},
		"without": {&tls.Config{RootCAs: roots}, "certificate required"},
	} {
		t.Run(name, func(t *testing.T) {
			l := openURLs(t, []string{"valkeys://" + addr}, redlock.WithTLS(c.settings))
			k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
			if c.cause == "" {
				require.NoError(t, err)
				require.NoError(t, k.Release(t.Context()))
				return
			}
			require.ErrorContains(t, err, c.cause)
		})
	}
}

func TestRealServersOverAUnixSocket(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("servers for Windows have no Unix sockets")
	}
	socket := filepath.Join(t.TempDir(), "redis.sock")
	r := startReal(t, 1, "--unixsocket", socket)
	l := openURLs(t, []string{"unix://" + socket + "?db=2"})
	k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
	require.NoError(t, err)
	require.Empty(t, r.keys(), "in database 0")
	require.NoError(t, k.Release(t.Context()))
}
