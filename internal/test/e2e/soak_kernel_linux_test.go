package e2e

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/kernel"
)

// Three machines share three servers, and the last one hides its sockets in wrapped clients. The seed chooses the partitions,
// but not what the workers do.
func TestOnAKernelPartitionsAdmitNoSecondHolder(t *testing.T) {
	kernel.Test(t, func(t *testing.T, n *kernel.Network) {
		seed, err := strconv.ParseUint(cmp.Or(os.Getenv("REDLOCK_SEED"), fmt.Sprint(rand.Uint64())), 10, 64)
		require.NoError(t, err, "REDLOCK_SEED")
		t.Logf("REDLOCK_SEED=%d repeats these partitions", seed)
		servers := []*kernel.Server{n.NewServer(), n.NewServer(), n.NewServer()}
		machines := []*kernel.Host{n.Local, n.NewHost(), n.NewHost()}
		lockers := []*redlock.Locker{
			lockerOn(t, machines[0], servers, false), lockerOn(t, machines[1], servers, false), lockerOn(t, machines[2], servers, true),
		}

		const workers = 9
		h := newHistory()
		ctx, cancel := context.WithTimeout(t.Context(), soakFor(t, time.Minute))
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		for i := range workers {
			w := &soakWorker{t: t, h: h, index: i, locker: lockers[i%len(lockers)]}
			running.Go(func() { w.run(ctx, (*soakWorker).takePlainLock) })
		}
		for dice := rand.New(rand.NewPCG(seed, 0)); ctx.Err() == nil; {
			for _, machine := range machines {
				for _, s := range servers {
					switch dice.IntN(5) {
					case 0:
						n.Drop(machine, s.Host)
					case 1:
						n.Drop(s.Host, machine)
					}
				}
			}
			sleep(ctx, time.Duration(100+dice.IntN(4000))*time.Millisecond)
			n.Heal()
			sleep(ctx, time.Duration(500+dice.IntN(2500))*time.Millisecond)
		}
		running.Wait()

		t.Logf("%d grants: %s; not acquired: %s", len(h.grants), h.counted("ended: "), h.counted("not acquired: "))
		require.NoError(t, h.check(workers))
		require.Greater(t, len(h.grants), workers, "too little progress to have seen anything")
		for i, l := range lockers {
			_, err := l.Acquire(t.Context(), soakKeys[i], soakMost*time.Millisecond, redlock.Wait(soon))
			require.NoError(t, err, "machine %d after the partitions", i)
		}
	})
}

// lockerOn returns a Locker for the soak whose connections come from a machine.
func lockerOn(t *testing.T, machine *kernel.Host, servers []*kernel.Server, wrapped bool) *redlock.Locker {
	var clients []redis.UniversalClient
	for _, s := range servers {
		var client redis.UniversalClient = redis.NewClient(&redis.Options{Addr: s.Addr, Dialer: machine.Dial})
		t.Cleanup(func() { _ = client.Close() })
		if wrapped {
			client = struct{ redis.UniversalClient }{client}
		}
		clients = append(clients, client)
	}
	l, err := redlock.New(clients, soakOptions...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() }) // a client may still wait on a dead connection
	return l
}
