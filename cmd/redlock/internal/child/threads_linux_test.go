package child

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
)

func init() {
	// It starts so many threads, and the last one starts a child. Then it prints the child's id.
	roletest.Roles["threads"] = func(args []string) {
		count, _ := strconv.Atoi(args[0])
		child := exec.Command("/bin/sleep", "100")
		var started sync.WaitGroup
		for i := range count {
			started.Add(1)
			go func() {
				runtime.LockOSThread()
				if i == count-1 {
					_ = child.Start()
				}
				started.Done()
				time.Sleep(time.Hour)
			}()
		}
		started.Wait()
		fmt.Println(child.Process.Pid)
		time.Sleep(time.Hour)
	}
}

// startThreads starts a worker with at least so many threads, one of which has a child.
func startThreads(t *testing.T, count int) (worker, child int) {
	t.Helper()
	cmd := exec.Command(roletest.Program(), strconv.Itoa(count))
	cmd.Env = roletest.Playing("threads")
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	worker = startGroup(t, cmd)
	t.Cleanup(func() { _ = syscall.Kill(-worker, syscall.SIGKILL) })
	_, err = fmt.Fscan(out, &child)
	require.NoError(t, err)
	return worker, child
}

// listThreadsAsChildren makes each list of children include their threads, as gVisor's lists do.
func listThreadsAsChildren(t *testing.T) {
	listed := listedChildren
	replace(t, &listedChildren, func(pid int) (tasks []int, isShown bool) {
		children, isShown := listed(pid)
		for _, child := range children {
			threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", child))
			for _, thread := range threads {
				id, _ := strconv.Atoi(thread.Name())
				tasks = append(tasks, id)
			}
		}
		return tasks, isShown
	})
}

func TestTheThreadsOfTheKeeperAreNotAwaited(t *testing.T) {
	keeper := exec.Command(roletest.Program())
	keeper.Env = roletest.Playing("hang")
	out, err := keeper.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, startOwn(keeper))
	t.Cleanup(func() {
		_, _ = keeper.Process.Kill(), keeper.Wait()
		disown(keeper.Process.Pid)
	})
	roletest.ReadLine(t, bufio.NewReader(out))
	replace(t, &adopter, os.Getpid())
	listThreadsAsChildren(t)
	require.False(t, new(Child).hasStraysInSession())
}

// This process plays the keeper. SIGKILL for one of its threads would end it before it has killed the workers.
func TestTheKeeperDoesNotTakeItsOwnThreadsForWorkers(t *testing.T) {
	listed := listedChildren
	replace(t, &listedChildren, func(pid int) ([]int, bool) {
		if pid == os.Getppid() { // which may have other children
			return []int{os.Getpid()}, true
		}
		return listed(pid)
	})
	listThreadsAsChildren(t)
	var keeper descendants
	keeper.follow(noGroup, os.Getppid())
	keeper.note()
	require.Empty(t, keeper.members)
}

// Each file that a look reads allocates memory.
func TestALookDoesNotReadAFileForEachThread(t *testing.T) {
	const threads = 1000
	allocations := func(count int) float64 {
		worker, child := startThreads(t, count+len(processes()))
		return testing.AllocsPerRun(3, func() {
			pids, descendants := candidates(os.Getpid())
			require.Subset(t, pids[:descendants], []int{worker, child})
			require.Less(t, slices.Index(pids, worker), slices.Index(pids, child))
		})
	}
	few := allocations(200)
	require.Less(t, allocations(200+threads)-few, float64(threads))
}

func TestAProcessWhoseFirstThreadHasEndedKeepsItsMark(t *testing.T) {
	worker := exec.Command(roletest.Program())
	worker.Env = append(roletest.Playing("headless"), chainMark)
	pid := startGroup(t, worker)
	require.Eventually(t, func() bool { return statOf(pid)[0] == "Z" }, roletest.Patience, time.Millisecond)
	require.True(t, isMarked(pid, chainMark))
	require.False(t, isMarked(pid, "ANOTHER=1"))
}

func TestAnAdoptedWorkerIsAwaitedWithoutALookAtItsThreads(t *testing.T) {
	worker, _ := startThreads(t, 1)
	listed := listedChildren
	replace(t, &adopter, os.Getpid())
	replace(t, &listedChildren, func(pid int) ([]int, bool) {
		require.NotEqual(t, worker, pid)
		return listed(pid)
	})
	require.True(t, new(Child).hasStraysInSession())
}
