//go:build unix

package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/need"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// crontab starts the manual's scheduled job on three machines at a time. At the end of the test, each job must have
// run once.
func crontab(t *testing.T, nodes string) (startJob func()) {
	var jobs sync.WaitGroup
	t.Cleanup(jobs.Wait)
	count := 0
	return func() {
		count++
		key := fmt.Sprint("job", count)
		jobs.Go(func() {
			var machines sync.WaitGroup
			outputs := make([]string, 3)
			for i := range outputs {
				machines.Go(func() {
					output, err := redlockCommand(nodes, "", "run", "--exit-held", "0", "--min-hold", "5m", "--max-hold", "1h",
						key, "--", "echo", "the job runs").CombinedOutput()
					assert.NoError(t, err, "%s: %s", key, output)
					outputs[i] = string(output)
				})
			}
			machines.Wait()
			assert.Equal(t, 1, strings.Count(strings.Join(outputs, ""), "the job runs"), "%s: %q", key, outputs)
		})
	}
}

func TestRealScheduledJobsRunOnceAroundARestart(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	server := redistest.ForTest(t, 1)[0]
	startJob := crontab(t, server.Addr())
	require.NoError(t, server.Kill())
	for range 2 {
		startJob()
		time.Sleep(2 * time.Second) // of the outage
	}
	require.NoError(t, server.RestartEmpty())
	startJob()
}

func TestRealScheduledJobsRunOnceAroundAFailover(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	cluster := redistest.OneShardClusterForTest(t)
	startJob := crontab(t, cluster.URL())
	cluster.Crash(0)
	for range 2 {
		startJob()
		time.Sleep(2 * time.Second) // of the outage
	}
	cluster.Promote(0)
	startJob()
}

func TestRealProbeOfTheNodesPassesWithAnyPasswordButNotWithoutAServer(t *testing.T) {
	t.Parallel()
	need.Program(t, "redis-cli")
	server := redistest.ForTest(t, 1)[0]
	_, port, _ := strings.Cut(server.Addr(), ":")
	line := regexp.MustCompile(`\[sh, -c, "(.*)"\]`).FindStringSubmatch(readPage(t, "docs/kubernetes/nodes.yaml"))[1]
	probe := func() error {
		c := exec.CommandContext(t.Context(), "sh", "-c", strings.ReplaceAll(line, "6379", port))
		c.Env = append(os.Environ(), "REDISCLI_AUTH=former")
		return c.Run()
	}
	require.NoError(t, client(t, server.Addr()).ConfigSet(t.Context(), "requirepass", "changed").Err())
	require.NoError(t, probe())
	require.NoError(t, server.Kill())
	require.Error(t, probe())
}

func TestTheNodesOfTheManifestTrimTheirSecretAndRefuseAnEmptyOne(t *testing.T) {
	start := regexp.MustCompile(`(?s)- \|\n(.*--appendonly yes)`).FindStringSubmatch(readPage(t, "docs/kubernetes/nodes.yaml"))[1]
	const password = ` two  * $HOME \t" `
	for _, secret := range []string{password, password + "\n", "\ufeff\r\n" + password + "\r\n \r\n", "\n"} {
		c := exec.CommandContext(t.Context(), "sh", "-c", strings.Replace(start, "redis-server", "printf '<%s>'", 1))
		c.Env = append(os.Environ(), "REDISCLI_AUTH="+secret)
		args, err := c.Output()
		require.Equal(t, secret == "\n", err != nil)
		require.Equal(t, secret != "\n", strings.Contains(string(args), "<--requirepass><"+password+">"), "%s", args)
	}
}
