package child

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
)

func init() {
	if os.Getenv(roletest.Variable) == "headless" {
		runtime.LockOSThread() // keeps main on the first thread
	}
	roletest.Roles["headless"] = func([]string) {
		go time.Sleep(time.Hour)
		_, _, _ = syscall.Syscall(syscall.SYS_EXIT, 0, 0, 0) // ends only this thread
	}
}

// startGroup starts a process in a group of its own, and returns its id.
func startGroup(t *testing.T, cmd *exec.Cmd) int {
	t.Helper()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	return cmd.Process.Pid
}

func TestAProcessWhoseFirstThreadHasEndedIsAlive(t *testing.T) {
	worker := exec.Command(roletest.Program())
	worker.Env = roletest.Playing("headless")
	pid := startGroup(t, worker)
	require.Eventually(t, func() bool { return statOf(pid)[0] == "Z" }, roletest.Patience, time.Millisecond)
	assert.False(t, isDead(pid))

	require.NoError(t, worker.Process.Kill())
	require.Eventually(t, func() bool { return isDead(pid) }, roletest.Patience, time.Millisecond)
}

// Under hidepid=2, the group of another user's processes looks like this one.
func TestAGroupThatShowsNoProcessIsNotDead(t *testing.T) {
	const aboveAllProcessIDs = 1 << 30
	assert.False(t, isDead(aboveAllProcessIDs))
}

func TestASignalJustAfterTheCommandsExitCutsOffItsBackgroundWork(t *testing.T) {
	command := exec.Command("/bin/sh", "-c", "sleep 100 &")
	c := &Child{pgid: startGroup(t, command), reaped: make(chan struct{})}
	t.Cleanup(func() { _ = c.Kill() })
	require.Eventually(t, func() bool { return isZombie(c.pgid) }, roletest.Patience, time.Millisecond)
	time.AfterFunc(50*time.Millisecond, func() { c.look() }) // as a watch that is late
	require.NoError(t, c.Forward(syscall.SIGTERM))
	<-c.reaped
	assert.Equal(t, 143, c.Status())
}

func TestASignalThatEndsNoProcessCutsOffNoBackgroundWork(t *testing.T) {
	c, _ := startScript(t, "sleep 0.3 &")
	waitFor(t, c)
	require.NoError(t, c.Forward(syscall.SIGWINCH))
	assert.Zero(t, c.Status())
}

func TestAGroupThatWasEmptyGetsNoSignal(t *testing.T) {
	stranger := exec.Command("/bin/sleep", "100") // it has got the group's number
	c := &Child{pgid: startGroup(t, stranger), waits: true}
	c.tree.follow(c.pgid, 0)
	var keeper target
	keeper.learn("group", fmt.Sprint(c.pgid))

	c.forgetGroup()
	require.NoError(t, c.Kill())
	keeper.learn("group", fmt.Sprint(noGroup))
	assert.True(t, keeper.isKnown(), "the keeper still has the strays to kill")
	keeper.kill()

	require.NoError(t, stranger.Process.Signal(syscall.SIGTERM))
	assert.EqualError(t, stranger.Wait(), "signal: terminated")
}

func TestLooksForALingeringProcessTakeATenthOfTheTime(t *testing.T) {
	var lingering straysOf
	assert.Equal(t, lookForGroup, lingering.pauseAfter(time.Microsecond))
	assert.Equal(t, 80*time.Millisecond, lingering.pauseAfter(8*time.Millisecond))
	assert.Equal(t, slowLook, lingering.pauseAfter(time.Second))
	ended := straysOf{looks: 1}
	assert.Equal(t, lookForGroup, ended.pauseAfter(time.Second))
}
