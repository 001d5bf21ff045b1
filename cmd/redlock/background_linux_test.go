package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// leftBehind is a run whose command has ended, and has left a daemon and a worker.
type leftBehind struct {
	*exec.Cmd
	servers        []*miniredis.Miniredis
	daemon, worker int
	message        string // about the wait
}

// leaveBehind returns when redlock has said that it waits for the worker. The worker is a line of shell that ends in "&".
func leaveBehind(t *testing.T, worker string, flags ...string) leftBehind {
	t.Helper()
	needSetsid(t)
	servers, i := embedded(t, 1)
	job := `exec 2>&-; setsid sleep 100 & echo $!; ` + worker
	args := append(append([]string{"run"}, flags...), "job", "--", "sh", "-c", job)
	run := leftBehind{Cmd: redlockCommand(i.env["REDLOCK_NODES"], "", args...), servers: servers}
	run.SysProcAttr = withoutTerminal
	messages, err := run.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, messages.(*os.File).SetReadDeadline(time.Now().Add(roletest.Patience)))
	output := startWithOutput(t, run.Cmd)
	run.daemon, run.worker = readPID(t, output), readPID(t, output)
	killAtEnd(t, run.daemon)
	killAtEnd(t, run.worker)
	run.message = roletest.ReadLine(t, bufio.NewReader(messages))
	return run
}

func killAtEnd(t *testing.T, pid int) {
	process, err := os.FindProcess(pid)
	require.NoError(t, err)
	t.Cleanup(func() { _ = process.Kill() })
}

// Each worker prints the process id of its sleep. All but the first leave the job's process group.
const (
	plainWorker  = `sleep 100 & echo $!`
	timedWorker  = `timeout 100 ` + sleeper + ` &`
	leaderWorker = `bash -c 'set -m; sleep 100 & echo $!'`
	// This one has lost the job's environment, as a server does that sets its title.
	titledWorker = `bash -c 'set -m; env -i /bin/sleep 100 & echo $!'`
	// Only its parent shows that this one belongs to the job.
	stubbornWorker = `timeout 100 env -i /bin/sh -c 'trap "" TERM; echo $$; exec /bin/sleep 100' &`
)

func TestAWorkerWithItsOwnProcessGroupKeepsTheLock(t *testing.T) {
	t.Parallel()
	for _, worker := range []string{timedWorker, leaderWorker, titledWorker} {
		run := leaveBehind(t, worker)
		assert.Contains(t, run.message, fmt.Sprintf("sleep (pid %d)", run.worker))
		assert.NotContains(t, run.message, fmt.Sprintf("(pid %d)", run.daemon))
		assert.Contains(t, run.message, "they are killed if")
		assert.Equal(t, 1, holders("job", run.servers))
		require.NoError(t, syscall.Kill(run.worker, syscall.SIGTERM))
		awaitExit(t, run.Cmd)
		assert.Zero(t, run.ProcessState.ExitCode())
		assert.True(t, isRunning(run.daemon))
		unlocked(t, "job", run.servers)
	}
}

func TestABackgroundWorkerKeepsTheLockAndADaemonDoesNot(t *testing.T) {
	t.Parallel()
	for _, status := range []int{0, 3} {
		run := leaveBehind(t, fmt.Sprintf("%s; exit %d", plainWorker, status))
		assert.Contains(t, run.message, fmt.Sprintf(": sleep (pid %d);", run.worker))
		assert.Contains(t, run.message, "-o (--close)")
		assert.Equal(t, 1, holders("job", run.servers))
		require.NoError(t, syscall.Kill(run.worker, syscall.SIGTERM))
		awaitExit(t, run.Cmd)
		assert.Equal(t, status, run.ProcessState.ExitCode())
		assert.True(t, isRunning(run.daemon))
		unlocked(t, "job", run.servers)
	}
}

func TestBackgroundWorkThatIsCutOffIsNoSuccess(t *testing.T) {
	t.Parallel()
	send := func(s syscall.Signal) func(*testing.T, leftBehind) {
		return func(t *testing.T, run leftBehind) { require.NoError(t, run.Process.Signal(s)) }
	}
	// A supervisor signals every process. redlock stands still meanwhile, so that the worker always ends first.
	sendToAll := func(s syscall.Signal) func(*testing.T, leftBehind) {
		return func(t *testing.T, run leftBehind) {
			send(syscall.SIGSTOP)(t, run)
			require.NoError(t, syscall.Kill(run.worker, s))
			awaitEnd(t, run.worker)
			send(s)(t, run)
			send(syscall.SIGCONT)(t, run)
		}
	}
	lose := func(t *testing.T, run leftBehind) { takeAway(t, "job", run.servers) }
	for name, test := range map[string]struct {
		worker, flag string
		end          func(*testing.T, leftBehind)
		status       int
	}{
		"TERM":             {plainWorker, "--grace=5s", send(syscall.SIGTERM), 143},
		"TERM is ignored":  {`trap "" TERM; ` + plainWorker, "--grace=1s", send(syscall.SIGTERM), 143},
		"a failed command": {plainWorker + "; exit 3", "--grace=5s", send(syscall.SIGTERM), 3},
		"a worker's child": {`(setsid sleep 100 & echo $!; wait) &`, "--grace=5s", send(syscall.SIGTERM), 143},
		"HUP":              {plainWorker, "--grace=5s", send(syscall.SIGHUP), 129},
		"max-hold":         {plainWorker, "--max-hold=6s", func(*testing.T, leftBehind) {}, cli.ExitLost},
		"a lost lock":      {plainWorker, "--ttl=" + witnessTTL, lose, cli.ExitLost},
		"ALRM":             {plainWorker, "--grace=5s", send(syscall.SIGALRM), 142},
		"TERM to all":      {plainWorker, "--grace=5s", sendToAll(syscall.SIGTERM), 143},
		"HUP to all":       {plainWorker, "--grace=5s", sendToAll(syscall.SIGHUP), 129},

		"own group, INT":             {leaderWorker, "--grace=5s", send(syscall.SIGINT), 130},
		"own group, HUP":             {leaderWorker, "--grace=5s", send(syscall.SIGHUP), 129},
		"own group, TERM is ignored": {stubbornWorker, "--grace=1s", send(syscall.SIGTERM), 143},
		"a title, TERM":              {titledWorker, "--grace=5s", send(syscall.SIGTERM), 143},
		"a title, HUP":               {titledWorker, "--grace=5s", send(syscall.SIGHUP), 129},
		"a title, a lost lock":       {titledWorker, "--ttl=" + witnessTTL, lose, cli.ExitLost},
		"own group, a lost lock":     {timedWorker, "--ttl=" + witnessTTL, lose, cli.ExitLost},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run := leaveBehind(t, test.worker, test.flag)
			require.Contains(t, run.message, "--close")
			test.end(t, run)
			awaitExit(t, run.Cmd)
			assert.Equal(t, test.status, run.ProcessState.ExitCode())
			assert.False(t, isRunning(run.worker), "the worker has outlived the lock")
			assert.True(t, isRunning(run.daemon))
			unlocked(t, "job", run.servers)
		})
	}
}

func TestTheKeeperKillsBackgroundWorkButNoDaemon(t *testing.T) {
	t.Parallel()
	for _, worker := range []string{plainWorker, leaderWorker, stubbornWorker} {
		run := leaveBehind(t, worker)
		keeper := keeperOf(t, run.Cmd)
		require.NoError(t, run.Process.Kill())
		awaitExit(t, run.Cmd)
		awaitEnd(t, run.worker)
		awaitEnd(t, keeper)
		assert.True(t, isRunning(run.daemon))
	}
}

func TestCtrlCEndsBackgroundWorkAndTheCallingScript(t *testing.T) {
	t.Parallel()
	nodes := redistest.ForTest(t, 1)[0].URL()
	for name, line := range map[string]string{
		"waiting": `redlock run waiting -- sh -c 'sleep 100 &' 2>"$READY"`,
		"running": `redlock run running -- sh -c "sleep 100 & $JOB"`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.False(t, goesOnAfterKey(t, nodes, "bash", line, "\x03")) // it waits until sleep has left the terminal
			require.Equal(t, cli.ExitNo, runRedlock(t, nodes, "", "ttl", name).status, "the key is free")
		})
	}
}

func TestCtrlZStopsTheWaitForBackgroundWorkUntilFg(t *testing.T) {
	t.Parallel()
	const line = `set -m; redlock run job -- sh -c '(until [ -e "$READY.on" ]; do sleep 0.05; done) &' 2>"$READY"
		[ $? -gt 128 ] || exit; touch "$READY.on"; fg || exit`
	require.True(t, goesOnAfterKey(t, redistest.ForTest(t, 1)[0].URL(), "bash", line, "\x1a"))
}

func TestCloseReleasesTheLockAtTheEndOfTheCommand(t *testing.T) {
	t.Parallel()
	servers, i := embedded(t, 1)
	for _, flag := range []string{"-o", "--close"} {
		c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", flag, "job", "--", "sh", "-c", plainWorker)
		worker := readPID(t, startWithOutput(t, c))
		killAtEnd(t, worker)
		awaitExit(t, c)
		assert.Zero(t, c.ProcessState.ExitCode())
		assert.True(t, isRunning(worker))
		unlocked(t, "job", servers)
	}
	got := i.run(t, "run", "--close", "--single-child", "job", "--", "true")
	assert.Equal(t, cli.ExitUsage, got.status)
	assert.Contains(t, got.err, "give either --close")
}

func TestAZombieInTheGroupKeepsNoLock(t *testing.T) {
	t.Parallel()
	_, i := embedded(t, 1)
	c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "job", "--", "sh", "-c", "echo $$; read line; exit 0")
	stdin, err := c.StdinPipe()
	require.NoError(t, err)
	zombie := exec.Command("true")
	zombie.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: readPID(t, startWithOutput(t, c))}
	require.NoError(t, zombie.Start())
	defer func() { _ = zombie.Wait() }()
	require.NoError(t, unix.Waitid(unix.P_PID, zombie.Process.Pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil))
	require.NoError(t, stdin.Close())
	awaitExit(t, c)
	assert.Zero(t, c.ProcessState.ExitCode())
}

func TestTheFirstProcessOfAContainerWaitsForBackgroundWork(t *testing.T) {
	t.Parallel()
	_, i := embedded(t, 1)
	for _, flags := range [][]string{{"--pid", "--fork", "--mount-proc"}, {"--pid", "--fork"}} {
		c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "job", "--", "sh", "-c", "(sleep 0.3; echo finished) &")
		c = isolated(t, c, flags...)
		assert.Equal(t, "finished\n", roletest.ReadAll(t, startWithOutput(t, c)), flags)
		awaitExit(t, c)
		assert.Zero(t, c.ProcessState.ExitCode(), flags)
	}
}

// The job's group lives on, so the worker must not have to wait for that to end.
func TestABackgroundWorkerWithoutTheJobsEnvironmentGetsOneTERM(t *testing.T) {
	t.Parallel()
	const worker = `n=1000; trap "echo TERM; kill -KILL $0; n=5" TERM; echo $$; while [ $n -gt 0 ]; do n=$((n-1)); /bin/sleep 0.1; done`
	_, i := embedded(t, 1)
	job := `(trap "" TERM; exec sleep 100) & stubborn=$!; set -m; env -i /bin/sh -c "$0" $stubborn &`
	c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "--grace", "6s", "job", "--", "bash", "-c", job, worker)
	c.SysProcAttr = withoutTerminal
	messages, err := c.StderrPipe()
	require.NoError(t, err)
	output := startWithOutput(t, c)
	readPID(t, output)
	require.Contains(t, roletest.ReadLine(t, bufio.NewReader(messages)), "--close")
	require.NoError(t, c.Process.Signal(syscall.SIGTERM))
	require.Equal(t, "TERM\n", roletest.ReadAll(t, output))
	awaitExit(t, c)
}

// Each process starts the next and exits, so parents keep dying while redlock looks for their children.
func TestARelayOfShortLivedProcessesKeepsTheLock(t *testing.T) {
	t.Parallel()
	_, i := embedded(t, 1)
	done := filepath.Join(t.TempDir(), "done")
	const relay = `run() { if [ $1 -gt 0 ]; then run $(($1-1)) & else : >"$0"; fi; }; run 300`
	c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "job", "--", "bash", "-c", `set -m; env -i /bin/sh -c "$0" "$1" &`, relay, done)
	c.SysProcAttr = withoutTerminal
	require.NoError(t, c.Start())
	awaitExit(t, c)
	require.FileExists(t, done)
}

func TestTheFirstProcessOfAContainerWaitsForAWorkerWithoutTheJobsEnvironment(t *testing.T) {
	t.Parallel()
	_, i := embedded(t, 1)
	c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "job", "--", "bash", "-c", `set -m; env -i /bin/sh -c '/bin/sleep 0.3; echo finished' &`)
	c = isolated(t, c, "--pid", "--fork", "--mount-proc")
	c.SysProcAttr = withoutTerminal
	assert.Equal(t, "finished\n", roletest.ReadAll(t, startWithOutput(t, c)))
	awaitExit(t, c)
}
