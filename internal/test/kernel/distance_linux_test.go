package kernel

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// distant is to patient as a round trip of 100 ms is to the default node timeout.
const distant = time.Second / 3

// The handshakes of TCP and TLS, the login and the first answer take longer than a node timeout.
func TestOnAKernelAFirstCallReachesADistantNode(t *testing.T) {
	Test(t, func(t *testing.T, n *Network) {
		c := redistest.CertificateForTest(t, "redis")
		s := n.NewServer("--tls-port", "6380", "--tls-cert-file", c.Cert, "--tls-key-file", c.Key, "--tls-auth-clients", "no",
			"--user", "app", "on", ">secret", "~*", "&*", "+@all")
		require.NoError(t, s.Client.Set(t.Context(), "job", "token", ttl).Err())
		cable := n.NewCable(distant)
		open := func() *redlock.Locker {
			l, err := redlock.Open([]string{"rediss://app:secret@" + s.IP + ":6380?skip_verify=true"}, patient)
			require.NoError(t, err)
			t.Cleanup(func() { _ = l.Close() })
			return l
		}

		state, err := open().Inspect(t.Context(), "job")
		require.NoError(t, err)
		require.Equal(t, "token", state.Token)

		freed, err := open().ForceRelease(t.Context(), "job", func(string) bool { return true })
		require.NoError(t, err)
		require.Equal(t, 1, freed)

		cable.SetRoundTrip(2 * distant) // the first answer takes more than three node timeouts
		report, err := open().Check(t.Context())
		require.NoError(t, err)
		require.Positive(t, report.Nodes[0].RoundTrip, "no answer: %v", report.Nodes[0].Err)
	})
}

// A new connection doubles its window in each round trip, so writing the restores takes longer than a node timeout, while the
// server answers all the time. The other two servers keep the locks meanwhile.
func TestOnAKernelALargeRestoreKeepsItsConnection(t *testing.T) {
	Test(t, func(t *testing.T, n *Network) {
		const locks, keyBytes = 2000, 500
		servers := []*Server{n.NewServer(), n.NewServer(), n.NewServer()}
		cable := n.NewCable(0)
		l := ready(t)(redlock.Open([]string{servers[0].Addr, servers[1].Addr, servers[2].Addr}, patient))
		for i := range locks {
			_, err := l.Acquire(t.Context(), fmt.Sprintf("%0*d", keyBytes, i), ttl, redlock.Wait(soon))
			require.NoError(t, err)
		}

		cable.SetRoundTrip(400 * time.Millisecond)
		s := servers[0]
		s.Restart()
		writers := make(map[string]bool) // a connection lasts for several round trips, so none is missed
		await(t, "the keys are restored", func() bool {
			keys := s.Client.DBSize(t.Context()).Val()
			for line := range strings.Lines(s.Client.ClientList(t.Context()).Val()) {
				if strings.Contains(line, " cmd=set ") {
					writers[strings.Fields(line)[0]] = true
				}
			}
			return keys >= locks
		})
		require.Len(t, writers, 1, "the connections that have restored keys")
	})
}

func TestOnAKernelOneLostPacketToAClusterDoesNotMakeAFreeKeyHeld(t *testing.T) {
	Test(t, func(t *testing.T, n *Network) {
		_, l := overtakeALostAcquire(t, n)
		await(t, "the lost packet has arrived", func() bool { return !n.IsSending() })
		await(t, "the key is free", func() bool { return l.TryDo(t.Context(), "order", ttl, nothing) == nil })
	})
}

func TestOnAKernelOneLostPacketToAClusterLeavesNoKeyAfterClose(t *testing.T) {
	Test(t, func(t *testing.T, n *Network) {
		s, l := overtakeALostAcquire(t, n)
		require.NoError(t, l.Close())
		await(t, "the lost packet has arrived", func() bool { return !n.IsSending() })
		await(t, "the key is free", func() bool { return errors.Is(s.Client.Get(t.Context(), "order").Err(), redis.Nil) })
	})
}

// overtakeALostAcquire takes and releases the key "order" through a Cluster's URL, while the network loses the first copy of
// the acquire, and all its repeats.
func overtakeALostAcquire(t *testing.T, n *Network) (*Server, *redlock.Locker) {
	s := n.NewServer("--cluster-enabled", "yes", "--dir", t.TempDir())
	require.NoError(t, s.Client.ConfigSet(t.Context(), "cluster-announce-ip", s.IP).Err())
	require.NoError(t, s.Client.ClusterAddSlotsRange(t.Context(), 0, 16383).Err())
	await(t, "the Cluster is up", func() bool { return strings.Contains(s.Client.ClusterInfo(t.Context()).Val(), "state:ok") })
	cable := n.NewCable(time.Millisecond)

	// A release is sent again after two node timeouts in any case. With this timeout, no test waits for so long.
	l := ready(t)(redlock.Open([]string{"redis+cluster://" + s.Addr}, redlock.WithNodeTimeout(soon*2/3)))
	require.True(t, cable.LoseOne("order", func() { require.NoError(t, l.TryDo(t.Context(), "order", ttl, nothing)) }), "no packet was lost")
	return s, l
}
