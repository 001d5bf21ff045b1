package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/need"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func failoverScript(t *testing.T) string { return readPage(t, "scripts/sentinel-failover") }

// plannedFailover returns a set, and the manual's script for it.
func plannedFailover(t *testing.T) (*redistest.SentinelSet, *exec.Cmd) {
	longtests.Test(t)
	t.Parallel()
	need.Program(t, "redis-cli")
	set, script := redistest.SentinelSetForTest(t), exec.CommandContext(t.Context(), "../../scripts/sentinel-failover")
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

// fakeCLI stands in for redis-cli. It logs each call, and then runs $UPSET if the line's number or text matches $STEP.
const fakeCLI = `#!/bin/sh
while [ "$1" != -u ]; do shift; done; shift
echo "$*" >>calls
if grep -n '' calls | tail -1 | grep -q "$STEP"; then eval "$UPSET"; fi
case $* in
"primary role") printf 'master\n7\n' ;;
"replica role") if grep -q failover calls; then echo master; else printf 'slave\nhost\n1\nconnected\n7\n'; fi ;;
*get-master*) grep -c failover calls || true ;;
"primary info") printf 'uptime_in_seconds:%s\r\nmaster_replid:%s\r\n' "${UPTIME-9999}" "${FORMER_ID-aaaaaaaa11}" ;;
*"sentinel master"*) printf 'role-reported\nmaster\nrole-reported-time\n%s\n' "${ROLE_MILLIS-9999000}" ;;
"replica info replication")
  printf 'master_replid:bbbbbbbb22\r\nmaster_replid2:%s\r\nsecond_repl_offset:%s\r\n' "${ID2-aaaaaaaa11}" "${OFFSET2-8}" ;;
esac
`

// upsetFailover runs the manual's script with fakeCLI, and returns its calls. upset finds the script's process in $SCRIPT.
func upsetFailover(t *testing.T, shell, step, upset string) (calls string, err error) {
	calls, _, err = upsetFailoverWith(t, nil, shell, step, upset)
	return calls, err
}

// upsetFailoverWith is upsetFailover with further variables, and also returns the script's output.
func upsetFailoverWith(t *testing.T, env []string, shell, step, upset string) (calls, output string, err error) {
	need.Program(t, "env", "--default-signal", shell, "-c", "true")
	dir := t.TempDir()
	// The shell writes the program, because a file that this process has open may be busy in a child of another test.
	const prelude = `printf %s "$FAKE" >redis-cli; chmod +x redis-cli; export SCRIPT=$$` + "\n"
	script := exec.CommandContext(t.Context(), "env", "--default-signal", shell, "-c", prelude+failoverScript(t))
	script.Dir, script.SysProcAttr = dir, &syscall.SysProcAttr{Setpgid: true}
	script.Env = []string{
		"PATH=" + dir + ":" + os.Getenv("PATH"), "FAKE=" + fakeCLI, "STEP=" + step, "UPSET=" + upset,
		"NAME=locks", "PRIMARY=primary", "REPLICAS=replica", "SENTINELS=first second",
	}
	script.Env = append(script.Env, env...)
	text, err := script.CombinedOutput()
	log, missing := os.ReadFile(filepath.Join(dir, "calls"))
	require.NoError(t, missing)
	return string(log), string(text), err
}

func TestThePlannedFailoverOfTheManualEndsItsPauseOnlyIfASignalComesBeforeTheFailover(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	usual, err := upsetFailover(t, "sh", "", "")
	require.NoError(t, err)
	for _, shell := range []string{"sh", "bash"} {
		for _, signal := range []string{"INT", "TERM", "HUP"} {
			for _, target := range []string{"$SCRIPT", "-$SCRIPT"} {
				for step := range strings.Count(usual, "\n") {
					upset := "kill -s " + signal + " -- " + target
					calls, err := upsetFailover(t, shell, fmt.Sprintf(`^%d:\|unpause`, step+1), upset)
					about := fmt.Sprintf("%s, %s at step %d:\n%s", shell, upset, step+1, calls)
					if asked := strings.Count(usual[:strings.Index(usual, "failover")], "\n"); step >= asked {
						require.NoError(t, err, about)
						require.Equal(t, usual, calls, about)
					} else {
						require.Error(t, err, about)
						require.NotContains(t, calls, "failover", about)
						require.Equal(t, strings.Contains(calls, " pause"), strings.HasSuffix(calls, "unpause\n"), about)
					}
				}
			}
		}
	}
}

func TestThePlannedFailoverOfTheManualCopesWithCommandsThatFail(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	for _, c := range []struct{ step, upset, wanted, unwanted string }{
		{"replica", "exit 1", "replica role", "pause"},
		{"replica", `printf "master\n7\nhost\n1\n7\n"; exit`, "replica role", "pause"},
		{"second", "exit 1", "second", "pause"},
		{"failover", "echo AUTH failed >&2; echo NOGOODSLAVE >&2; exit 1", "unpause", "shutdown"},
		{"failover", "echo INPROG >&2; exit 1", "shutdown", "unpause"},
		{"failover", "exec sleep 60", "shutdown", "unpause"},
		{"failover", "trap '' TERM; sleep 30; echo survived >>calls", "shutdown", "survived"}, // as under BusyBox's timeout
		{"second", "if grep -q failover calls; then exit 1; fi", "shutdown", "unpause"},
		{`second\|replica`, "if grep -q failover calls; then exit 1; fi", "failover", "shutdown|unpause"},
	} {
		calls, err := upsetFailover(t, "sh", c.step, c.upset)
		require.Equal(t, c.wanted == "shutdown", err == nil, "%+v: %v", c, err)
		require.Contains(t, calls, c.wanted, "%+v", c)
		require.NotRegexp(t, c.unwanted, calls, "%+v", c)
	}
}

func TestThePlannedFailoverOfTheManualReportsARefusedShutdown(t *testing.T) {
	set, script := plannedFailover(t)
	require.NoError(t, client(t, set.Primary().Addr()).Do(t.Context(), "acl", "setuser", "default", "-shutdown").Err())
	script.Stdout, script.Stderr = nil, nil
	output, err := script.CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(output), "NOPERM")
}
