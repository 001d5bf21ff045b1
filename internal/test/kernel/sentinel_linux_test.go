package kernel

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
)

// The west has the primary, one Sentinel and the holder. The east has the replica, two Sentinels and the rival.
func TestOnAKernelAPartitionedSentinelSetAdmitsNoSecondHolder(t *testing.T) {
	Test(t, func(t *testing.T, n *Network) {
		const shortTTL = 6 * time.Second // the rival waits this long after the failover
		primary := n.NewServer("--dir", t.TempDir(), "--repl-diskless-sync-delay", "0")
		replica := n.NewServer("--dir", t.TempDir(), "--replicaof", primary.IP, "6379")
		shows := func(s *Server, text string) bool { return strings.Contains(s.Client.Info(t.Context()).Val(), text) }
		await(t, "the replica has synchronized", func() bool { return shows(replica, "master_link_status:up") })
		config := fmt.Sprintf("sentinel monitor locks %s 6379 9\nsentinel failover-timeout locks 5000\n", primary.IP)
		lone, leader, follower := n.NewSentinel(config), n.NewSentinel(config), n.NewSentinel(config)
		for _, s := range []*Server{lone, leader, follower} {
			await(t, "a Sentinel knows its set", func() bool { return shows(s, "slaves=1,sentinels=3") })
		}
		url := []string{fmt.Sprintf("redis+sentinel://%s?master_name=locks&addr=%s&addr=%s", lone.Addr, leader.Addr, follower.Addr)}
		holder := ready(t)(redlock.Open(url, patient))
		unguarded := ready(t)(redlock.Open(url, patient, redlock.WithRestartGuard(redlock.GuardOff)))
		held, err := holder.Acquire(t.Context(), "order", shortTTL, redlock.AutoRenew(), redlock.Wait(soon))
		require.NoError(t, err)
		shortURL := []string{fmt.Sprintf("redis+sentinel://%s?master_name=locks", lone.Addr)}
		shortHolder := ready(t)(redlock.Open(shortURL, patient))
		heldByShort, err := shortHolder.Acquire(t.Context(), "invoice", shortTTL, redlock.AutoRenew(), redlock.Wait(soon))
		require.NoError(t, err)

		for _, west := range []*Host{n.Local, primary.Host, lone.Host} {
			for _, east := range []*Host{replica.Host, leader.Host, follower.Host} {
				n.Drop(west, east)
				n.Drop(east, west)
			}
		}
		// Only the leader gets a quorum that it can reach, so no election is split.
		require.NoError(t, follower.Client.Do(t.Context(), "sentinel", "set", "locks", "down-after-milliseconds", 2000).Err())
		require.NoError(t, leader.Client.Do(t.Context(), "sentinel", "set", "locks", "down-after-milliseconds", 3000, "quorum", 2).Err())
		await(t, "the east has a primary", func() bool { return shows(follower, "address="+replica.Addr) })
		client := redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: "locks", SentinelAddrs: []string{follower.Addr}, Dialer: follower.Dial,
		})
		t.Cleanup(func() { _ = client.Close() })
		rival, err := redlock.New([]redis.UniversalClient{client}, patient)
		require.NoError(t, err)
		t.Cleanup(func() { _ = rival.Close() })

		_, err = rival.Acquire(t.Context(), "order", shortTTL, redlock.Wait(soon))
		require.NoError(t, err)
		assert.Error(t, held.Err(), "the key has a holder on each side")
		_, err = rival.Acquire(t.Context(), "invoice", shortTTL, redlock.Wait(soon))
		require.NoError(t, err)
		assert.Error(t, heldByShort.Err(), "with one address in the URL, the key has a holder on each side")

		// For a moment after its restart, a Sentinel reports that it has just heard from all its peers.
		lone.Restart()
		newcomer, err := redlock.Open(url, patient)
		require.NoError(t, err)
		t.Cleanup(func() { _ = newcomer.Close() })
		shortNewcomer, err := redlock.Open(shortURL, patient)
		require.NoError(t, err)
		t.Cleanup(func() { _ = shortNewcomer.Close() })
		for i, l := range []*redlock.Locker{newcomer, shortNewcomer, holder, shortHolder, unguarded} {
			_, err := l.TryAcquire(t.Context(), fmt.Sprint("free", i), shortTTL)
			assert.ErrorIs(t, err, redlock.ErrNoQuorum, "Locker %d in the west gets a lock", i)
		}
	})
}
