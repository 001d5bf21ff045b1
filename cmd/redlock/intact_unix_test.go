//go:build unix

package main

import (
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/need"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestIntactLineOfAnErrorCanBePastedWithTLSAndARestrictedUser(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	rule := regexp.MustCompile(`(?m)^ACL SETUSER (locks .*)$`).FindStringSubmatch(readPage(t, "docs/nodes.md"))
	require.NotNil(t, rule)
	user := strings.Fields("--user " + strings.Replace(rule[1], "~*", "~app:* ~{app:*", 1))
	for _, shell := range [][]string{{"sh", "-c"}, {"pwsh", "-NoProfile", "-NonInteractive", "-Command"}} {
		t.Run(shell[0], func(t *testing.T) {
			if _, err := exec.LookPath(shell[0]); err != nil {
				t.Skip(err)
			}
			t.Parallel()
			pair := redistest.CertificateForTest(t, "nodes.example")
			var nodes []string
			for range 3 {
				server, addr := redistest.TLSForTest(t, pair, user...)
				require.NoError(t, server.Kill())
				require.NoError(t, server.Restart())
				nodes = append(nodes, "rediss://"+addr+"/3")
			}
			dir := t.TempDir()
			authority := filepath.Join(dir, "our $authority.pem") // each shell needs quotes for it
			require.NoError(t, os.Symlink(pair.Cert, authority))
			require.NoError(t, os.Symlink(roletest.Program(), filepath.Join(dir, "redlock")))
			i := invocation{env: map[string]string{"REDLOCK_USERNAME": "locks", "REDLOCK_PASSWORD": "secret"}}
			acquire := []string{
				"acquire", "job", "--ttl", "1h", "--nodes", strings.Join(nodes, ","), "--prefix", "app:", "--node-timeout", "20s",
				"--cacert", authority, "--cert", pair.Cert, "--key", pair.Key, "--sni", "nodes.example",
			}

			line := offeredLine(t, i.run(t, acquire...))
			require.NotContains(t, line, "secret")
			pasted := exec.CommandContext(t.Context(), shell[0], append(shell[1:], line)...)
			pasted.Env = append(redlockCommand("", "").Env, "REDLOCK_USERNAME=locks", "REDLOCK_PASSWORD=secret",
				"PATH="+dir+":"+os.Getenv("PATH"), "POWERSHELL_TELEMETRY_OPTOUT=1", "POWERSHELL_UPDATECHECK=Off")
			output, err := pasted.CombinedOutput()
			require.NoError(t, err, "%s\n%s", line, output)
			require.Equal(t, 3, strings.Count(string(output), "declared intact"), "%s\n%s", line, output)
			got := i.run(t, acquire...)
			require.Zero(t, got.status, got.err)
		})
	}
}

func TestTheManualsLineForTestsDeclaresItsServer(t *testing.T) {
	t.Parallel()
	need.Program(t, "redis-cli")
	lines := regexp.MustCompile(`(?m)^redis-cli .*`+intactKey+`.*$`).FindAllString(readPage(t, "docs/use.md"), -1)
	require.Len(t, lines, 1)
	server := redistest.FreshForTest(t, 1)[0]
	_, port, err := net.SplitHostPort(server.Addr())
	require.NoError(t, err)
	job := []string{"run", "job", "--ttl", "10m", "--", roletest.Program(), "0"}
	offeredLine(t, runRedlock(t, server.URL(), "exit", job...))

	output, err := exec.CommandContext(t.Context(), "sh", "-c", "alias redis-cli='redis-cli -p "+port+"'\n"+lines[0]).CombinedOutput()
	require.NoError(t, err, "%s", output)
	require.Equal(t, "OK\n", string(output))
	require.Equal(t, outcome{}, runRedlock(t, server.URL(), "exit", job...))
}

func TestTheManualsLineForAFirstDeployDeclaresEachKindOfNode(t *testing.T) {
	t.Parallel()
	need.Program(t, "sed")
	lines := regexp.MustCompile(`(?m)^redlock intact \$\(.*$`).FindAllString(readPage(t, "docs/safety.md"), -1)
	require.Len(t, lines, 1)
	fresh := func(n int, suffix string) func(*testing.T) string {
		return func(t *testing.T) string {
			return strings.Join(redistest.URLs(redistest.FreshForTest(t, n)), suffix+",") + suffix
		}
	}
	for name, c := range map[string]struct {
		start  func(*testing.T) (nodes string)
		prefix string
	}{
		"one server":     {start: fresh(1, "")},
		"two servers":    {start: fresh(2, "")}, // a quorum needs both
		"a database":     {start: fresh(1, "/3")},
		"a prefix":       {start: fresh(1, ""), prefix: "app: "},
		"a Unix socket":  {start: startOnSocket},
		"a Sentinel URL": {start: func(t *testing.T) string { return redistest.SentinelSetForTest(t).URL() }},
		"a Cluster URL":  {start: func(t *testing.T) string { return redistest.ShardedClusterForTest(t, 2).URL() }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes, line := c.start(t), lines[0]
			acquire := []string{"acquire", "job", "--ttl", "1h"} // even a server that looks old is younger
			if c.prefix != "" {
				line = strings.ReplaceAll(line, "redlock intact", "redlock intact --prefix '"+c.prefix+"'")
				acquire = append(acquire, "--prefix", c.prefix)
			}
			offeredLine(t, runRedlock(t, nodes, "", acquire...))

			dir := t.TempDir()
			require.NoError(t, os.Symlink(roletest.Program(), filepath.Join(dir, "redlock")))
			pasted := exec.CommandContext(t.Context(), "sh", "-c", line)
			pasted.Env = append(redlockCommand(nodes, "").Env, "PATH="+dir+":"+os.Getenv("PATH"))
			output, err := pasted.CombinedOutput()
			require.NoError(t, err, "%s", output)
			got := runRedlock(t, nodes, "", acquire...)
			require.Zero(t, got.status, got.err)
		})
	}
}

// startOnSocket starts a fresh server, and returns the URL of its socket, whose path has a blank.
func startOnSocket(t *testing.T) string {
	dir, err := os.MkdirTemp("", "a b") // the name of t.TempDir can be too long for a socket
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	socket := url.URL{Scheme: "unix", Path: filepath.Join(dir, "redis.sock")}
	redistest.FreshForTest(t, 1, "--unixsocket", socket.Path)
	return socket.String()
}
