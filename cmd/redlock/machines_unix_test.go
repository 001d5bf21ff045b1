//go:build unix

package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// machines are redlocks that reach the same nodes from different distances.
func machines(t *testing.T, n int, servers []*redistest.Server) (nodes []string) {
	t.Helper()
	for range n {
		proxies, list := behindProxies(t, servers)
		for _, p := range proxies {
			way := time.Duration(500+rand.IntN(14_500)) * time.Microsecond // one way
			p.Delay(way, way)
		}
		nodes = append(nodes, list)
	}
	return nodes
}

// scheduled has all machines start the same job, a gap apart, and returns how often it ran.
func scheduled(t *testing.T, nodes []string, key, job string, gap time.Duration, flags ...string) int {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	var running sync.WaitGroup
	for i, list := range nodes {
		args := append(append([]string{"run", "--exit-held", "0"}, flags...), key, "--", "sh", "-c", `echo ran >>"$0"; `+job, log)
		var errText bytes.Buffer
		c := redlockCommand(list, "", args...)
		c.Stderr = &errText
		running.Go(func() {
			time.Sleep(time.Duration(i) * gap)
			assert.NoError(t, c.Run(), "%s", &errText)
		})
	}
	running.Wait()
	text, err := os.ReadFile(log)
	require.NoError(t, err, "it did not run at all")
	return bytes.Count(text, []byte("\n"))
}

func TestRealServersAJobThatAllMachinesStartTogetherRunsOnce(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	for _, n := range []int{3, 12} {
		// A process may start late.
		ran := scheduled(t, machines(t, n, servers), fmt.Sprint("job", n), "sleep 1", 0, "--min-hold", "20s")
		require.Equal(t, 1, ran, "%d machines", n)
	}
}

func TestRealServersAShortJobThatMachinesStartOneAfterTheOtherRunsOnce(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	nodes := machines(t, 3, servers)
	require.Equal(t, 1, scheduled(t, nodes, "job", "sleep 0.1", time.Second, "--min-hold", "10s"))
}

func TestRealServersEachTickOfAScheduleRunsOnce(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	const period, stagger = 12 * time.Second, 400 * time.Millisecond
	for _, hold := range []time.Duration{period / 2, period - 100*time.Millisecond} {
		t.Run(hold.String(), func(t *testing.T) {
			t.Parallel()
			servers := redistest.ForTest(t, 3)
			nodes := machines(t, 5, servers)
			mark := filepath.Join(t.TempDir(), "mark")
			tick := func() int {
				return scheduled(t, nodes, "report", "touch '"+mark+"'", stagger, "--ttl", "4s", "--min-hold", hold.String())
			}
			require.Equal(t, 1, tick(), "before any restart")
			for i, s := range servers {
				require.NoError(t, s.Kill())
				require.NoError(t, s.RestartEmpty())
				// The period counts from the last run, because at this scale a slow start is much of it.
				last, err := os.Stat(mark)
				require.NoError(t, err)
				time.Sleep(time.Until(last.ModTime().Add(period)))
				require.Equal(t, 1, tick(), "after the restart of node %d", i)
			}
		})
	}
}
