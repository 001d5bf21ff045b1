package e2e

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// withLogin puts the Sentinels' login into the URL of a set.
func withLogin(url, login string) string { return strings.Replace(url, "://", "://"+login+"@", 1) }

func TestSentinelURLLeavesTheFormerPrimaryWithOnlyTheRightToAsk(t *testing.T) {
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	plainly(t, set.Sentinels(), "acl", "setuser", "asker", "on", ">hidden", "+sentinel|get-master-addr-by-name")
	url := []string{withLogin(set.URL(), "asker:hidden")}
	idle, holder := openURLs(t, url), openURLs(t, url)
	require.NoError(t, take(t, idle, "warm").Release(t.Context()))
	require.Contains(t, findingsOf(t, idle), "sentinel-no-events")
	held, former := take(t, holder, "held"), plainClient(t, set.Primary())
	require.NoError(t, former.Del(t.Context(), "held").Err()) // like a write that has not reached the replica

	set.FailOver()
	time.Sleep(700 * time.Millisecond) // for so long, an answer of the Sentinels is trusted
	_, err := idle.TryAcquire(t.Context(), "free", ampleTTL)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	(&witness{strict: idle, upset: upset{failover: true}}).awaitWithheld(t, "held")
	primary := plainClient(t, set.Primary())
	eventually(t, func() bool { return primary.Get(t.Context(), "held").Val() == held.Token() }, "the key is restored")
}

func TestSentinelURLMakesANewLockerGiveHoldersATTLAfterAFailover(t *testing.T) {
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	set.FailOver()
	named := time.Now() // by the first Sentinel to do so
	for _, s := range set.Sentinels() {
		asked, state := time.Now(), redis.NewMapStringStringCmd(t.Context(), "sentinel", "master", "locks")
		require.NoError(t, plainClient(t, s).Process(t.Context(), state))
		tenure, err := time.ParseDuration(state.Val()["role-reported-time"] + "ms")
		require.NoError(t, err)
		if since := asked.Add(-tenure - 2*time.Millisecond); since.Before(named) { // both readings are rounded
			named = since
		}
	}
	brief, auto := openURLs(t, []string{set.URL()}, briefGuard), openURLs(t, []string{set.URL()})
	var briefCall sync.WaitGroup
	defer briefCall.Wait()
	briefCall.Go(func() {
		_, err := brief.TryAcquire(t.Context(), "brief", ampleTTL)
		assert.NoError(t, err)
		assert.GreaterOrEqual(t, time.Since(named), guard.Grace, "the pause of GuardBrief")
	})
	_, err := auto.TryAcquire(t.Context(), "auto", shortTTL)
	require.NoError(t, err)
	require.GreaterOrEqual(t, time.Since(named), shortTTL+2*time.Second, "the former primary may have renewed a lock after the failover")

	_, err = auto.TryAcquire(t.Context(), "long", time.Hour)
	require.ErrorContains(t, err, "ends by itself")
	require.NotContains(t, err.Error(), "GuardOff", "a failover may really have lost locks")
}

func TestSentinelURLHasNoPauseAgainAfterAResetOfTheSentinels(t *testing.T) {
	long.Test(t)
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	set.FailOver()
	pauseOfANewLocker := func() time.Duration {
		_, err := openURLs(t, []string{set.URL()}).TryAcquire(t.Context(), "long", time.Hour)
		failure, ok := errors.AsType[*redlock.QuorumError](err)
		require.True(t, ok, err)
		return failure.PauseLeft
	}
	primary := plainClient(t, set.Primary())
	whole := pauseOfANewLocker()
	eventually(t, func() bool { return len(primary.Keys(t.Context(), "redlock-greeting-failover-*-*-[1-9]").Val()) > 0 }, "the stamp")

	time.Sleep(8 * time.Second)
	plainly(t, set.Sentinels(), "sentinel", "reset", "locks")
	left := pauseOfANewLocker()
	require.Positive(t, left)
	require.Less(t, left, whole-4*time.Second, "the pause has begun anew")
}

func TestSentinelURLWaitsATTLForAPrimaryThatHasRestarted(t *testing.T) {
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	l := openURLs(t, []string{set.URL()})
	require.NoError(t, take(t, l, "warm").Release(t.Context()))
	restartEmpty(t, set.Primary())
	(&witness{strict: l}).awaitWithheld(t, "key")
}

func TestSentinelURLStopsWithoutSentinelsAndSaysSoOnlyToItsLogger(t *testing.T) {
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	printedBefore := len(clientLog.String())
	var log syncBuffer
	l := openURLs(t, []string{set.URL()}, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
	held := take(t, l, "held")
	require.Empty(t, l.Stats().Nodes[0].NoSentinel)

	for _, s := range set.Sentinels() {
		require.NoError(t, s.Kill())
	}
	last := set.Sentinels()[2].Addr()
	eventually(t, func() bool { return strings.Contains(log.String(), last) })
	stats := l.Stats().Nodes[0]
	assert.False(t, stats.Up)
	assert.Contains(t, stats.NoSentinel, last)
	require.ErrorIs(t, held.Renew(t.Context(), ampleTTL), redlock.ErrNoQuorum)
	_, err := l.TryAcquire(t.Context(), "another", ampleTTL)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, last)
	codes := findingsOf(t, l)
	assert.Contains(t, codes, "unreachable")
	assert.NotContains(t, codes, "no-publish-permission")

	for _, s := range set.Sentinels()[:2] {
		require.NoError(t, s.Restart())
	}
	awaitGrant(t, l, "free", ampleTTL)
	require.NoError(t, held.Renew(t.Context(), ampleTTL))
	assert.Empty(t, l.Stats().Nodes[0].NoSentinel)
	require.NoError(t, set.Primary().Kill())
	eventually(t, func() bool { return !l.Stats().Nodes[0].Up })
	for _, s := range append(set.Sentinels(), set.Primary()) {
		assert.NotContains(t, clientLog.String()[printedBefore:], s.Addr())
	}
}

func TestCheckBlamesHungSentinelsAndNotTheNetwork(t *testing.T) {
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	left, hung := set.Sentinels()[0], set.Sentinels()[1:]
	for _, s := range hung {
		s.PauseForTest(t)
	}
	// After a restart, it lists its peers as connected and as just heard, although they have never replied.
	require.NoError(t, left.Kill())
	require.NoError(t, left.Restart())
	l := openURLs(t, []string{set.URL()}, usual)
	_, err := l.TryAcquire(t.Context(), "key", ampleTTL)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)

	report, err := l.Check(t.Context())
	require.NoError(t, err)
	text := fmt.Sprint(report.Findings)
	assert.Contains(t, text, "unreachable")
	assert.NotContains(t, text, "MTU")
	for _, s := range hung {
		assert.Contains(t, text, s.Addr())
	}
}

func TestSentinelURLWithOneSentinelOutlivesIt(t *testing.T) {
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	given := set.Sentinels()[2]
	l := openURLs(t, []string{"redis+sentinel://" + given.Addr() + "?master_name=locks"})
	take(t, l, "held")
	admin := plainClient(t, given)
	eventually(t, func() bool { return strings.Contains(admin.ClientList(t.Context()).Val(), "flags=P") },
		"the Locker subscribes, which it does after asking for the other Sentinels")
	require.NoError(t, given.Kill())
	require.NoError(t, plainClient(t, set.Primary()).Do(t.Context(), "client", "kill", "type", "normal").Err())
	awaitGrant(t, l, "free", ampleTTL)
}

func TestATimeoutNamesTheSentinelsForWhichItWaitsAndDoesNotBlameTheServer(t *testing.T) {
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	l := openURLs(t, []string{set.URL()}, usual)
	awaitGrant(t, l, "warm", ampleTTL)
	for _, s := range set.Sentinels() {
		s.PauseForTest(t)
	}
	time.Sleep(2 * time.Second) // until their answers no longer count
	for begin := time.Now(); time.Since(begin) < 3*time.Second; time.Sleep(50 * time.Millisecond) {
		_, err := l.TryAcquire(t.Context(), unused("key"), ampleTTL)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		// One Sentinel may have answered just in time for the reply that is waiting. The first is in the node's name anyway.
		require.Regexp(t, set.Sentinels()[1].Addr()+"|"+set.Sentinels()[2].Addr(), err.Error())
		require.NotContains(t, err.Error(), "WithNodeTimeout")
	}
}

func TestCheckReportsASentinelThatRemembersTooManyDeadPeersUntilItIsReset(t *testing.T) {
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	left := set.Sentinels()[:1]
	l := openURLs(t, []string{"redis+sentinel://" + left[0].Addr() + "?master_name=locks"})
	require.NotContains(t, findingsOf(t, l), "sentinels-dead")
	for _, s := range set.Sentinels()[1:] {
		require.NoError(t, s.Kill())
	}
	plainly(t, left, "sentinel", "set", "locks", "down-after-milliseconds", 1000)
	eventually(t, func() bool {
		codes := findingsOf(t, l)
		return slices.Contains(codes, "sentinels-dead") && slices.Contains(codes, "unreachable")
	})

	plainly(t, left, "sentinel", "reset", "locks")
	awaitGrant(t, l, "free", ampleTTL)
	require.NotContains(t, findingsOf(t, l), "sentinels-dead")
}

// nameAsOther makes a Sentinel name a server under the name "other", with epoch 0.
func nameAsOther(t *testing.T, sentinel *redistest.Server, addr string) {
	host, port, _ := strings.Cut(addr, ":")
	plainly(t, []*redistest.Server{sentinel}, "sentinel", "monitor", "other", host, port, 9)
}

func TestSentinelURLKeepsItsPrimaryWhileASentinelNamesTheReplica(t *testing.T) {
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	given, replica := set.Sentinels()[:1], set.Servers()[1]
	nameAsOther(t, given[0], set.Primary().Addr())
	l := openURLs(t, []string{"redis+sentinel://" + given[0].Addr() + "?master_name=other"})
	take(t, l, "held")
	plainly(t, given, "sentinel", "remove", "other")
	eventually(t, func() bool { return l.Stats().Nodes[0].NoSentinel != "" })
	nameAsOther(t, given[0], replica.Addr())
	eventually(t, func() bool { return l.Stats().Nodes[0].NoSentinel == "" })
	awaitGrant(t, l, "free", ampleTTL) // on a busy machine, the Sentinel may have been silent for long enough to take the node down
	for range 10 {
		time.Sleep(50 * time.Millisecond)
		take(t, l, unused("free"))
	}
	require.NoError(t, plainClient(t, replica).Do(t.Context(), "replicaof", "no", "one").Err())
	eventually(t, func() bool { return l.Stats().Nodes[0].Restarts == 1 }, "the Locker follows once it is a primary")
}

func TestSentinelURLTakesTwoAddressesOfThePrimaryForOneServer(t *testing.T) {
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	nameAsOther(t, set.Sentinels()[0], set.Primary().Addr())
	nameAsOther(t, set.Sentinels()[1], redistest.ProxyForTest(t, set.Primary().Addr()).Addr())
	l := openURLs(t, []string{strings.Replace(set.URL(), "=locks", "=other", 1)})
	take(t, l, "key")
	require.NotContains(t, findingsOf(t, l), "sentinels-disagree")
}

func TestUsualMistakesWithSentinelAndClusterURLsAreNamedWithTheirRemedy(t *testing.T) {
	long.Test(t)
	t.Parallel()
	set, secured := redistest.SentinelSetForTest(t), redistest.ForTest(t, 1, "--requirepass", "hid+den")[0]
	needs(t, set.Primary(), 7, 0, "the wording of these errors")
	open, closed := set.Sentinels()[0], set.Sentinels()[1]
	hung := redistest.ProxyForTest(t, open.Addr())
	hung.Hang()
	for name, addr := range map[string]string{"secured": secured.Addr(), "silent": hung.Addr()} {
		host, port, _ := strings.Cut(addr, ":")
		plainly(t, []*redistest.Server{open}, "sentinel", "monitor", name, host, port, 2)
	}
	plainly(t, []*redistest.Server{closed}, "acl", "setuser", "idler", "on", ">hidden")
	plainly(t, []*redistest.Server{closed}, "acl", "setuser", "default", "resetpass", ">hidden")
	url := func(addr, master string) string {
		return fmt.Sprint("redis+sentinel://", addr, "?master_name=", master)
	}

	for url, want := range map[string]string{
		url(open.Addr(), "lock"):                        open.Addr() + `: knows no primary named "lock": correct master_name \(it knows .*locks`,
		url(closed.Addr(), "locks&password=hidden"):     closed.Addr() + ": wants a login.*before the host",
		url(":hiddem@"+closed.Addr(), "locks"):          closed.Addr() + ": has refused the login.*the Sentinels' user and password",
		url("idler:hidden@"+closed.Addr(), "locks"):     `NOPERM.*needs \+sentinel\|get-master-addr-by-name`,
		url(":hidden@"+open.Addr(), "secured"):          "primary " + secured.Addr() + ": .*NOAUTH.*&password=",
		url(open.Addr(), "secured&password=hid+den"):    "primary " + secured.Addr() + ": .*WRONGPASS.*%2B",
		url(open.Addr(), "silent"):                      "primary " + hung.Addr() + ": no",
		url(hung.Addr(), "locks"):                       hung.Addr() + ": no answer in time",
		url(set.Primary().Addr(), "locks"):              "is not a Sentinel: .*26379",
		"rediss" + url(open.Addr(), "locks")[5:]:        `does not speak TLS, use redis\+sentinel://`,
		"redis+cluster://" + set.Primary().Addr():       "is not a Cluster: remove .cluster from its URL",
		"redis+cluster://:hidden@" + open.Addr() + "/0": `is a Sentinel: write redis\+sentinel://`,
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			l := openURLs(t, []string{url}, redlock.WithNodeTimeout(time.Second))
			_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			// A new Locker, because a check does not wait for the end of a first contact.
			report, checkErr := openURLs(t, []string{url}, redlock.WithNodeTimeout(time.Second)).Check(t.Context())
			require.NoError(t, checkErr)
			for _, text := range []string{err.Error(), fmt.Sprint(report.Findings)} {
				assert.Regexp(t, want, text)
				assert.NotRegexp(t, "hid.?de|omitted", text)
			}
		})
	}
}

func TestClusterURLWithTLSSuspectsASilentServerOfLackingIt(t *testing.T) {
	t.Parallel()
	l := openURLs(t, []string{"rediss+cluster://" + redistest.ForTest(t, 1)[0].Addr()}, usual)
	eventually(t, func() bool { return !l.Stats().Nodes[0].Up })
	require.ErrorContains(t, l.Stats().Nodes[0].Err, "does not speak TLS, use redis+cluster://")
}

// Only the address in the URL leads to the Cluster, as with one mapped port of a container.
func TestClusterURLNamesAnAnnouncedAddressThatIsSilent(t *testing.T) {
	t.Parallel()
	primary := redistest.ShardedClusterForTest(t, 1).Primary(0)
	mapped, silent := redistest.ProxyForTest(t, primary.Addr()), redistest.ProxyForTest(t, primary.Addr())
	needs(t, primary, 7, 0, "a way to announce another port at once")
	silent.Hang()
	_, port, _ := strings.Cut(silent.Addr(), ":")
	plainly(t, []*redistest.Server{primary}, "config", "set", "cluster-announce-port", port)
	_, err := openURLs(t, []string{"redis+cluster://" + mapped.Addr()}, usual).TryAcquire(t.Context(), "orders", ampleTTL)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, silent.Addr())
	require.ErrorContains(t, err, "CLUSTER SLOTS must be reachable")
}
