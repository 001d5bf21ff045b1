package child

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
)

func TestAProcessIsMarkedAlsoWhileItChangesItsProgram(t *testing.T) {
	const again = `exec /bin/sh -c "$0" "$0"`
	mark := fmt.Sprint("MARK=", os.Getpid())
	daemon := exec.Command("/bin/sh", "-c", again, again)
	daemon.Env = []string{"BEFORE=" + strings.Repeat("x", 2000), mark}
	require.NoError(t, daemon.Start())
	t.Cleanup(func() { _, _ = daemon.Process.Kill(), daemon.Wait() })
	for look := range 1000 {
		require.True(t, isMarked(daemon.Process.Pid, mark), "look %d", look)
	}
	require.False(t, isMarked(os.Getpid(), mark))
}

func TestAProcessWithoutAnEnvironmentIsNotWaitedFor(t *testing.T) {
	bare := exec.Command("/bin/sleep", "100")
	bare.Env = []string{}
	require.NoError(t, bare.Start())
	t.Cleanup(func() { _, _ = bare.Process.Kill(), bare.Wait() })
	require.False(t, isMarked(bare.Process.Pid, "MARK=1"))
	require.True(t, hasNoEnvironment(bare.Process.Pid))
	require.False(t, hasNoEnvironment(os.Getpid()))
}

func TestReadingAnEnvironmentNeedsNoNewBuffer(t *testing.T) {
	daemon := exec.Command("/bin/sleep", "100")
	daemon.Env = []string{"MARK=1"}
	require.NoError(t, daemon.Start())
	t.Cleanup(func() { _, _ = daemon.Process.Kill(), daemon.Wait() })
	require.True(t, isMarked(daemon.Process.Pid, "MARK=1"))
	const looks = 1000
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range looks {
		isMarked(daemon.Process.Pid, "MARK=1")
	}
	runtime.ReadMemStats(&after)
	// Under the race detector, a sync.Pool drops a quarter of its buffers.
	require.Less(t, (after.TotalAlloc-before.TotalAlloc)/looks, uint64(32<<10), "bytes per look")
}

// Listing the processes allocates memory for each of them.
func TestALivingChildShowsThatItsGroupLivesWithoutAListOfProcesses(t *testing.T) {
	worker := exec.Command("/bin/sleep", "100")
	worker.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.NoError(t, worker.Start())
	t.Cleanup(func() { _, _ = worker.Process.Kill(), worker.Wait() })
	c := &Child{pgid: worker.Process.Pid}
	require.Zero(t, testing.AllocsPerRun(100, func() { c.lookForGroup() }))
	require.False(t, c.gone)

	c.ending, c.terminal = true, &terminal{fd: -1} // so the wait for background processes returns after one look
	const forTimer = 5
	require.LessOrEqual(t, testing.AllocsPerRun(100, c.awaitBackground), float64(forTimer))
	require.False(t, c.gone)
}

// The daemon has neither the job's group nor its mark, so only its living parent gives it away.
func TestKeeperLooksOnceMoreBeforeItKills(t *testing.T) {
	job := exec.Command("/bin/sh", "-c", `read go; setsid env -i /bin/sh -c 'echo $$; exec /bin/sleep 100' & wait`)
	job.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	start, err := job.StdinPipe()
	require.NoError(t, err)
	out, err := job.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, job.Start())
	t.Cleanup(func() { _, _ = job.Process.Kill(), job.Wait() })
	var keeper target
	keeper.learn("group", fmt.Sprint(job.Process.Pid))
	keeper.watch()

	require.NoError(t, start.Close())
	var pid int
	_, err = fmt.Fscan(out, &pid)
	require.NoError(t, err)
	daemon, err := os.FindProcess(pid)
	require.NoError(t, err)
	t.Cleanup(func() { _ = daemon.Kill() })
	keeper.tree.mu.Lock() // delays the next look, so that a job that was killed before it has time to die
	time.AfterFunc(100*time.Millisecond, keeper.tree.mu.Unlock)
	keeper.kill()
	require.Eventually(t, func() bool { return isZombie(pid) }, roletest.Patience, time.Millisecond)
}
