package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child"
	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// innerRoleVariable names the role of the command that `redlock run` runs.
const innerRoleVariable = "REDLOCK_TEST_INNER_ROLE"

func init() {
	roletest.Roles["redlock"] = func([]string) {
		keeperEnv = func() []string { return append(roletest.Playing("redlock"), roletest.Variable+"=redlock") }
		_ = os.Setenv(roletest.Variable, os.Getenv(innerRoleVariable))
		main()
	}
	roletest.Roles["lockenv"] = func([]string) {
		for _, name := range []string{"REDLOCK_KEY", "REDLOCK_TOKEN", "REDLOCK_FENCE", "REDLOCK_OUTER_TOKENS"} {
			value, set := os.LookupEnv(name)
			fmt.Println(name, set, value)
		}
	}
	roletest.Roles["critical"] = func(args []string) { // tells when it is at work
		note := func(what string) {
			log, err := os.OpenFile(args[0], os.O_APPEND|os.O_WRONLY, 0)
			if err != nil {
				os.Exit(99)
			}
			_, _ = log.WriteString(what + "\n")
			_ = log.Close()
		}
		note("begin")
		time.Sleep(100 * time.Millisecond) // the work
		note("end")
	}
	roletest.Roles["copy and exit"] = func(args []string) {
		roletest.Roles["copy"](nil)
		roletest.Roles["exit"](args)
	}
	roletest.Roles["stubborn"] = func([]string) {
		signal.Ignore(syscall.SIGTERM, os.Interrupt)
		fmt.Println(os.Getpid())
		time.Sleep(time.Hour)
	}
}

// shortTTL is for tests that wait for a renewal or for the end of a lock. With the least TTL, a stall of half a
// second would end the lock before the test has done its part.
const shortTTL = 3 * time.Second

// redlockCommand is the program under test, as a process of its own. It is patient with its nodes.
func redlockCommand(nodes, innerRole string, args ...string) *exec.Cmd {
	c := exec.Command(roletest.Program(), args...)
	c.Env = append(roletest.Playing("redlock"), innerRoleVariable+"="+innerRole, "REDLOCK_NODES="+nodes, "REDLOCK_CONFIG="+filepath.Join("testdata", "patient.yaml"),
		"REDLOCK_PASSWORD=", "REDLOCK_FENCE=of an outer lock")
	return c
}

// runRedlock runs it to its end.
func runRedlock(t *testing.T, nodes, innerRole string, args ...string) outcome {
	t.Helper()
	var out, err bytes.Buffer
	c := redlockCommand(nodes, innerRole, args...)
	c.Stdout, c.Stderr = &out, &err
	_ = c.Run() // the status tells
	require.NotNil(t, c.ProcessState, "not started")
	t.Logf("redlock said: %s", &err)
	return outcome{c.ProcessState.ExitCode(), out.String(), err.String()}
}

// withMessages makes a failed test show the messages of c, unless the test reads them itself. They go to a file, because Wait
// would wait for all processes that have inherited a pipe.
func withMessages(t *testing.T, c *exec.Cmd) *exec.Cmd {
	if c.Stderr != nil {
		return c
	}
	file, err := os.CreateTemp("", "messages")
	require.NoError(t, err)
	c.Stderr = file
	t.Cleanup(func() {
		said, _ := os.ReadFile(file.Name())
		t.Logf("redlock said: %s", said)
		_, _ = file.Close(), os.Remove(file.Name())
	})
	return c
}

// startWithOutput starts it, and returns what it and its command print. Reading ends when both have
// ended.
func startWithOutput(t *testing.T, c *exec.Cmd) *bufio.Reader {
	t.Helper()
	r, w, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() { _ = r.Close() })
	_ = r.SetReadDeadline(time.Now().Add(roletest.Patience)) // where pipes cannot have one, the test's own limit is left
	c.Stdout = w
	err = withMessages(t, c).Start()
	require.NoError(t, w.Close())
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Process.Kill() })
	return bufio.NewReader(r)
}

// startCopying starts a redlock whose command copies its input, and returns when that command runs.
func startCopying(t *testing.T, c *exec.Cmd) (stdin io.Closer) {
	t.Helper()
	input, err := c.StdinPipe()
	require.NoError(t, err)
	_, err = io.WriteString(input, "ready\n")
	require.NoError(t, err)
	require.Equal(t, "ready\n", roletest.ReadLine(t, startWithOutput(t, c)))
	return input
}

// awaitExit waits for a redlock that must end by itself.
func awaitExit(t *testing.T, c *exec.Cmd) {
	t.Helper()
	ended := make(chan struct{})
	go func() {
		_ = c.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(roletest.Patience):
		_ = c.Process.Kill()
		require.FailNow(t, "it does not end")
	}
}

// takeAway deletes a held key from all nodes. It waits until each has it, because a SET that came after the deletion
// could help the holder to heal the others.
func takeAway(t *testing.T, key string, servers []*miniredis.Miniredis) {
	t.Helper()
	for _, s := range servers {
		require.Eventually(t, func() bool { return s.Exists(key) }, roletest.Patience, time.Millisecond)
	}
	for _, s := range servers {
		s.FlushAll()
	}
}

func nodeList(servers []*redistest.Server) string {
	return strings.Join(redistest.URLs(servers), ",")
}

// behindProxies returns a proxy for each server, and the list of nodes that leads through them.
func behindProxies(t *testing.T, servers []*redistest.Server) (proxies []*redistest.Proxy, nodes string) {
	var addrs []string
	for _, s := range servers {
		p := redistest.ProxyForTest(t, s.Addr())
		proxies = append(proxies, p)
		addrs = append(addrs, p.Addr())
	}
	return proxies, strings.Join(addrs, ",")
}

// client speaks to a node beside everything that is tested.
func client(t *testing.T, addr string) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: addr, Protocol: 2, DisableIdentity: true})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestRunPassesTheStatusOfTheCommandOn(t *testing.T) {
	_, i := embedded(t, 3)
	nodes := i.env["REDLOCK_NODES"]
	for _, want := range []int{0, 1, 3, 255} {
		assert.Equal(t, outcome{want, "", ""}, runRedlock(t, nodes, "exit", "run", "job", "--", roletest.Program(), strconv.Itoa(want)))
	}
	got := runRedlock(t, nodes, "", "run", "job", "--", filepath.Join(t.TempDir(), "missing"))
	assert.Equal(t, child.ExitNotFound, got.status)
	assert.Equal(t, 1, strings.Count(got.err, "\n"), got.err)
	got = runRedlock(t, nodes, "", "run", "job", "--", "no-such-command-anywhere")
	assert.Equal(t, child.ExitNotFound, got.status)
	assert.Contains(t, got.err, "no-such-command-anywhere")
}

func TestRunRefusesATTLAboveTheLongest(t *testing.T) {
	_, i := embedded(t, 3)
	got := runRedlock(t, i.env["REDLOCK_NODES"], "exit", "run", "--max-ttl", "10s", "job", "--", roletest.Program(), "0")
	assert.Equal(t, cli.ExitUsage, got.status)
	assert.Contains(t, got.err, "ttl 20s is above the 10s of --max-ttl")
}

func TestRunReleasesTheLockInEveryCase(t *testing.T) {
	servers, i := embedded(t, 3)
	for _, args := range [][]string{
		{"run", "job", "--", roletest.Program(), "0"},
		{"run", "job", "--", roletest.Program(), "3"},
		{"run", "job", "--", "no-such-command-anywhere"},
	} {
		runRedlock(t, i.env["REDLOCK_NODES"], "exit", args...)
		unlocked(t, "job", servers, args)
	}
}

func TestAShortJobThatTwoMachinesStartRunsOnce(t *testing.T) {
	servers, i := embedded(t, 3)
	run := func(status string, flags ...string) outcome {
		args := append(append([]string{"run", "--exit-held", "0"}, flags...), "job", "--", roletest.Program(), status)
		return runRedlock(t, i.env["REDLOCK_NODES"], "exit", args...)
	}
	assert.Equal(t, outcome{3, "", ""}, run("3"))
	assert.Equal(t, outcome{4, "", ""}, run("4"), "a job that failed can be tried again")
	for _, s := range servers {
		s.ClockTTL(false) // a busy machine may need more than the second
	}
	assert.Zero(t, run("0").status)
	require.GreaterOrEqual(t, holders("job", servers), 2)
	assert.Less(t, servers[0].TTL("job"), 2*time.Second)
	assert.Equal(t, outcome{}, run("5"), "the second machine is late")
	for _, s := range servers {
		s.FlushAll()
	}
	assert.Equal(t, 5, run("5", "--min-hold", "0s").status)
	assert.Zero(t, run("0", "--min-hold", "0s").status)
	unlocked(t, "job", servers, "somebody has chosen")
	assert.Equal(t, 5, run("5", "--min-hold", "1m").status)
	assert.Equal(t, outcome{}, run("5"), "with --min-hold a job that failed keeps the key too")
}

func TestRunTellsTheCommandItsLock(t *testing.T) {
	_, i := embedded(t, 3)
	got := runRedlock(t, i.env["REDLOCK_NODES"], "lockenv", "run", "--prefix", "app:", "job", "--", roletest.Program())
	assert.Zero(t, got.status, got.err)
	assert.Regexp(t, `^REDLOCK_KEY true job\r?\nREDLOCK_TOKEN true \S+:\d+/[\w-]{22}\r?\nREDLOCK_FENCE false \r?\n`+
		`REDLOCK_OUTER_TOKENS false \r?\n$`, got.out)
	got = runRedlock(t, i.env["REDLOCK_NODES"], "lockenv", "run", "--fence", "job", "--", roletest.Program())
	assert.Regexp(t, `REDLOCK_FENCE true \d{16}\r?\n`, got.out)
}

func TestRunSaysByItsStatusWhyTheCommandDidNotRun(t *testing.T) {
	t.Parallel()
	servers, i := embedded(t, 3)
	nodes := i.env["REDLOCK_NODES"]
	put(t, "job", token, time.Minute, servers...)
	got := runRedlock(t, nodes, "exit", "run", "job", "--", roletest.Program(), "0")
	assert.Equal(t, cli.ExitHeld, got.status)
	assert.Regexp(t, `^redlock: "job" is held by web1:4711 for another (1m|\d\d(\.\d)?s), longer if it is renewed \(--wait forever waits until it is free\)\n$`, got.err)
	got = runRedlock(t, nodes, "exit", "run", "--wait", "50ms", "job", "--", roletest.Program(), "0")
	assert.Contains(t, got.err, "(--wait forever waits until it is free)", "true also after a wait")
	got = runRedlock(t, nodes, "exit", "run", "--wait", "50ms", "--exit-held", "0", "job", "--", roletest.Program(), "3")
	assert.Equal(t, outcome{}, got, "no failure, no message")

	got = runRedlock(t, nodes, "exit", "run", "--wait", "0s", "job", "--", roletest.Program(), "0")
	assert.Equal(t, cli.ExitHeld, got.status, "0s is not for ever")

	// The port of a closed node could go to a node of another test, but these are reserved.
	down := func() string { return "127.0.0.1:" + redistest.PortForTest(t) }
	nodes = strings.Join([]string{down(), servers[1].Addr(), down()}, ",")
	got = runRedlock(t, nodes, "exit", "run", "free", "--", roletest.Program(), "0")
	assert.Equal(t, cli.ExitNoQuorum, got.status)
	assert.Regexp(t, `^redlock: acquire "free": no quorum.*\(redlock check says what is wrong with the nodes\)\n$`, got.err)
	got = runRedlock(t, nodes, "exit", "run", "--exit-no-quorum", "7", "free", "--", roletest.Program(), "0")
	assert.Equal(t, 7, got.status)
}

func TestForeverIsLongerThanAnyLimit(t *testing.T) {
	t.Parallel()
	servers, i := embedded(t, 3)
	// The key of a holder that has crashed. The library's own limit of waiting is 750 ms.
	put(t, "job", token, 1500*time.Millisecond, servers...)
	got := runRedlock(t, i.env["REDLOCK_NODES"], "exit", "run", "--wait", "forever", "job", "--", roletest.Program(), "3")
	assert.Equal(t, outcome{3, "", ""}, got)
}

func TestRunEndsTheCommandWhenItsLockIsTakenAway(t *testing.T) {
	t.Parallel()
	servers, i := embedded(t, 3)
	nodes := i.env["REDLOCK_NODES"]
	for _, test := range []struct {
		flags  []string
		status int
	}{
		{nil, cli.ExitLost},
		{[]string{"--exit-lost", "9"}, 9},
	} {
		var errText bytes.Buffer
		args := append([]string{"run", "--ttl", shortTTL.String(), "--grace", "0s"}, test.flags...)
		c := redlockCommand(nodes, "stubborn", append(args, "job", "--", roletest.Program())...)
		c.Stderr = &errText
		output := startWithOutput(t, c)
		roletest.ReadLine(t, output)
		takeAway(t, "job", servers)
		awaitExit(t, c)
		assert.Equal(t, test.status, c.ProcessState.ExitCode())
		assert.Regexp(t, `^redlock: renew "job": lock lost: .*; the command is asked to stop, and killed in 0s\n$`, errText.String())
	}
}

func TestRunReportsALossThatOnlyTheReleaseFinds(t *testing.T) {
	for _, test := range []struct {
		flags, jobStatus string
		want             int
	}{
		{"", "0", cli.ExitLost},
		{"--exit-lost 9", "3", 9},
		{"--exit-held 0", "0", cli.ExitLost},
		{"--exit-held 0", "3", cli.ExitLost},
		{"--min-hold 5m", "0", cli.ExitLost},
		{"--holders 2 --fence", "0", cli.ExitLost},
		{"--wait forever second-key", "0", cli.ExitLost},
	} {
		servers, i := embedded(t, 1)
		var errText bytes.Buffer
		args := append(strings.Fields("run --ttl 1h "+test.flags), "job", "--", roletest.Program(), test.jobStatus)
		c := redlockCommand(i.env["REDLOCK_NODES"], "copy and exit", args...)
		c.Stderr = &errText
		stdin := startCopying(t, c)
		servers[0].FlushAll()
		require.NoError(t, stdin.Close())
		_ = c.Wait()
		assert.Equal(t, test.want, c.ProcessState.ExitCode(), test)
		assert.Regexp(t, `^redlock: release .*lock lost.*may have run at the same time\n$`, errText.String(), test)
	}
}

func TestRunTellsAReleaseThatTooFewNodesConfirmed(t *testing.T) {
	servers, i := embedded(t, 3)
	var errText bytes.Buffer
	c := redlockCommand(i.env["REDLOCK_NODES"], "copy", "run", "job", "--", roletest.Program())
	c.Stderr = &errText
	stdin := startCopying(t, c)
	servers[0].Close()
	servers[1].Close()
	require.NoError(t, stdin.Close())
	assert.NoError(t, c.Wait(), "the command had ended before")
	assert.Regexp(t, `^redlock: release "job": no quorum \(needs 2 of 3 nodes\): .*\(redlock check says what is wrong with the nodes\)\n$`, errText.String())
}

func TestRunEndsTheCommandWhenMaxHoldIsOver(t *testing.T) {
	t.Parallel()
	servers, i := embedded(t, 3)
	got := runRedlock(t, i.env["REDLOCK_NODES"], "stubborn",
		"run", "--ttl", shortTTL.String(), "--max-hold", "3600ms", "job", "--", roletest.Program())
	assert.Equal(t, cli.ExitLost, got.status)
	assert.Regexp(t, "by --max-hold of 3.6s|MaxHold of 3.6s is over", got.err) // the second if a busy machine was late
	unlocked(t, "job", servers)
}

func TestRealServersRunOneCommandAtATime(t *testing.T) {
	servers := redistest.ForTest(t, 5)
	log := filepath.Join(t.TempDir(), "log")
	require.NoError(t, os.WriteFile(log, nil, 0o600))
	var all []*exec.Cmd
	for range 4 {
		c := redlockCommand(nodeList(servers), "critical", "run", "--wait", "forever", "job", "--", roletest.Program(), log)
		c.Stderr = os.Stderr
		require.NoError(t, withMessages(t, c).Start())
		all = append(all, c)
	}
	for _, c := range all {
		assert.NoError(t, c.Wait())
	}
	text, err := os.ReadFile(log)
	require.NoError(t, err)
	assert.Equal(t, strings.Repeat("begin\nend\n", 4), string(text))
}

func TestRealServersOfTwoRunsThatDoNotWaitOneIsRefused(t *testing.T) {
	servers := redistest.ForTest(t, 5)
	first := redlockCommand(nodeList(servers), "copy", "run", "job", "--", roletest.Program())
	stdin := startCopying(t, first)
	got := runRedlock(t, nodeList(servers), "exit", "run", "job", "--", roletest.Program(), "0")
	assert.Equal(t, cli.ExitHeld, got.status)
	require.NoError(t, stdin.Close())
	assert.NoError(t, first.Wait())
	got = runRedlock(t, nodeList(servers), "exit", "run", "job", "--", roletest.Program(), "0")
	assert.Zero(t, got.status, got.err)
}

func TestRunSaysWhatToDoWithTheFlagsOfFlockThatItLacks(t *testing.T) {
	for flag, want := range map[string]string{
		"-c": "-- sh -c", "--command": "-- sh -c",
		"--no-fork": "unknown flag --no-fork", "-u": "unknown flag -u",
	} {
		got := invocation{}.run(t, "run", "job", flag, "echo hello")
		assert.Equal(t, cli.ExitUsage, got.status, flag)
		assert.Contains(t, got.err, want)
	}
}

func TestRunAcceptsTheFlagsOfFlock(t *testing.T) {
	servers, i := embedded(t, 3)
	put(t, "job", token, time.Hour, servers...)
	for flags, want := range map[string]int{
		"--timeout .05 --conflict-exit-code 8": 8, "--nb --conflict-exit-code=7": 7, "--nonblocking --timeout 5": cli.ExitUsage,
		"-xn -E 9": 9, "-en -E 9": 9, "-e -s": cli.ExitUsage, "-w .05 -E 9": 9, "-n -w 5": cli.ExitUsage, "-x --holders 2": cli.ExitUsage,
	} {
		args := append(strings.Fields("run "+flags), "job", "--", roletest.Program(), "0")
		got := runRedlock(t, i.env["REDLOCK_NODES"], "exit", args...)
		assert.Equal(t, want, got.status, "%s: %s", flags, got.err)
	}
}
