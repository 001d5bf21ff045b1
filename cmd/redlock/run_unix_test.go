//go:build unix

package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child"
	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestRunOfAFileThatCannotBeExecutedSaysSo(t *testing.T) {
	_, i := embedded(t, 3)
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, []byte("#!/bin/sh\n"), 0o600))
	got := runRedlock(t, i.env["REDLOCK_NODES"], "", "run", "job", "--", file)
	assert.Equal(t, child.ExitCannotExecute, got.status)
	assert.Contains(t, got.err, "permission denied")

	got = runRedlock(t, i.env["REDLOCK_NODES"], "", "run", "job", "--", "./missing")
	assert.Equal(t, outcome{child.ExitNotFound, "", `redlock: exec: "./missing": no such file or directory` + "\n"}, got)
}

func TestRunPointsToAMissingInterpreter(t *testing.T) {
	_, i := embedded(t, 1)
	for script, want := range map[string]string{
		"#!/bin/sh\r\necho hello\r\n": "LF line endings", "#!/no/such/shell\n": "interpreter in its #! line",
	} {
		file := filepath.Join(t.TempDir(), "job")
		require.NoError(t, os.WriteFile(file, []byte(script), 0o700))
		got := runRedlock(t, i.env["REDLOCK_NODES"], "", "run", "job", "--", file)
		assert.Equal(t, child.ExitNotFound, got.status)
		assert.Contains(t, got.err, want)
	}
}

const answersUSR1 = `trap "echo heard" USR1; `

// startForJobControl starts a redlock whose script begins with answersUSR1 and prints "ready". It returns when redlock
// catches the signals of job control, which can be later than that line but is before it forwards any other signal.
func startForJobControl(t *testing.T, c *exec.Cmd) *bufio.Reader {
	t.Helper()
	output := startWithOutput(t, c)
	require.Equal(t, "ready\n", roletest.ReadLine(t, output))
	require.NoError(t, c.Process.Signal(syscall.SIGUSR1))
	require.Equal(t, "heard\n", roletest.ReadLine(t, output))
	return output
}

func TestWithoutATerminalRunForwardsTheSignalsThatServicesUse(t *testing.T) {
	_, i := embedded(t, 1)
	signals := []syscall.Signal{syscall.SIGWINCH, syscall.SIGALRM, syscall.SIGABRT, syscall.SIGTTIN, syscall.SIGTTOU, syscall.SIGCONT}
	if runtime.GOOS == "linux" {
		signals = append(signals, 37) // SIGRTMIN+3 stops systemd
	}
	for _, s := range signals {
		// It does not wait in read: if a signal comes just before that, dash runs the trap only after the next input.
		script := fmt.Sprintf(`ulimit -c 0; trap "exit 9" %d; echo ready; while :; do sleep .01; done`, s)
		c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "job", "--", "sh", "-c", answersUSR1+script)
		c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		startForJobControl(t, c)
		t.Log("sending", s)
		require.NoError(t, c.Process.Signal(s))
		awaitExit(t, c)
		assert.Equal(t, 9, c.ProcessState.ExitCode(), s)
	}
}

func TestWithoutATerminalTTINAndTTOUFreezeNoProcessOfTheJob(t *testing.T) {
	_, i := embedded(t, 1)
	const worker = `exec 3<&0; sh -c 'trap "" USR1; echo ready; read line' <&3 & until wait; do :; done`
	for name, trap := range map[string]string{
		"the command handles them": `trap "echo on" TTIN TTOU; `,
		"the command stops":        `trap "echo on" CONT; `,
	} {
		for _, s := range []syscall.Signal{syscall.SIGTTIN, syscall.SIGTTOU} {
			c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "job", "--", "sh", "-c", answersUSR1+trap+worker)
			c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
			stdin, err := c.StdinPipe()
			require.NoError(t, err)
			output := startForJobControl(t, c)
			require.NoError(t, c.Process.Signal(s))
			require.Equal(t, "on\n", roletest.ReadLine(t, output), name)
			require.NoError(t, stdin.Close())
			awaitExit(t, c)
			assert.Zero(t, c.ProcessState.ExitCode(), name)
		}
	}
}

// withoutTerminal keeps a process from the terminal at which the tests may run.
var withoutTerminal = &syscall.SysProcAttr{Setsid: true}

func TestRunForwardsSignalsAndTellsWhichEndedTheCommand(t *testing.T) {
	servers, i := embedded(t, 3)
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP} {
		c := redlockCommand(i.env["REDLOCK_NODES"], "hang", "run", "job", "--", roletest.Program())
		c.SysProcAttr = withoutTerminal
		output := startWithOutput(t, c)
		assert.Equal(t, "ready\n", roletest.ReadLine(t, output))
		require.NoError(t, c.Process.Signal(s))
		_ = c.Wait()
		assert.Equal(t, 128+int(s), c.ProcessState.ExitCode())
		unlocked(t, "job", servers)
	}
}

func TestAScheduledJobRunsThoughItsNodesAreSlowForAMoment(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	for _, s := range servers {
		require.NoError(t, s.Pause())
	}
	time.AfterFunc(700*time.Millisecond, func() { // the first attempt has failed
		for _, s := range servers {
			_ = s.Resume()
		}
	})
	got := runRedlock(t, nodeList(servers), "exit", "run", "--node-timeout", "100ms", "job", "--", roletest.Program(), "3")
	assert.Equal(t, outcome{3, "", ""}, got)
}

func TestTheCommandAnswersTheWatchdogOfSystemd(t *testing.T) {
	_, i := embedded(t, 3)
	// The process of redlock takes the place of the shell.
	for set, want := range map[string]string{"$$": "for anybody\n", "1": "for 1\n"} {
		c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "job", "--", "sh", "-c", "echo for ${WATCHDOG_PID-anybody}")
		c.Args = append([]string{"sh", "-c", "WATCHDOG_PID=" + set + ` exec "$0" "$@"`}, c.Args...)
		c.Path = "/bin/sh"
		output, err := c.Output()
		require.NoError(t, err)
		assert.Equal(t, want, string(output))
	}
}

func TestASignalEndsTheWaitingForTheLock(t *testing.T) {
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		servers, i := embedded(t, 3) // new ones, or late commands of the former process would count
		put(t, "job", token, time.Minute, servers...)
		var errText bytes.Buffer
		before := servers[0].CommandCount()
		c := redlockCommand(i.env["REDLOCK_NODES"], "exit", "run", "--wait", "forever", "job", "--", roletest.Program(), "0")
		c.Stderr = &errText
		c.SysProcAttr = withoutTerminal
		require.NoError(t, withMessages(t, c).Start())
		// Wait until it asks for the lock.
		require.Eventually(t, func() bool { return servers[0].CommandCount() > before+2 }, roletest.Patience, time.Millisecond)
		require.NoError(t, c.Process.Signal(s))
		_ = c.Wait()
		assert.Equal(t, 128+int(s), c.ProcessState.ExitCode())
		assert.Empty(t, errText.String())
	}
}

func TestACommandThatWasStoppedUntilItsLockRanOutNeverGoesOn(t *testing.T) {
	t.Parallel()
	_, i := embedded(t, 3)
	c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "--ttl", shortTTL.String(), "job", "--",
		"/bin/sh", "-c", "echo here; kill -TSTP $$; echo went on")
	var errText bytes.Buffer
	c.Stderr = &errText
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // a job of this test's, as of a shell's
	output := startWithOutput(t, c)
	assert.Equal(t, "here\n", roletest.ReadLine(t, output))
	var status syscall.WaitStatus
	_, err := syscall.Wait4(c.Process.Pid, &status, syscall.WUNTRACED, nil)
	require.NoError(t, err)
	require.False(t, status.Exited() || status.Signaled(), "it is stopped") // Stopped is false for SIGSTOP on macOS
	time.Sleep(shortTTL)
	require.NoError(t, c.Process.Signal(syscall.SIGCONT))
	rest, err := io.ReadAll(output)
	require.NoError(t, err)
	assert.Empty(t, string(rest))
	_ = c.Wait()
	assert.Equal(t, cli.ExitLost, c.ProcessState.ExitCode())
	assert.Equal(t, 1, strings.Count(errText.String(), "\n"), errText.String())
}

func TestAnInterruptDoesNotWaitForNodesThatHang(t *testing.T) {
	hung, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer hung.Close()
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		for command, status := range map[string]int{"ttl": cli.ExitInterrupted, "status": cli.ExitInterrupted, "status --watch": 0} {
			c := redlockCommand(hung.Addr().String(), "", append(strings.Fields(command), "--node-timeout", "1h", "job")...)
			c.SysProcAttr = withoutTerminal
			require.NoError(t, withMessages(t, c).Start())
			conn, err := hung.Accept() // so it listens to signals, or is about to
			require.NoError(t, err)
			greeting := make([]byte, 1)
			_, err = conn.Read(greeting)
			require.NoError(t, err)
			require.NoError(t, c.Process.Signal(s))
			_ = c.Wait()
			assert.Equal(t, status, c.ProcessState.ExitCode(), command)
			_ = conn.Close()
		}
	}
}

func TestAMessageThatNobodyCanReadAnyMoreDoesNotEndRedlock(t *testing.T) {
	t.Parallel()
	servers, i := embedded(t, 3)
	c := redlockCommand(i.env["REDLOCK_NODES"], "stubborn", "run", "--ttl", shortTTL.String(), "job", "--", roletest.Program())
	r, w, err := os.Pipe()
	require.NoError(t, err)
	c.Stderr = w
	pid := readPID(t, startWithOutput(t, c))
	require.NoError(t, w.Close())
	require.NoError(t, r.Close())
	takeAway(t, "job", servers)
	awaitExit(t, c)
	assert.Equal(t, cli.ExitLost, c.ProcessState.ExitCode(), c.ProcessState)
	awaitEnd(t, pid)
}

// A witness is a job that ignores TERM, and reports if it lives to see its key gone from a majority of
// the nodes in its arguments. It compares no times, so a slow test cannot make a timely kill look late.
func init() {
	roletest.Roles["witness"] = func(addrs []string) {
		signal.Ignore(syscall.SIGTERM)
		var nodes []*redis.Client
		for _, addr := range addrs {
			nodes = append(nodes, redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: roletest.Patience}))
		}
		fmt.Println(os.Getpid())
		for range time.Tick(5 * time.Millisecond) {
			stored := 0
			for _, node := range nodes {
				stored += int(node.Exists(context.Background(), os.Getenv("REDLOCK_KEY")).Val())
			}
			if stored <= len(nodes)/2 {
				fmt.Println("the job has outlived its key")
				return
			}
		}
	}
}

// witnessTTL is the shortest TTL at which a job is killed with the same reserve as by default.
const witnessTTL = "5s"

func TestRealServersWithoutAQuorumTheCommandIsGoneBeforeTheKey(t *testing.T) {
	t.Parallel()
	args := []string{"run", "--ttl", witnessTTL, "job", "--", roletest.Program()}
	servers := redistest.ForTest(t, 5)
	for _, s := range servers {
		args = append(args, s.Addr())
	}
	proxies, nodes := behindProxies(t, servers)
	var errText bytes.Buffer
	c := redlockCommand(nodes, "witness", args...)
	c.Stderr = &errText
	output := startWithOutput(t, c)
	readPID(t, output)
	for _, p := range proxies[:3] {
		p.Hang()
	}
	assert.Empty(t, roletest.ReadAll(t, output))
	_ = c.Wait()
	assert.Equal(t, cli.ExitLost, c.ProcessState.ExitCode())
	assert.Contains(t, errText.String(), "the nodes have not renewed it")
}

func TestRealServersAfterAKillOfRedlockTheKeyIsFreeAfterTheTTL(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 5)
	c := redlockCommand(nodeList(servers), "stubborn", "run", "--ttl", "3s", "job", "--", roletest.Program())
	begun := time.Now()
	pid := readPID(t, startWithOutput(t, c))
	require.NoError(t, c.Process.Kill())
	killed := time.Now()
	_ = c.Wait()
	if runtime.GOOS == "linux" {
		awaitEnd(t, pid)
		t.Logf("the command was gone %v after redlock", time.Since(killed).Round(time.Millisecond))
	}
	got := runRedlock(t, nodeList(servers), "exit", "run", "--wait", "10s", "job", "--", roletest.Program(), "0")
	assert.Zero(t, got.status, got.err)
	assert.GreaterOrEqual(t, time.Since(begun), 3*time.Second, "the key lives on for its ttl")
	t.Logf("the lock was free %v after the kill", time.Since(killed).Round(time.Millisecond))
}

func readPID(t *testing.T, output *bufio.Reader) int {
	t.Helper()
	pid, err := strconv.Atoi(strings.TrimSpace(roletest.ReadLine(t, output)))
	require.NoError(t, err)
	return pid
}

// awaitEnd waits until a process has ended, whether or not anybody has waited for it since.
func awaitEnd(t *testing.T, pid int) {
	t.Helper()
	require.Eventually(t, func() bool { return !isRunning(pid) }, roletest.Patience, time.Millisecond)
}

func isRunning(pid int) bool {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)) // Linux alone
	return syscall.Kill(pid, 0) != syscall.ESRCH && !bytes.Contains(stat, []byte(") Z "))
}

func TestRunEndsThoughNobodyReadsItsMessages(t *testing.T) {
	t.Parallel()
	servers, i := embedded(t, 3)
	c := redlockCommand(i.env["REDLOCK_NODES"], "stubborn", "run", "--ttl", shortTTL.String(), "--grace", "0s", "job", "--", roletest.Program())
	c.Stderr = fullPipe(t)
	roletest.ReadLine(t, startWithOutput(t, c))
	takeAway(t, "job", servers)
	awaitExit(t, c)
	assert.Equal(t, cli.ExitLost, c.ProcessState.ExitCode())
}

// Messages of --verbose come from the nodes' workers.
func TestRunStartsTheCommandThoughNobodyReadsItsMessages(t *testing.T) {
	t.Parallel()
	_, i := embedded(t, 3)
	c := redlockCommand(i.env["REDLOCK_NODES"], "exit", "run", "-v", "--ttl", "2s", "job", "--", roletest.Program(), "3")
	c.Stderr = fullPipe(t)
	require.NoError(t, withMessages(t, c).Start())
	awaitExit(t, c)
	assert.Equal(t, 3, c.ProcessState.ExitCode())
}

// fullPipe returns the end to write to of a pipe that takes no more.
func fullPipe(t *testing.T) *os.File {
	t.Helper()
	r, w, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	require.NoError(t, w.SetWriteDeadline(time.Now().Add(100*time.Millisecond)))
	for err == nil {
		_, err = w.Write(make([]byte, 1<<16))
	}
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	return w
}

func TestCommandInheritsOpenDescriptors(t *testing.T) {
	_, i := embedded(t, 3)
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer func() { _ = r.Close() }()
	c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "job", "--", "sh", "-c", "echo three >&3")
	c.ExtraFiles = []*os.File{w}
	require.NoError(t, withMessages(t, c).Run())
	require.NoError(t, w.Close())
	assert.Equal(t, "three\n", roletest.ReadLine(t, bufio.NewReader(r)))
}
