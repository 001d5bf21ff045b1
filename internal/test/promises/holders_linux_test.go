package promises

import (
	"context"
	"encoding/json"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

const (
	exitHeld   = 75
	takePermit = "acquire key --holders 2 --ttl 1h --json"
)

func (n nodes) arguments(t *testing.T, line string) []string {
	return slices.Insert(strings.Fields(line), 1, "--config", n.config(t, "restart-guard: off"))
}

// redlock runs a command line that must exit with status, and returns its output.
func (n nodes) redlock(t *testing.T, v version, status int, line string) string {
	t.Helper()
	o := v.run(t, "redlock", n.arguments(t, line)...)
	require.Equal(t, status, o.status, "%s: redlock %s: %s", v, line, o.stderr)
	return o.stdout
}

// takeBothPermits returns their tokens.
func (n nodes) takeBothPermits(t *testing.T, v version) (tokens []string) {
	for range 2 {
		var grant struct{ Token string }
		require.NoError(t, json.Unmarshal([]byte(n.redlock(t, v, 0, takePermit)), &grant))
		tokens = append(tokens, grant.Token)
	}
	return tokens
}

func TestPermitsAreSharedAcrossVersions(t *testing.T) {
	bothWays(t, func(t *testing.T, first, second version) {
		n := startNodes(t)
		for _, token := range n.takeBothPermits(t, first) {
			n.redlock(t, second, exitHeld, takePermit)
			require.Contains(t, n.redlock(t, second, 0, "status key"), token)
			n.redlock(t, second, 0, "renew key --ttl 1h --token "+token)
			n.redlock(t, second, 0, "release key --token "+token)
			n.redlock(t, second, 0, takePermit+" --wait 1m")
			n.redlock(t, first, exitHeld, takePermit)
		}
	})
}

func TestReservationsAreHonouredAcrossVersions(t *testing.T) {
	bothWays(t, func(t *testing.T, first, second version) {
		servers := redistest.SkewableForTest(t, 1)
		n := connect(t, servers)
		tokens := n.takeBothPermits(t, first)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		waiter := exec.CommandContext(ctx, second.path("redlock"), n.arguments(t, takePermit+" --wait 1m")...)
		waiter.Env = []string{}
		require.NoError(t, waiter.Start())
		n.awaitListeners(t, "key", 1)

		// The reservation stays, because the waiter is stopped and the node's clock nearly so.
		require.NoError(t, waiter.Process.Signal(syscall.SIGSTOP))
		_, err := syscall.Wait4(waiter.Process.Pid, nil, syscall.WUNTRACED, nil)
		require.NoError(t, err)
		require.NoError(t, servers[0].SetClock(0, 0.001))
		n.redlock(t, first, 0, "release key --token "+tokens[0])
		n.redlock(t, second, exitHeld, takePermit)
		require.NoError(t, waiter.Process.Signal(syscall.SIGCONT))
		require.NoError(t, waiter.Wait())
	})
}

func TestFinishedJobsAreNotRepeatedAcrossVersions(t *testing.T) {
	const job = "run key --ttl 1h --min-hold 1h "
	bothWays(t, func(t *testing.T, first, second version) {
		n := startNodes(t)
		n.redlock(t, first, 0, job+"-- true")
		n.redlock(t, second, exitHeld, job+"-- true")
		n.redlock(t, second, 0, "release key --force --yes")
		n.redlock(t, second, 0, job+"--wait 1m -- true")
	})
}

func TestReleasedTokensAreRecognizedAcrossVersions(t *testing.T) {
	bothWays(t, func(t *testing.T, first, second version) {
		n := connect(t, redistest.ForTest(t, 1))
		n.redlock(t, first, 0, "run key --ttl 1h --min-hold 1h -- true")
		require.Contains(t, n.redlock(t, current, 0, "status key"), "ended, kept until")
		heir := n.peer(t, second, polling)
		heir.send("resume", "app:key", n.clients[0].Get(t.Context(), "app:key").Val())
		require.Contains(t, heir.reply(), "lock lost")
	})
}

func TestTokensOfReadersAreRecognizedAcrossVersions(t *testing.T) {
	bothWays(t, func(t *testing.T, first, second version) {
		n := startNodes(t)
		_, token := n.peer(t, first, polling, "-shared").do("try", "app:key")
		n.awaitAll(t, "app:key")
		require.Contains(t, n.redlock(t, second, 0, "status key --json"), token)
		n.redlock(t, second, 0, "renew key --ttl 1h --token "+token)
		n.redlock(t, second, 0, "release key --token "+token)
		n.redlock(t, first, 0, "acquire key --ttl 1h --wait 1m")
	})
}
