package main

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child"
	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/test/need"
)

func TestMain(m *testing.M) {
	// The default is set before the flags are parsed, so -parallel still decides.
	// Under the race detector the nodes in memory are too slow to serve that many tests at once.
	if runtime.GOOS != "windows" && !raceDetector {
		_ = flag.Set("test.parallel", "12") // the parallel tests mostly wait
	}
	debug.SetGCPercent(400) // the nodes in memory make much garbage with each script
	if os.Getenv(roletest.Variable) == "" {
		need.Shell()
	}
	roletest.Main(m)
}

// invocation is one run of the program inside the test.
type invocation struct {
	env   map[string]string
	input string
	asks  bool
}

// outcome is what it came to.
type outcome struct {
	status   int
	out, err string
}

func (i invocation) run(t *testing.T, args ...string) outcome {
	t.Helper()
	env := map[string]string{"REDLOCK_CONFIG": filepath.Join("testdata", "patient.yaml")} // not the one of whoever runs the tests
	for name, value := range i.env {
		env[name] = value
	}
	var out, err bytes.Buffer
	a := &cli.App{In: strings.NewReader(i.input), Out: &out, Err: &err, Asks: i.asks, Getenv: func(name string) string { return env[name] }}
	status := execute(a, args)
	t.Logf("redlock said: %s", &err)
	return outcome{status, out.String(), err.String()}
}

// embedded starts n nodes inside the test and returns them with an invocation on them.
func embedded(t *testing.T, n int) ([]*miniredis.Miniredis, invocation) {
	t.Helper()
	servers := make([]*miniredis.Miniredis, n)
	addrs := make([]string, n)
	for i := range servers {
		servers[i] = miniredis.RunT(t)
		servers[i].ClockTTL(true)
		addrs[i] = servers[i].Addr()
	}
	return servers, invocation{env: map[string]string{"REDLOCK_NODES": strings.Join(addrs, ",")}}
}

// put stores a token on nodes, as a plain SET does; no ttl means no expiry.
func put(t *testing.T, key, token string, ttl time.Duration, servers ...*miniredis.Miniredis) {
	t.Helper()
	for _, s := range servers {
		require.NoError(t, s.Set(key, token))
		if ttl != 0 {
			s.SetTTL(key, ttl)
		}
	}
}

func TestEveryCommandShowsExamplesForBothShells(t *testing.T) {
	root := command((&cli.App{Getenv: os.Getenv}))
	for _, c := range append([]*cobra.Command{root}, root.Commands()...) {
		if c.Name() == "completion" || c.Name() == "help" || c.Name() == "version" || c.Hidden {
			continue
		}
		args := []string{c.Name(), "--help"}
		if c == root {
			args = []string{"--help"}
		}
		got := invocation{}.run(t, args...)
		assert.Zero(t, got.status)
		assert.Empty(t, got.err)
		assert.Regexp(t, `(?s)  sh: .*redlock .*  PowerShell: .*redlock `, got.out, c.Name())
		for line := range strings.Lines(c.Long) {
			assert.LessOrEqual(t, len([]rune(line)), 100, "%s: %s", c.Name(), line)
		}
	}
}

func TestCompletionsAreThere(t *testing.T) {
	for _, shell := range []string{"bash", "zsh", "fish", "powershell"} {
		got := invocation{}.run(t, "completion", shell)
		assert.Zero(t, got.status)
		assert.Contains(t, got.out, "redlock")
	}
}

func TestNoFileNamesAreOfferedForKeys(t *testing.T) {
	for words, want := range map[string]string{
		"status": ":4\n", "acquire a": ":4\n", "run": ":4\n", "run job --": ":0\n", "status --restart-guard": "auto\nstrict\nbrief\noff\n:4\n",
	} {
		got := invocation{}.run(t, append(append([]string{"__complete"}, strings.Fields(words)...), "")...)
		assert.Equal(t, want, got.out, words)
	}
}

func TestWrongArgumentsAreOneLineWithWhereToRead(t *testing.T) {
	const noCommand = "redlock: no such command; the commands are acquire, check, completion, help, intact, release, renew, run, status, " +
		"ttl, version (see redlock --help)\n"
	for _, test := range []struct{ args, text string }{
		{"statu", noCommand},
		{"help chek", noCommand},
		{"stauts --json", noCommand},
		{"rnu --ttl 5s a -- true", noCommand},
		{"unlock a", noCommand},
		{"completion tcsh", "redlock: no such command; the commands are bash, fish, powershell, zsh (see redlock completion --help)\n"},
		{"redis://:secret@10.0.0.1:6379", noCommand},
		{"status --watch --every 1ms a", "redlock: --every 1ms is below 100ms (see redlock status --help)\n"},
		{"ttl a b", "redlock: too many arguments: redlock ttl KEY [flags] (see redlock ttl --help)\n"},
		{"release a", "redlock: give either --token or --force (see redlock release --help)\n"},
		{"release a --force --token x", "redlock: give either --token or --force (see redlock release --help)\n"},
		{"run a true", "redlock: the command must follow after --: redlock run [flags] KEY… -- command args… (see redlock run --help)\n"},
		{"run a --", "redlock: the command is missing after --: redlock run [flags] KEY… -- command args… (see redlock run --help)\n"},
		{"run --ttl 900ms a -- true", "redlock: --ttl 900ms is below 1s (see redlock run --help)\n"},
		{"run --ttl 3s --grace 1001ms a -- true", "redlock: --grace 1.001s is outside 0s … 1s, a third of the ttl (see redlock run --help)\n"},
		{"run --grace -1s a -- true", "redlock: --grace -1s is outside 0s … 6.667s, a third of the ttl (see redlock run --help)\n"},
		{"run --exit-lost -1 a -- true", "redlock: --exit-lost -1 is outside 0 … 255 (see redlock run --help)\n"},
		{"run --wait soon a -- true", "redlock: --wait takes a time like 30s, 5m or 24h, or forever (see redlock run --help)\n"},
		{"run --wait -1s a -- true", "redlock: --wait takes a time like 30s, 5m or 24h, or forever (see redlock run --help)\n"},
		{"acquire --ttl 5s --wait -1s a", "redlock: --wait takes a time like 30s, 5m or 24h, or forever (see redlock acquire --help)\n"},
		{"run --exit-held 256 a -- true", "redlock: --exit-held 256 is outside 0 … 255 (see redlock run --help)\n"},
		{"status -nodes=redis://:secret@10.0.0.1 a", "redlock: -nodes needs two dashes: write --nodes (see redlock status --help)\n"},
		{"run -shared a -- true", "redlock: -shared needs two dashes: write --shared (see redlock run --help)\n"},
		{"run -wait 5s a -- true", "redlock: -wait needs two dashes: write --wait (see redlock run --help)\n"},
		{"run --tll 5s a -- ./job -wait", "redlock: unknown flag --tll (see redlock run --help)\n"},
		{"/var/lock/a true", noCommand},
		{"run --min-hold 1d a -- true", "redlock: --min-hold takes a time like 30s, 5m or 24h (see redlock run --help)\n"},
		{"run --wait 2w a -- true", "redlock: --wait takes a time like 30s, 5m or 24h, or forever (see redlock run --help)\n"},
		{"status -psecret a", "redlock: unknown flag -p (see redlock status --help)\n"},
		{"status --password=secret a", "redlock: unknown flag --password (see redlock status --help)\n"},
		{"status --redis://:secret@10.0.0.1 a", "redlock: a flag is not understood (see redlock status --help)\n"},
		{"status --=redis://:secret@10.0.0.1 a", "redlock: a flag is not understood (see redlock status --help)\n"},
		{"status --node-timeout redis://:secret@10.0.0.1 a", "redlock: --node-timeout takes a time like 30s, 5m or 24h (see redlock status --help)\n"},
		{"status --json=secret a", "redlock: --json takes true or false (see redlock status --help)\n"},
		{"run --exit-held secret a -- true", "redlock: --exit-held takes a number (see redlock run --help)\n"},
		{"run --tll 5s a -- true", "redlock: unknown flag --tll (see redlock run --help)\n"},
		{"status a:redlock-fence", "redlock: key \"a:redlock-fence\": redlock keeps names that end in \":redlock-fence\" for itself\n"},
		{"status a --nodes", "redlock: --nodes needs a value (see redlock status --help)\n"},
		{"run --max-hold 5s --ttl 10s a -- true", "redlock: --max-hold 5s is below --ttl 10s (see redlock run --help)\n"},
		{"run --max-hold 500ms a -- true", "redlock: --max-hold 500ms is below 1s (see redlock run --help)\n"},
		{"run --min-hold -1s a -- true", "redlock: --min-hold -1s is below 0s (see redlock run --help)\n"},
		{"run --ttl 9000h a -- true", "redlock: ttl 9000h is outside 10ms … 366 days\n"},
		{"run --owner=a\x00b a -- true", "redlock: --owner: \"a\\x00b\" must be non-empty, without spaces and control characters, and of 1,000 bytes at most\n"},
		{"run -- true", "redlock: a key is missing before --: redlock run [flags] KEY… -- command args… (see redlock run --help)\n"},
		{"run a b a -- true", "redlock: the key \"a\" is given twice (see redlock run --help)\n"},
		{"acquire a", "redlock: --ttl is missing (see redlock acquire --help)\n"},
		{"acquire a --ttl 5s -- true", "redlock: acquire takes no command after --; redlock run does (see redlock acquire --help)\n"},
		{"acquire --ttl 5s", "redlock: a key is missing: redlock acquire KEY… --ttl TIME [flags] (see redlock acquire --help)\n"},
		{"renew a --ttl 5s", "redlock: --token is missing (see redlock renew --help)\n"},
		{"-v run a -- true", "redlock: unknown flag -v; write a command before its flags (see redlock --help)\n"},
	} {
		if runtime.GOOS == "windows" {
			test.args = strings.Replace(test.args, "-- true", "-- cmd", 1)
		}
		t.Run(test.args, func(t *testing.T) {
			got := invocation{env: map[string]string{"REDLOCK_NODES": "127.0.0.1:1"}}.run(t, strings.Fields(test.args)...)
			assert.Equal(t, outcome{cli.ExitUsage, "", test.text}, got)
		})
	}
	got := invocation{}.run(t, "status", "")
	assert.Equal(t, cli.ExitUsage, got.status)
	assert.Contains(t, got.err, "a key is empty")
}

func TestExitStatusesAreWhatScriptsRelyOn(t *testing.T) {
	assert.Equal(t, []int{1, 64, 69, 70, 74, 75, 126, 127, 130},
		[]int{cli.ExitNo, cli.ExitUsage, cli.ExitNoQuorum, cli.ExitInternal, cli.ExitLost, cli.ExitHeld, child.ExitCannotExecute, child.ExitNotFound, cli.ExitInterrupted})
}

func TestNodesComeFromTheFlagTheEnvironmentOrTheFile(t *testing.T) {
	servers, _ := embedded(t, 3)
	config := filepath.Join(t.TempDir(), "config.yaml")
	require.NoError(t, os.WriteFile(config, []byte("nodes:\n  - redis://"+servers[2].Addr()+"\nprefix: 'app:'\nnode-timeout: 3s\n"), 0o600))
	i := invocation{env: map[string]string{"REDLOCK_CONFIG": config}}

	nodes := func(args ...string) string {
		got := i.run(t, append(args, "status", "--all-nodes", "job")...)
		require.Zero(t, got.status, got.err)
		return got.out
	}
	put(t, "app:job", "file", time.Minute, servers[2])
	assert.Contains(t, nodes(), servers[2].Addr()+": holds file")
	assert.Contains(t, nodes("--prefix", "other:"), servers[2].Addr()+": does not have it")
	assert.Contains(t, nodes("--prefix", ""), servers[2].Addr()+": does not have it")
	put(t, "job", "plain", time.Minute, servers[2])
	assert.Contains(t, nodes("--prefix", ""), servers[2].Addr()+": holds plain")

	got := i.run(t, "status", "--node-timeout", "1us", "job")
	assert.Contains(t, got.err, "--node-timeout: 1µs", "the flag comes before the file")

	i.env["REDLOCK_NODES"] = " " + servers[1].Addr() + " , " + servers[2].Addr()
	assert.Contains(t, nodes(), servers[1].Addr())
	assert.Contains(t, nodes(), servers[2].Addr())
	only := nodes("--nodes", servers[0].Addr())
	assert.Contains(t, only, servers[0].Addr())
	assert.NotContains(t, only, servers[1].Addr())

	i.env["REDLOCK_CONFIG"] = "" // the default one, which need not be there
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Setenv("AppData", t.TempDir())
	assert.Contains(t, nodes(), servers[1].Addr())
	t.Setenv("HOME", config) // of users that have none it is often a file
	assert.Contains(t, nodes(), servers[1].Addr())
}

func TestNodesThatCannotBeUsedAreNamedWithTheirSource(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing.yaml")
	for _, test := range []struct {
		name string
		env  map[string]string
		args []string
		text string
	}{
		{"none", nil, nil, "no nodes given"},
		{"a bad one", nil, []string{"--nodes", "10.0.0.1:6379,http://10.0.0.2"}, "--nodes: number 2: not of the form"},
		{"twice", map[string]string{"REDLOCK_NODES": "a:1,a:1"}, nil, "REDLOCK_NODES: number 1 and number 2: both are a:1"},
		{"no file", nil, []string{"--config", missing}, "config file: open " + missing},
		{"a URL as the file", nil, []string{"--config", "redis://:secret@a:1"}, "config file: open (a URL, which may have a password)"},
		{"a bad timeout", map[string]string{"REDLOCK_NODES": "a:1"}, []string{"--node-timeout", "1us"}, "--node-timeout: 1µs is outside"},
	} {
		t.Run(test.name, func(t *testing.T) {
			got := invocation{env: test.env}.run(t, append(test.args, "status", "job")...)
			assert.Equal(t, cli.ExitUsage, got.status)
			assert.Contains(t, got.err, test.text)
			assert.Equal(t, 1, strings.Count(got.err, "\n"))
		})
	}
}

func TestPasswordsAreTakenFromEverywhereButTheCommandLineAndNeverShown(t *testing.T) {
	servers, i := embedded(t, 2)
	for _, s := range servers {
		s.RequireUserAuth("locks", "se cret/#1")
		put(t, "job", "me", time.Minute, s)
	}
	addrs := servers[0].Addr() + "," + servers[1].Addr()
	inURLs := "redis://locks:se%20cret%2F%231@" + servers[0].Addr() + ",redis://locks:se%20cret%2F%231@" + servers[1].Addr()
	works := func(i invocation, args ...string) {
		t.Helper()
		got := i.run(t, append(args, "status", "job")...)
		assert.Zero(t, got.status, got.err)
		assert.Contains(t, got.out, "2 of 2")
	}
	works(invocation{env: map[string]string{"REDLOCK_NODES": inURLs}})
	works(invocation{env: map[string]string{"REDLOCK_NODES": inURLs, "REDLOCK_PASSWORD": "that of nodes without one"}})
	works(invocation{env: map[string]string{"REDLOCK_USERNAME": "locks", "REDLOCK_PASSWORD": "se cret/#1"}}, "--nodes", addrs)
	works(invocation{env: map[string]string{"REDLOCK_PASSWORD": "se cret/#1"}}, "--nodes", "redis://locks@"+servers[0].Addr()+",redis://locks@"+servers[1].Addr())
	config := filepath.Join(t.TempDir(), "config.yaml")
	require.NoError(t, os.WriteFile(config, []byte("nodes: ["+addrs+"]\nusername: locks\npassword: 'se cret/#1'\n"), 0o600))
	works(invocation{}, "--config", config)
	require.NoError(t, os.WriteFile(config, []byte("nodes: ["+addrs+"]\nusername: locks\n"), 0o600))
	works(invocation{env: map[string]string{"REDLOCK_PASSWORD": "se cret/#1"}}, "--config", config)

	refused := func(i invocation, args ...string) {
		t.Helper()
		got := i.run(t, append(args, "status", "job")...)
		assert.NotZero(t, got.status)
		assert.NotContains(t, got.err+got.out, "cret")
		assert.Equal(t, 1, strings.Count(got.err, "\n"), got.err)
	}
	refused(i)
	refused(i, "--nodes", inURLs)
	refused(i, "--nodes", "redis://locks:se cret@"+servers[0].Addr())
	refused(invocation{env: map[string]string{"REDLOCK_PASSWORD": "wrong secret"}}, "--nodes", addrs)
	refused(invocation{env: map[string]string{"REDLOCK_NODES": "redis://:s#ecret@10.0.0.1"}})
	refused(invocation{}, "--nodess", "redis://:secret@10.0.0.1")
	for _, text := range []string{"nodes: redis://:secret@" + servers[0].Addr() + "\n", "nodes:\n  - a:1\npasswort: secret\n", "password: [secret]\n", "password: 'secret\n", "node-timeout: secret\n"} {
		require.NoError(t, os.WriteFile(config, []byte(text), 0o600))
		refused(invocation{}, "--config", config)
	}
}
