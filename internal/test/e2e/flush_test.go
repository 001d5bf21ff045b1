package e2e

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

func isInspection(command []string) bool {
	return isScript(command) && len(command) > 3 &&
		slices.Contains(command, wire.FenceName(command[3])) && slices.Contains(command, wire.ReadersName(command[3]))
}

func flushAll(t *testing.T, servers ...*redistest.Server) {
	t.Helper()
	for _, s := range servers {
		require.NoError(t, plainClient(t, s).FlushAll(t.Context()).Err())
	}
}

func flushAnotherDatabase(t *testing.T, s *redistest.Server) {
	t.Helper()
	require.NoError(t, plainClient(t, s).Eval(t.Context(), "redis.call('select', 1) return redis.call('flushdb')", nil).Err())
}

// requireLost waits for locks to end, which no renewal looks after during a test.
func requireLost(t *testing.T, locks ...*redlock.Lock) {
	t.Helper()
	for _, k := range locks {
		eventually(t, func() bool { return k.Err() != nil }, k.Key())
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	}
}

func takeMany(t *testing.T, l *redlock.Locker, stem string, n int) (locks []*redlock.Lock) {
	t.Helper()
	for range n {
		locks = append(locks, take(t, l, unused(stem)))
	}
	return locks
}

// awaitLook calls flush, and waits until a look has followed. That shows in a lock whose key it has deleted before.
func awaitLook(t *testing.T, l *redlock.Locker, servers []*redistest.Server, flush func()) {
	t.Helper()
	canary := take(t, l, unused("canary"))
	for _, s := range servers {
		require.NoError(t, plainClient(t, s).Del(t.Context(), canary.Key()).Err())
	}
	flush()
	requireLost(t, canary)
}

func TestAFlushEndsEveryKindOfHeldLockAndStoresNothing(t *testing.T) {
	t.Parallel()
	verify := func(t *testing.T, l *redlock.Locker, tag string, servers ...*redistest.Server) {
		several, err := l.TryAcquireAll(t.Context(), []string{unused(tag), unused(tag)}, ampleTTL)
		require.NoError(t, err)
		permits := unused(tag)
		locks := append(takeMany(t, l, tag, 100), several, take(t, l, unused(tag), redlock.Shared(), redlock.AutoRenew()),
			take(t, l, permits, redlock.Permits(2)), take(t, l, permits, redlock.Permits(2)))
		flushAll(t, servers...)
		requireLost(t, locks...)
		require.ErrorContains(t, locks[0].Err(), "FLUSH")
		for _, s := range servers {
			require.Empty(t, plainClient(t, s).Keys(t.Context(), tag+"*").Val())
		}
		_, err = l.TryAcquire(t.Context(), locks[0].Key(), ampleTTL) // a node that was flushed last may still have no vote
		require.NoError(t, err)
	}
	t.Run("a client", func(t *testing.T) {
		s := redistest.ForTest(t, 1)[0]
		verify(t, overClients(t, []redis.UniversalClient{plainClient(t, s)}), "job", s)
	})
	t.Run("three servers", func(t *testing.T) {
		servers := redistest.ForTest(t, 3)
		verify(t, openURLs(t, redistest.URLs(servers)), "job", servers...)
	})
	t.Run("a Sentinel URL", func(t *testing.T) {
		long.Test(t)
		set := redistest.SentinelSetForTest(t)
		verify(t, openURLs(t, []string{set.URL()}), "job", set.Primary())
	})
	t.Run("one shard of a Cluster while another hangs", func(t *testing.T) {
		long.Test(t)
		cluster := redistest.ClusterForTest(t)
		l, tag := openURLs(t, []string{cluster.URL()}), tagOn(cluster, 0)
		others := append(takeMany(t, l, tagOn(cluster, 1), 500), takeMany(t, l, tagOn(cluster, 2), 500)...)
		cluster.Primary(2).PauseForTest(t)
		verify(t, l, tag, cluster.Primary(0))
		require.NoError(t, cluster.Primary(2).Resume())
		for _, k := range others {
			require.NoError(t, k.Release(t.Context()))
		}
	})
}

func TestARunningRivalGetsAFlushedKeyOnlyAfterAPause(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 1)
	var withheld atomic.Int32
	trace := &redlock.Trace{VoteWithheld: func(string, string, error) { withheld.Add(1) }}
	held, rival := take(t, openURLs(t, redistest.URLs(servers)), "job"), openURLs(t, redistest.URLs(servers), redlock.WithTrace(trace))
	take(t, rival, "other")
	begin := time.Now()
	flushAll(t, servers...)
	take(t, rival, "job")
	require.GreaterOrEqual(t, time.Since(begin), 100*time.Millisecond)
	requireLost(t, held)
	require.Zero(t, withheld.Load(), "a flush must raise no alert")
	require.Zero(t, rival.Stats().Nodes[0].Restarts)
}

func TestAFlushOfAMinorityNeitherEndsNorHealsALock(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	l := openURLs(t, redistest.URLs(servers))
	locks := []*redlock.Lock{take(t, l, "job"), take(t, l, "report", redlock.Shared())}
	awaitLook(t, l, servers, func() { flushAll(t, servers[0]) })
	for _, k := range locks {
		require.NoError(t, k.Err())
	}
	require.Zero(t, plainClient(t, servers[0]).DBSize(t.Context()).Val())
	flushAll(t, servers[1])
	requireLost(t, locks...)
}

func TestAFlushOfAnotherDatabaseCostsOnlyASampleOfManyLocks(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const sample, flushes = 64, 5
	s := redistest.ForTest(t, 1)[0]
	var looks atomic.Int32
	addr := redistest.RelayForTest(t, func(command []string) redistest.Verdict {
		if isInspection(command) {
			looks.Add(1)
		}
		return redistest.Verdict{}
	}).Before(s)
	l := openURLs(t, []string{addr}, redlock.WithNodeTimeout(time.Second))
	locks := takeMany(t, l, "job", 1000)
	time.Sleep(time.Second) // a lock that is younger than the node timeout proves nothing
	for i := range int32(flushes) {
		flushAnotherDatabase(t, s)
		eventually(t, func() bool { return looks.Load() >= (i+1)*sample })
	}
	take(t, l, "other")
	require.Less(t, int(looks.Load()), len(locks))
	require.False(t, slices.ContainsFunc(locks, func(k *redlock.Lock) bool { return k.Err() != nil }))
	flushAll(t, s)
	requireLost(t, locks...)
}

func TestAFlushWhoseNoticeIsLostEndsALockAfterReconnecting(t *testing.T) {
	t.Parallel()
	s := redistest.ForTest(t, 1)[0]
	proxy := redistest.ProxyForTest(t, s.Addr())
	k := take(t, openURLs(t, []string{proxy.URL()}), "job")
	proxy.DropReplies()
	flushAll(t, s)
	proxy.Reset()
	proxy.Heal()
	requireLost(t, k)
}

func TestALookThatFailsIsRepeated(t *testing.T) {
	t.Parallel()
	s := redistest.ForTest(t, 1)[0]
	var looks atomic.Int32
	addr := redistest.RelayForTest(t, func(command []string) (v redistest.Verdict) {
		if isInspection(command) && looks.Add(1) == 1 {
			v.Error = "BUSY Redis is busy running a script"
		}
		return v
	}).Before(s)
	k := take(t, openURLs(t, []string{addr}), "job")
	flushAll(t, s)
	requireLost(t, k)
}

func TestClusterGrantsNoLockWhoseKeyWasFlushedWhileAHookHeldItsName(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	key, primary := cluster.KeyOn(0, "job"), plainClient(t, cluster.Primary(0))
	var isSlow atomic.Bool
	goOn := make(chan struct{})
	client := hookedClient(t, cluster.Options(), renaming(func(_ context.Context, name string) string {
		if name == key && isSlow.CompareAndSwap(true, false) {
			<-goOn
		}
		return name
	}))
	l := overClients(t, []redis.UniversalClient{client}, veryPatient)
	canary := take(t, l, cluster.KeyOn(0, "canary"))
	isSlow.Store(true)
	result := make(chan error)
	go func() {
		_, err := l.TryAcquire(t.Context(), key, ampleTTL)
		result <- err
	}()
	eventually(t, func() bool { return primary.Exists(t.Context(), key).Val() == 1 })
	flushAll(t, cluster.Primary(0))
	requireLost(t, canary)
	take(t, openURLs(t, []string{cluster.URL()}), key)
	close(goOn)
	require.Error(t, <-result)
}

func TestClusterKeepsAReaderBehindARenamingHookThroughALook(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	name := tagOn(cluster, 0) // the suffix ends with it too, so the stored name has it twice
	client := hookedClient(t, cluster.Options(), renaming(func(_ context.Context, key string) string { return "app:" + key + ":" + name }))
	l := overClients(t, []redis.UniversalClient{client})
	take(t, l, tagOn(cluster, 0)) // shows the Locker the prefix and the suffix
	reader, canary := take(t, l, name, redlock.Shared()), take(t, l, tagOn(cluster, 0))
	require.EqualValues(t, 1, client.Del(t.Context(), canary.Key()).Val())
	flushAll(t, cluster.Primary(1))
	requireLost(t, canary) // it is the younger lock, and so is asked for after the reader
	require.NoError(t, reader.Release(t.Context()))
}

func TestClusterEndsAReplacedReaderWhoseKeyIsAlsoInTheHooksPrefix(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	tag := tagOn(cluster, 0)
	client := hookedClient(t, cluster.Options(), renaming(func(_ context.Context, key string) string { return tag + key }))
	l, key := overClients(t, []redis.UniversalClient{client}), "slot" // as in the tag
	gone, other := take(t, l, key, redlock.Shared()), take(t, l, key, redlock.Shared())
	require.EqualValues(t, 1, plainClient(t, cluster.Primary(0)).ZRem(t.Context(), tag+wire.ReadersName(key), gone.Token()).Val())
	flushAll(t, cluster.Primary(1))
	requireLost(t, gone)
	require.NoError(t, other.Release(t.Context()))
}

func TestClusterEndsAFlushedReaderWhileItsSlotMoves(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	tag := tagOn(cluster, 0)
	reader := take(t, openURLs(t, []string{cluster.URL()}), tag, redlock.Shared())
	source, target := plainClient(t, cluster.Primary(0)), plainClient(t, cluster.Primary(1))
	setSlot := func(on *redis.Client, state string, other *redis.Client) {
		require.NoError(t, on.Do(t.Context(), "cluster", "setslot", wire.Slot(tag), state, other.ClusterMyID(t.Context()).Val()).Err())
	}
	setSlot(target, "importing", source)
	setSlot(source, "migrating", target)
	flushAll(t, cluster.Primary(0))
	requireLost(t, reader)
}

func TestALookDoesNotBelieveAReplica(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	l, demoted := openURLs(t, redistest.URLs(servers)), plainClient(t, servers[0])
	k := take(t, l, "job")
	require.NoError(t, demoted.Del(t.Context(), "job").Err())
	require.NoError(t, demoted.Do(t.Context(), "replicaof", "127.0.0.1", redistest.PortForTest(t)).Err())
	require.NoError(t, demoted.ClientKillByFilter(t.Context(), "type", "normal").Err())
	eventually(t, func() bool { return wire.Cause(l.Stats().Nodes[0].Err) == "replica" })
	canary, err := l.TryAcquire(t.Context(), "canary", ampleTTL)
	require.NoError(t, err)
	require.NoError(t, plainClient(t, servers[2]).Del(t.Context(), "canary").Err())
	flushAll(t, servers[1])
	requireLost(t, canary)
	require.NoError(t, k.Err())
}

func TestAProxyThatDropsHELLOShiftsNoReply(t *testing.T) {
	t.Parallel()
	s := redistest.ForTest(t, 1)[0]
	for _, right := range []string{"+client", "-client"} { // the reply to CLIENT TRACKING takes the place of the missing one
		require.NoError(t, plainClient(t, s).Do(t.Context(), "acl", "setuser", "default", right).Err())
		lockThroughAProxyThatDropsHello(t, s)
	}
}

func lockThroughAProxyThatDropsHello(t *testing.T, s *redistest.Server) {
	t.Helper()
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return dropsHello{conn}, err
	}
	client := redis.NewClient(&redis.Options{Addr: s.Addr(), Protocol: 2, Dialer: dial})
	t.Cleanup(func() { _ = client.Close() })
	held := takeMany(t, openURLs(t, []string{s.URL()}), "held", 20)
	l := overClients(t, []redis.UniversalClient{client})
	var group sync.WaitGroup
	for _, k := range held {
		group.Go(func() { _, _ = l.TryAcquire(t.Context(), unused("free"), ampleTTL) })
		group.Go(func() {
			_, err := l.TryAcquire(t.Context(), k.Key(), ampleTTL)
			assert.ErrorIs(t, err, redlock.ErrHeld)
		})
		group.Go(func() {
			info, err := l.Inspect(t.Context(), k.Key())
			assert.True(t, err == nil && info.Held, "%v: %+v", err, info)
		})
	}
	group.Wait()
	take(t, l, unused("job"))
	require.NotZero(t, findingOf(t, l, "misses-flushes"))
}

type dropsHello struct{ net.Conn }

func (c dropsHello) Write(p []byte) (int, error) {
	_, err := c.Conn.Write(bytes.ReplaceAll(p, wire.AppendCommand(nil, []any{"hello", 3}), nil))
	return len(p), err
}

func TestANodeThatCannotTrackGivesLocksIsAskedOnceAndIsReportedByCheck(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		command  string
		verdict  redistest.Verdict
		severity check.Severity
	}{
		"a user without the right": {"client tracking", redistest.Verdict{
			Error: "NOPERM this user has no permissions to run the 'client|tracking' command"}, check.Warning},
		"a proxy without RESP3":               {"hello 3", redistest.Verdict{Error: "NOPROTO unsupported protocol version"}, check.Info},
		"a proxy that gives a passing reason": {"hello 3", redistest.Verdict{Error: "NOAUTH log in first"}, check.Info},
		"a proxy that hangs up":               {"hello 3", redistest.Verdict{HangUp: true}, check.Info},
	} {
		t.Run(name, func(t *testing.T) {
			s := redistest.ForTest(t, 1)[0]
			var asked atomic.Int32
			addr := redistest.RelayForTest(t, func(command []string) redistest.Verdict {
				if !strings.HasPrefix(strings.Join(command, " "), c.command) {
					return redistest.Verdict{}
				}
				asked.Add(1)
				return c.verdict
			}).Before(s)
			l := openURLs(t, []string{addr})
			for range 3 {
				awaitGrant(t, l, "job", ampleTTL)
				require.NoError(t, plainClient(t, s).ClientKillByFilter(t.Context(), "type", "normal").Err())
			}
			awaitGrant(t, l, "job", ampleTTL)
			finding := findingOf(t, l, "misses-flushes")
			require.Equal(t, c.severity, finding.Severity)
			require.Equal(t, c.severity == check.Warning, strings.Contains(finding.Text, "+client|tracking"))
			require.EqualValues(t, 1, asked.Load())
		})
	}
}

func TestOnlyAGuardedLockerTracks(t *testing.T) {
	t.Parallel()
	s := redistest.ForTest(t, 1)[0]
	for i, mode := range []redlock.GuardMode{redlock.GuardOff, redlock.GuardAuto} {
		l := openURLs(t, []string{s.URL()}, redlock.WithRestartGuard(mode))
		take(t, l, unused("job"))
		require.Equal(t, fmt.Sprint(i), plainClient(t, s).InfoMap(t.Context(), "clients").Item("Clients", "tracking_clients"))
		require.Zero(t, findingOf(t, l, "misses-flushes"))
	}
}

// findingOf returns the finding of a check that has this code, or zero.
func findingOf(t *testing.T, l *redlock.Locker, code string) (found check.Finding) {
	t.Helper()
	report, err := l.Check(t.Context())
	require.NoError(t, err)
	if i := slices.IndexFunc(report.Findings, func(f check.Finding) bool { return f.Code == code }); i >= 0 {
		found = report.Findings[i]
	}
	return found
}
