package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// plannedFailover returns a set, and the manual's script for it.
func plannedFailover(t *testing.T) (*redistest.SentinelSet, *exec.Cmd) {
	longtests.Test(t)
	t.Parallel()
	if _, err := exec.LookPath("redis-cli"); err != nil && os.Getenv("REDLOCK_REQUIRE_SERVERS") != "1" {
		t.Skip(err)
	}
	found := regexp.MustCompile("(?s)### A planned failover.*?```sh(.*?)```").FindStringSubmatch(readPage(t, "docs/sentinel-cluster.md"))
	require.NotNil(t, found)
	set, script := redistest.SentinelSetForTest(t), exec.CommandContext(t.Context(), "sh", "-c", found[1])
	script.Env = append(os.Environ(), "NAME="+set.Options().MasterName, "PRIMARY="+set.Primary().URL(),
		"REPLICAS="+set.Servers()[1].URL(), "SENTINELS="+strings.Join(redistest.URLs(set.Sentinels()), " "))
	script.Stdout, script.Stderr = t.Output(), t.Output()
	return set, script
}

func TestThePlannedFailoverOfTheManualKeepsLocksThatNoProcessRestores(t *testing.T) {
	set, script := plannedFailover(t)
	rival, err := redlock.Open([]string{set.URL()},
		redlock.WithRestartGuard(redlock.GuardBrief), redlock.WithNodeTimeout(2*time.Second))
	require.NoError(t, err)
	defer func() { _ = rival.Close() }()
	var held []string
	var longestPause time.Duration
	granted := time.Now()
	acquireOneMore := func() {
		require.Eventually(t, func() bool {
			key := fmt.Sprint("job", time.Now().UnixNano())
			if redlockCommand(set.URL(), "", "acquire", key, "--ttl", "2m", "--restart-guard", "brief").Run() != nil {
				return false
			}
			held = append(held, key)
			return true
		}, time.Minute, 10*time.Millisecond)
		longestPause, granted = max(longestPause, time.Since(granted)), time.Now()
	}
	acquireOneMore()
	ended := make(chan error, 1)
	go func() { ended <- script.Run() }()
	for len(ended) == 0 {
		acquireOneMore()
	}
	require.NoError(t, <-ended)
	acquireOneMore()
	t.Logf("%d locks, at most %v apart", len(held), longestPause.Round(time.Millisecond))

	_, err = rival.Acquire(t.Context(), "free", 2*time.Minute, redlock.Wait(time.Minute))
	require.NoError(t, err)
	for _, key := range held {
		_, err := rival.TryAcquire(t.Context(), key, 2*time.Minute)
		require.ErrorIs(t, err, redlock.ErrHeld)
	}
	require.Zero(t, set.Primary().PID(), "the former primary has stopped")
}

func TestThePlannedFailoverOfTheManualEndsItsPauseIfTheSentinelRefuses(t *testing.T) {
	set, script := plannedFailover(t)
	do := func(s *redistest.Server, command ...any) error {
		client := redis.NewClient(&redis.Options{Addr: s.Addr(), MaxRetries: -1})
		defer func() { _ = client.Close() }()
		return client.Do(t.Context(), command...).Err()
	}
	require.NoError(t, do(set.Sentinels()[0], "acl", "setuser", "default", "-sentinel",
		"+sentinel|get-master-addr-by-name"))
	require.Error(t, script.Run())
	require.NoError(t, do(set.Primary(), "set", "key", "value"))
}
