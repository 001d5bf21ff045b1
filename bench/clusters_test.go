package main

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/test/tempfile"
)

// adminOf returns a client of a server that needs no login.
func adminOf(t *testing.T, server *redistest.Server) *redis.Client {
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// callsOf returns how often a server has run a command.
func callsOf(t *testing.T, admin *redis.Client, command string) int64 {
	t.Helper()
	info, err := admin.Info(t.Context(), "commandstats").Result()
	require.NoError(t, err)
	found := regexp.MustCompile(`cmdstat_` + command + `:calls=(\d+)`).FindStringSubmatch(info)
	if found == nil {
		return 0
	}
	calls, err := strconv.ParseInt(found[1], 10, 64)
	require.NoError(t, err)
	return calls
}

func keysByPrimary(r result.Result) (keys []int) {
	for _, p := range r.Nodes[0].Primaries {
		keys = append(keys, p.Keys)
	}
	return keys
}

func TestEachPrimaryOfAClusterIsMeasured(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	full := adminOf(t, cluster.Primary(2))
	require.NoError(t, full.ConfigSet(t.Context(), "maxmemory", "1").Err())

	_, r, _ := runJSON(t, t.Context(), "-nodes", cluster.URL(), "-c", "3", "-d", "1s", paced)
	require.Len(t, r.Nodes, 1)
	require.Equal(t, result.Cluster, r.Nodes[0].Kind)
	require.Equal(t, 9, r.Inputs.Keys)
	require.Equal(t, []int{3, 3, 3}, keysByPrimary(r))
	for i, p := range r.Nodes[0].Primaries {
		require.Equal(t, cluster.Primary(i).Addr(), p.Node)
		require.True(t, p.ShardAnswers || i == 2)
		require.Equal(t, i == 2, p.Refuses != "", p.Refuses)
	}

	require.NoError(t, full.ConfigSet(t.Context(), "maxmemory", "0").Err())
	_, r, _ = runJSON(t, t.Context(), "-nodes", cluster.URL(), "-keys", "1", "-d", "10ms")
	require.Equal(t, 1, r.Inputs.Keys)
	require.ElementsMatch(t, []int{1, 0, 0}, keysByPrimary(r))
}

func TestAClusterThatAnswersPingsButNoLocksIsNamed(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	for _, server := range cluster.Servers() {
		require.NoError(t, adminOf(t, server).Do(t.Context(), "client", "pause", 600_000, "write").Err())
	}
	_, stdout, _ := runFor(t, t.Context(), "-nodes", cluster.URL(), "-d", "1s")
	require.Contains(t, strings.Join(strings.Fields(stdout), " "), "could not serve locks, so no quorum is left")
}

func TestAPausedPrimaryIsNamedWhileTheOthersServeLocks(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.StaggeredClusterForTest(t)
	require.NoError(t, adminOf(t, cluster.Primary(1)).Do(t.Context(), "client", "pause", 600_000, "write").Err())
	_, r, _ := runJSON(t, t.Context(), "-nodes", cluster.URL(), "-d", "1s", paced)
	require.Len(t, r.Nodes[0].Primaries, 3)
	for i, p := range r.Nodes[0].Primaries {
		require.Equal(t, i == 1, p.Refuses != "", p.Refuses)
	}
}

func TestPrimariesArePingedWithTheLoginAndTheCertificatesOfTheLocks(t *testing.T) {
	long.Test(t)
	const rights = "~* &* +@read +@write +@scripting +@pubsub +@connection -@dangerous +info +cluster|slots -ping"
	site := redistest.SiteForTest(t, rights, "")
	file := tempfile.With(t, fmt.Sprintf("nodes: ['%s']\ncacert: %s\ncert: %s\nkey: %s\nusername: %s\nnode-timeout: 5s\n"+
		"restart-guard: off\n", site.Cluster().URL(), site.Authority, site.Client.Cert, site.Client.Key, redistest.LockUser))
	t.Setenv("REDLOCK_PASSWORD_FILE", site.PasswordFile)

	status, r, stderr := runJSON(t, t.Context(), "-config", file, "-d", "1s", paced)
	require.Equal(t, exitMeasured, status, stderr)
	require.Equal(t, &result.Config{RestartGuard: "off"}, r.Config)
	require.True(t, r.Nodes[0].TLS)
	require.Len(t, r.Nodes[0].Primaries, 3, r.Nodes[0].Unlisted)
	for _, p := range r.Nodes[0].Primaries {
		require.Empty(t, p.Error+p.Refuses)
		require.Regexp(t, `^(Redis|Valkey|Memurai) \d`, p.Version)
	}
}

func TestAClusterThatCannotBeListedSaysWhy(t *testing.T) {
	t.Parallel()
	url := "redis+cluster" + unreachable(t)[len("redis"):]
	status, stdout, stderr := runWith(t.Context(), []string{"-nodes", url, "-d", "10ms"})
	require.Equal(t, exitNothing, status)
	require.Regexp(t, `(?s)The primaries of the Cluster at \S+ could not be listed.*refused`, stdout)
	require.NotContains(t, stdout+stderr, "s3cret")
}

func TestASentinelSetIsPingedAtItsPrimary(t *testing.T) {
	long.Test(t)
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	primary := adminOf(t, set.Primary())
	before := callsOf(t, primary, "ping")
	status, r, stderr := runJSON(t, t.Context(), "-nodes", set.URL(), "-d", "1s", paced)
	require.Equal(t, exitMeasured, status, stderr)
	require.Equal(t, result.SentinelSet, r.Nodes[0].Kind)
	require.GreaterOrEqual(t, callsOf(t, primary, "ping")-before, r.Nodes[0].Usual.Count)
}
