//go:build unix

package child

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
)

func init() { roletest.Roles["run"] = runRole }

// runRole is `redlock run` without a lock: it runs its arguments as a command. The lock was lost if
// LOST says so.
func runRole(args []string) {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, Forwarded()...)
	known := make(chan *Child, 1)
	config := Config{
		Argv: args,
		Env:  append(os.Environ(), roletest.Variable+"="+os.Getenv("ROLE_OF_COMMAND")),
		MayGoOn: func() bool {
			if os.Getenv("LOST") == "" {
				return true
			}
			_ = (<-known).Terminate()         // as a guardian would who wakes up at the same time
			time.Sleep(20 * time.Millisecond) // a chance for what must not happen
			return false
		},
	}
	var pipeline sync.WaitGroup
	if os.Getenv("IN_PIPELINE") != "" {
		r, w, _ := os.Pipe()
		config.stdout = w
		pipeline.Go(func() { _, _ = os.Stdout.ReadFrom(r) })
	}
	c, err := Start(config)
	if err != nil {
		fmt.Println("not started:", err)
		os.Exit(NotStartedStatus(err))
	}
	known <- c
	if os.Getenv("TELL_START") != "" { // the command can be at work before Start catches SIGTSTP
		fmt.Println("run has started")
	}
	for {
		select {
		case s := <-signals:
			fmt.Println("run forwards", s)
			_ = c.Forward(s)
		case <-c.Done():
			_ = config.stdout.Close()
			pipeline.Wait()
			os.Exit(c.Status())
		}
	}
}

func startScript(t *testing.T, script string) (*Child, *bufio.Reader) {
	t.Helper()
	return start(t, Config{Argv: []string{"/bin/sh", "-c", "exec 2>&-; " + script}}) // sh tells how its children ended
}

func TestACommandIsTheLeaderOfAProcessGroupOfItsOwn(t *testing.T) {
	c, output := play(t, "hang")
	roletest.ReadLine(t, output)
	pgid, err := unix.Getpgid(c.pgid)
	require.NoError(t, err)
	assert.Equal(t, c.pgid, pgid)
	assert.NotEqual(t, ourGroup(), pgid)
}

func TestTheStatusOfACommandEndedByASignalIs128AndItsNumber(t *testing.T) {
	c, _ := startScript(t, "kill -USR1 $$")
	waitFor(t, c)
	assert.Equal(t, 128+int(syscall.SIGUSR1), c.Status())
}

func TestNoZombieIsLeft(t *testing.T) {
	c, _ := startScript(t, "exit 0")
	waitFor(t, c)
	_, err := syscall.Wait4(c.pgid, nil, syscall.WNOHANG, nil)
	assert.Equal(t, syscall.ECHILD, err)
}

func TestTerminateReachesTheCommandAndItsGrandchildren(t *testing.T) {
	c, output := startScript(t, `
		trap "echo command; exit 4" TERM
		(trap "echo grandchild; exit" TERM; echo ready; while :; do sleep .1; done) &
		while :; do wait; done`)
	require.Equal(t, "ready\n", roletest.ReadLine(t, output))
	require.NoError(t, c.Terminate())
	waitFor(t, c)
	assert.Equal(t, 4, c.Status())
	said := roletest.ReadAll(t, output)
	assert.Contains(t, said, "command")
	assert.Contains(t, said, "grandchild")
}

func TestAnyForwardedSignalReachesTheGroup(t *testing.T) {
	for _, s := range Forwarded() {
		c, output := startScript(t, fmt.Sprintf(`ulimit -c 0; trap "exit 9" %d; echo ready; while :; do sleep .1; done`, s))
		require.Equal(t, "ready\n", roletest.ReadLine(t, output))
		require.NoError(t, c.Forward(s))
		waitFor(t, c)
		assert.Equal(t, 9, c.Status(), s)
	}
}

const deafTree = `trap "" TERM; (echo ready; exec sleep 600) & wait`

func TestKillEndsAGroupThatIgnoresTerminate(t *testing.T) {
	c, output := startScript(t, deafTree)
	require.Equal(t, "ready\n", roletest.ReadLine(t, output))
	require.NoError(t, c.Terminate())
	require.NoError(t, c.Kill())
	waitFor(t, c)
	assert.Equal(t, 128+int(syscall.SIGKILL), c.Status())
	assert.Empty(t, roletest.ReadAll(t, output), "and the grandchild has let go of the output")
}

func TestAfterTerminateDoneWaitsForTheWholeGroup(t *testing.T) {
	c, output := startScript(t, `(trap "" TERM; echo ready; exec sleep 600) & wait`)
	require.Equal(t, "ready\n", roletest.ReadLine(t, output))
	require.NoError(t, c.Terminate())
	waitUntilReaped(t, c.pgid)
	select {
	case <-c.Done():
		require.Fail(t, "the grandchild runs, and nobody may think otherwise")
	default:
	}
	require.NoError(t, c.Kill())
	waitFor(t, c)
	assert.Equal(t, 128+int(syscall.SIGTERM), c.Status())
	assert.Empty(t, roletest.ReadAll(t, output))
}

func waitUntilReaped(t *testing.T, pid int) {
	t.Helper()
	require.Eventually(t, func() bool { return syscall.Kill(pid, 0) == syscall.ESRCH }, roletest.Patience, time.Millisecond)
}

func TestWithCloseWhatACommandLeavesInTheBackgroundRunsOn(t *testing.T) {
	c, output := start(t, Config{Argv: []string{"/bin/sh", "-c", `sleep 600 & echo $!`}, Close: true})
	pid, err := strconv.Atoi(strings.TrimSpace(roletest.ReadLine(t, output)))
	require.NoError(t, err)
	waitFor(t, c)
	require.NoError(t, c.Kill())
	require.NoError(t, syscall.Kill(pid, 0), "not killed by a signal that came after the command had ended")
	require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
	assert.Empty(t, roletest.ReadAll(t, output))
}

func TestACommandStartedUnderNohupIgnoresHangUps(t *testing.T) {
	run := exec.Command("/bin/sh", "-c", `trap "" HUP; exec "$0" "$@"`,
		roletest.Program(), "/bin/sh", "-c", "kill -HUP $$ $PPID; echo alive")
	run.Env = roletest.Playing("run")
	output, err := run.CombinedOutput()
	require.NoError(t, err)
	assert.Equal(t, "alive\n", string(output))
}
