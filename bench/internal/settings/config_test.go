package settings

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/nodes"
	"github.com/redlock-go/redlock/internal/test/tempfile"
)

func TestNodesOfTheEnvironmentAreNotMeasuredUnasked(t *testing.T) {
	for name, value := range map[string]string{"REDLOCK_NODES": "a:1", "REDLOCK_CONFIG": tempfile.With(t, "nodes: a:1")} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, value)
			s, err := Parse(nil)
			require.NoError(t, err)
			require.Zero(t, s.Config)
			require.Len(t, s.Notices, 1)
			require.Contains(t, s.Notices[0], name)
		})
	}
}

func TestNodesComeFromTheFlagTheFileOrTheEnvironment(t *testing.T) {
	t.Setenv("REDLOCK_NODES", "env:1")
	for _, c := range []struct{ file, flag, want string }{
		{"tls: true", "", "rediss://env:1"},
		{"nodes: [env:1]", "", "redis://env:1"},
		{"nodes: [file:1]\ntls: true\npassword: p", "flag:1", "rediss://:p@flag:1"},
	} {
		args := []string{"-config", tempfile.With(t, c.file)}
		if c.flag != "" {
			args = append(args, "-nodes", c.flag)
		}
		s, err := Parse(args)
		require.NoError(t, err, c.file)
		require.Equal(t, []string{c.want}, s.Config.Nodes)
	}
	_, err := Parse([]string{"-config", tempfile.With(t, "nodes: [file:1]")})
	require.ErrorContains(t, err, "line 1: nodes: REDLOCK_NODES names other nodes")
}

func TestPasswordFileAlsoGoesWithNodesOfTheFlag(t *testing.T) {
	t.Setenv("REDLOCK_PASSWORD_FILE", tempfile.With(t, "p\r\n"))
	s, err := Parse([]string{"-nodes", "a:1"})
	require.NoError(t, err)
	require.Equal(t, []string{"redis://:p@a:1"}, s.Config.Nodes)
}

func TestTTLStaysWithinTheMaxTTLOfTheFile(t *testing.T) {
	file := tempfile.With(t, "nodes: a:1\nmax-ttl: 5s")
	s, err := Parse([]string{"-config", file})
	require.NoError(t, err)
	require.Equal(t, 5*time.Second, s.TTL)
	_, err = Parse([]string{"-config", file, "-ttl", "6s"})
	require.ErrorContains(t, err, "line 2: max-ttl: -ttl 6s is above it")
	_, err = Parse([]string{"-config", file, "-hold", "6s"})
	require.ErrorContains(t, err, "not shorter than the ttl of 5s")
}

func TestTheFlagSetsTheNodeTimeoutOfAllKindsOfNodes(t *testing.T) {
	file := tempfile.With(t, "nodes: a:1\nnode-timeout: 5s")
	for _, args := range [][]string{{"-config", file}, {"-nodes", "a:1"}, {"-embed"}} {
		s, err := Parse(append(args, "-node-timeout", "1s"))
		require.NoError(t, err)
		set, err := nodes.Open(s.Nodes())
		require.NoError(t, err)
		require.Equal(t, time.Second, set.Config().NodeTimeout, args)
		require.NoError(t, set.Stop())
	}
}

func TestAListThatReplacesAnotherIsWarnedOf(t *testing.T) {
	for _, args := range [][]string{
		{"-nodes", "a:1", "-nodes", "b:1", "-nodes", "c:1"}, {"-rtt", "1ms", "-rtt", "2ms"}, {"-fault", "cut:0@1s", "-fault", "cut:1@1s"},
	} {
		s, err := Parse(args)
		require.NoError(t, err)
		require.Len(t, s.Notices, 1)
		require.Contains(t, s.Notices[0], "only the last "+args[0])
	}
}
