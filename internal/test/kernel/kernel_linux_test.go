package kernel

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

const (
	soon = 30 * time.Second // how long to wait for what must happen
	ttl  = 5 * time.Minute  // no key expires during a test

	// A kernel repeats lost bytes after about 3.3 and 6.6 s. A Locker is back within a second after a partition of this
	// length, so a closed socket's command arrives after all that the Locker sends to undo it.
	partition = 3700 * time.Millisecond
)

var patient = redlock.WithNodeTimeout(time.Second) // for a busy machine

func nothing(context.Context, *redlock.Lock) error { return nil }

// ready returns a function that takes the results of Open or New, and returns the Locker once its node votes.
func ready(t *testing.T) func(*redlock.Locker, error) *redlock.Locker {
	return func(l *redlock.Locker, err error) *redlock.Locker {
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() }) // a client may still wait on a dead connection
		k, err := l.Acquire(t.Context(), fmt.Sprintf("warm-up %p", l), ttl, redlock.Wait(soon))
		require.NoError(t, err)
		k.Detach()
		return l
	}
}

// await polls on the test's goroutine, as the methods of Network require.
func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for begin := time.Now(); !holds(); time.Sleep(10 * time.Millisecond) {
		require.Less(t, time.Since(begin), soon, "waiting until %s", what)
	}
}

// cutOff calls during while no packet of the local host reaches s. It returns once the partition is over, and the kernel has
// delivered what was left in the sockets.
func cutOff(t *testing.T, n *Network, s *Server, during func()) {
	n.Drop(n.Local, s.Host)
	end := time.Now().Add(partition)
	during()
	time.Sleep(time.Until(end))
	n.Heal()
	await(t, "all bytes have arrived", func() bool { return !n.IsSending() })
}

// Each hiccup lasts until a call has failed and the next dial has lost its SYN. The stalled socket stays silent, so only a dial
// can end the outage. A busy machine can only lengthen an outage, so the shortest one shows what the Locker does.
func TestOnAKernelAHiccupIsOverBeforeALostSYNIsRepeated(t *testing.T) {
	Test(t, func(t *testing.T, n *Network) {
		s := n.NewServer()
		var outages []time.Duration
		for i := range 8 {
			l := ready(t)(redlock.Open([]string{s.Addr}))
			call := func() error { return l.TryDo(t.Context(), fmt.Sprint("order", i), ttl, nothing) }
			n.DropOpenConnections()
			n.Drop(n.Local, s.Host)
			begin := time.Now()
			require.ErrorIs(t, call(), redlock.ErrNoQuorum)
			await(t, "the Locker dials", n.IsDialing)
			n.Heal()
			await(t, "the node answers", func() bool { return !errors.Is(call(), redlock.ErrNoQuorum) })
			outages = append(outages, time.Since(begin))
			require.NoError(t, l.Close())
		}
		t.Log("outages:", outages)
		require.Less(t, slices.Min(outages), 900*time.Millisecond, "the Locker has waited for its first dial")
	})
}

// The name server does not come back, so only the stalled socket can end the outage.
func TestOnAKernelAHiccupNeedsNoNameServer(t *testing.T) {
	Test(t, func(t *testing.T, n *Network) {
		s := n.NewServer()
		names := n.NewNameServer(s.Host)
		l := ready(t)(redlock.Open([]string{"redis.test.:6379"}))
		call := func() error { return l.TryDo(t.Context(), "order", ttl, nothing) }
		names.Silence()
		n.Drop(n.Local, s.Host)
		require.ErrorIs(t, call(), redlock.ErrNoQuorum)
		n.Heal()
		await(t, "the key is granted", func() bool { return call() == nil })
	})
}

// opener starts a server, and returns it with a Locker that is ready.
type opener func(*testing.T, *Network) (*Server, *redlock.Locker)

func openTCP(t *testing.T, n *Network) (*Server, *redlock.Locker) {
	s := n.NewServer()
	return s, ready(t)(redlock.Open([]string{s.Addr}, patient))
}

func openTLS(t *testing.T, n *Network) (*Server, *redlock.Locker) {
	c := redistest.CertificateForTest(t, "redis")
	s := n.NewServer("--tls-port", "6380", "--tls-cert-file", c.Cert, "--tls-key-file", c.Key, "--tls-auth-clients", "no")
	return s, ready(t)(redlock.Open([]string{"rediss://" + s.IP + ":6380?skip_verify=true"}, patient))
}

func TestOnAKernelAFailedAcquireLeavesNoKeyAfterAPartition(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]opener{
		"TCP": openTCP,
		"TLS": openTLS,
		"wrapped client": func(t *testing.T, n *Network) (*Server, *redlock.Locker) {
			s := n.NewServer()
			wrapped := struct{ redis.UniversalClient }{redis.NewClient(&redis.Options{Addr: s.Addr})}
			return s, ready(t)(redlock.New([]redis.UniversalClient{wrapped}, patient))
		},
	} {
		t.Run(name, func(t *testing.T) {
			Test(t, func(t *testing.T, n *Network) {
				s, l := open(t, n)
				keys := []string{"first", "second", "third"}
				cutOff(t, n, s, func() {
					// A stalled socket gets the rollbacks behind the SETs, and is reset when a dial is answered. A wrapped
					// client is given up at the first call's timeout, so there the rollbacks must be repeated.
					var calls sync.WaitGroup
					for _, key := range keys {
						calls.Go(func() { assert.ErrorIs(t, l.TryDo(t.Context(), key, ttl, nothing), redlock.ErrNoQuorum) })
						time.Sleep(50 * time.Millisecond)
					}
					calls.Wait()
				})
				await(t, "the keys are free", func() bool {
					held, err := s.Client.Exists(t.Context(), keys...).Result()
					require.NoError(t, err)
					return held == 0
				})
			})
		})
	}
}

// Nothing follows the renewal to undo it, so its socket must be reset.
func TestOnAKernelALateRenewalDoesNotShortenTheNextHandlesKey(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]opener{"TCP": openTCP, "TLS": openTLS} {
		t.Run(name, func(t *testing.T) {
			Test(t, func(t *testing.T, n *Network) {
				s, first := open(t, n)
				elsewhere := redis.NewClient(&redis.Options{Addr: s.Addr, Dialer: n.NewHost().Dial})
				second := ready(t)(redlock.New([]redis.UniversalClient{elsewhere}, patient))
				k, err := first.Acquire(t.Context(), "import", ttl, redlock.Wait(soon))
				require.NoError(t, err)
				cutOff(t, n, s, func() {
					require.ErrorIs(t, k.Renew(t.Context(), ttl/5), redlock.ErrNoQuorum)
					k, err = second.Resume(t.Context(), "import", k.Detach(), ttl, redlock.KeepToken())
					require.NoError(t, err)
				})
				left := s.Client.PTTL(t.Context(), "import").Val()
				require.NoError(t, k.Err())
				require.Greater(t, left, k.Validity(), "the key expires while its lock is valid")
			})
		})
	}
}

func TestOnAKernelAReleaseArrivesAfterClose(t *testing.T) {
	Test(t, func(t *testing.T, n *Network) {
		s := releaseAndCloseInAPartition(t, n)
		await(t, "the key is free", func() bool { return errors.Is(s.Client.Get(t.Context(), "job").Err(), redis.Nil) })
	})
}

func TestOnAKernelAHoldArrivesAfterClose(t *testing.T) {
	Test(t, func(t *testing.T, n *Network) {
		s := releaseAndCloseInAPartition(t, n, redlock.MinHold(time.Hour))
		await(t, "the key outlasts its TTL", func() bool { return s.Client.PTTL(t.Context(), "job").Val() > ttl })
	})
}

func releaseAndCloseInAPartition(t *testing.T, n *Network, opts ...redlock.AcquireOption) *Server {
	s, l := openTCP(t, n)
	k, err := l.Acquire(t.Context(), "job", ttl, append(opts, redlock.Wait(soon))...)
	require.NoError(t, err)
	cutOff(t, n, s, func() {
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrNoQuorum)
		require.NoError(t, l.Close())
	})
	return s
}

// Under GuardBrief, a holder may lose its lock, but must know that before a rival gets the key. Chance decides which of the
// two reconnects first, so there are many pairs.
func TestOnAKernelARestartBehindAReadinessProbeAdmitsNoSecondHolder(t *testing.T) {
	Test(t, func(t *testing.T, n *Network) {
		const probe = 5 * time.Second // longer than the grace of the restart guard
		s := n.NewServer()
		rivals := make(map[*redlock.Lock]*redlock.Locker)
		for i := range 16 {
			holder := ready(t)(redlock.Open([]string{s.Addr}, patient))
			k, err := holder.Acquire(t.Context(), fmt.Sprint("order", i), ttl, redlock.AutoRenew(), redlock.Wait(soon))
			require.NoError(t, err)
			rivals[k] = ready(t)(redlock.Open([]string{s.Addr}, patient, redlock.WithRestartGuard(redlock.GuardBrief)))
		}
		n.Refuse(s.Host)
		s.Restart()
		time.Sleep(probe)
		n.Heal()
		await(t, "each rival is granted or refused", func() bool {
			for k, rival := range rivals {
				_, err := rival.TryAcquire(t.Context(), k.Key(), ttl)
				if err == nil {
					assert.Error(t, k.Err(), "%s has two holders", k.Key())
				}
				if err == nil || errors.Is(err, redlock.ErrHeld) {
					delete(rivals, k)
				}
			}
			return len(rivals) == 0
		})
	})
}
