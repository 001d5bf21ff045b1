package child

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
)

const chainMark = "CHAIN=1"

// startChain starts a shell whose subshell has a child, and returns their ids from the top.
func startChain(t *testing.T) (chain []int) {
	t.Helper()
	const link = `echo $$; if [ $1 -gt 1 ]; then /bin/sh -c "$0" "$0" $(($1-1)) & wait; else exec /bin/sleep 100; fi`
	top := exec.Command("/bin/sh", "-c", link, link, "3")
	top.Env = []string{chainMark}
	out, err := top.StdoutPipe()
	require.NoError(t, err)
	group := startGroup(t, top)
	t.Cleanup(func() { _ = syscall.Kill(-group, syscall.SIGKILL) })
	chain = make([]int, 3)
	_, err = fmt.Fscan(out, &chain[0], &chain[1], &chain[2])
	require.NoError(t, err)
	return chain
}

func replace[T any](t *testing.T, variable *T, value T) {
	former := *variable
	*variable = value
	t.Cleanup(func() { *variable = former })
}

// Signals go out in this order, and a shell whose child has died of one may end without running its trap.
func TestParentsComeBeforeTheirChildrenWithAndWithoutTheKernelsLists(t *testing.T) {
	chain := startChain(t)
	for _, hasLists := range []bool{listsChildren, false} {
		replace(t, &listsChildren, hasLists)
		pids, descendants := candidates(chain[0])
		require.Equal(t, chain[1:], pids[:descendants])
		require.Equal(t, hasLists, len(pids) == descendants, "other processes are read only without the lists")
	}
}

// Each shell of a chain dies just before its list is read, so its child moves to root.
func TestAChildThatIsAdoptedDuringALookIsFoundOrElseTheLookIsIncomplete(t *testing.T) {
	const root = 1 << 30
	replace(t, &listsChildren, true)
	for shells, isComplete := range map[int]bool{1: true, 5: true, 100: false} {
		adopted, worker := root+1, root+1+shells
		replace(t, &listedChildren, func(pid int) ([]int, bool) {
			if pid == root {
				return []int{adopted}, true
			}
			adopted = min(pid+1, worker)
			return nil, true
		})
		pids, saysComplete := below(root)
		require.Equal(t, isComplete, saysComplete, shells)
		require.Equal(t, isComplete, slices.Contains(pids, worker), shells)
	}
}

func TestASignalThatEndsNothingLeavesNoMemoryOfTheJobsProcesses(t *testing.T) {
	var tree descendants
	tree.follow(startChain(t)[0], 0)
	tree.signalOrphans(mark{}, syscall.SIGWINCH)
	require.Empty(t, tree.members)
}

func TestTheKeeperStillKnowsTheWorkersInOurSessionOnceTheCommandHasEnded(t *testing.T) {
	chain := startChain(t)
	var keeper target
	keeper.learn("mark", "ANOTHER=1")
	keeper.learn("group", fmt.Sprint(chain[0]))
	keeper.watch()
	keeper.learn("spare", "")
	require.Contains(t, keeper.tree.members, chain[2])
}

// Under hidepid, the child of another user's process may be ours again, as after sudo -u.
func TestTheChildOfAHiddenProcessIsFoundByItsEnvironment(t *testing.T) {
	chain, listed := startChain(t), listedChildren
	replace(t, &adopter, os.Getpid())
	replace(t, &listedChildren, func(pid int) ([]int, bool) {
		if pid == chain[1] {
			return nil, false
		}
		return listed(pid)
	})
	require.Equal(t, 3, strays(mark{variable: chainMark}, noGroup, 0))
	require.Subset(t, inSession(mark{variable: chainMark, inSession: true}), chain)
}

func TestAStrangerWithTheJobsEnvironmentIsNeitherSignalledNorAwaited(t *testing.T) {
	job, stranger := startChain(t), startChain(t)
	replace(t, &adopter, job[0])
	if !listsChildren {
		t.Skip("needs a kernel that lists the children of a process")
	}
	m := mark{variable: chainMark, inSession: true}
	require.Equal(t, 2, strays(m, noGroup, 0))
	require.False(t, slices.Contains(inSession(m), stranger[2]))
}

// A redlock that is being killed has closed its keeper's pipe, and may list no children any more. The worker has neither the
// job's group nor its mark.
func TestTheKeeperMissesNoProcessWhileRedlockIsDying(t *testing.T) {
	for _, hasLooked := range []bool{true, false} {
		t.Run(fmt.Sprint("has looked: ", hasLooked), func(t *testing.T) {
			job := exec.Command("/bin/sh", "-c", `setsid /bin/sh -c 'echo $$; exec /bin/sleep 100' & wait`)
			out, err := job.StdoutPipe()
			require.NoError(t, err)
			keeper := target{adopter: os.Getpid()}
			keeper.learn("group", fmt.Sprint(startGroup(t, job)))
			var pid int
			_, err = fmt.Fscan(out, &pid)
			require.NoError(t, err)
			worker, err := os.FindProcess(pid)
			require.NoError(t, err)
			t.Cleanup(func() { _ = worker.Kill() })
			if hasLooked {
				keeper.watch()
			}

			replace(t, &listedChildren, func(int) ([]int, bool) { return nil, true })
			keeper.kill()
			require.Eventually(t, func() bool { return isZombie(pid) }, roletest.Patience, time.Millisecond)
		})
	}
}

func isZombie(pid int) bool {
	p, ok := readProcess(pid)
	return !ok || p.isZombie
}
