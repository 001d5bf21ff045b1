package child

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// While redlock lives, it adopts the command's orphans, so all processes of the command are its descendants. Linux lists the
// children of each process, which makes a look cheap however many other processes the machine has.

// listsChildren is false if the kernel was built without those lists.
var listsChildren = func() bool {
	_, err := os.Stat("/proc/thread-self/children")
	return err == nil
}()

// below returns the descendants of root, parents first, but without this process. isComplete is false if the job may have
// further processes, because root is 0, or because a list of children was not read.
func below(root int) (pids []int, isComplete bool) {
	if root == 0 || !hasOwnProc() {
		return nil, false
	}
	childrenOf := cheapestChildren(root)
	isComplete = true
	seen := map[int]bool{os.Getpid(): true}
	visit := func(parent int) {
		children, isShown := childrenOf(parent)
		isComplete = isComplete && isShown
		for _, pid := range children {
			if !seen[pid] && !isThread(pid) {
				pids, seen[pid] = append(pids, pid), true
			}
		}
	}
	// If a parent dies during the look, its children move to root, whose list we have already read. So read that list until it
	// shows nothing new.
	const mostReads = 20
	next := 0
	for range mostReads {
		if visit(root); next == len(pids) {
			return pids, isComplete
		}
		for ; next < len(pids); next++ {
			visit(pids[next])
		}
	}
	return pids, false
}

// isThread reports whether id is a further thread of some process. gVisor lists those among the children of the process's
// parent. They resemble processes in /proc, and a signal for one of them reaches its whole process.
func isThread(id int) bool {
	return unix.Tgkill(id, id, 0) == unix.ESRCH && unix.Kill(id, 0) != unix.ESRCH
}

// cheapestChildren returns a stand-in for listedChildren, for one look below root. Each thread has its own list, so once the
// job has more threads than the machine has processes, it is cheaper to read the parent of every process. The lists of root
// are still read, because only they show what root adopts during the look.
func cheapestChildren(root int) func(pid int) ([]int, bool) {
	const fewThreads = 100 // their lists cost too little to count the processes
	all := sync.OnceValue(processes)
	scanned := sync.OnceValue(func() map[int][]int { return byParent(all()) })
	threads := 0
	return func(pid int) ([]int, bool) {
		if pid != root {
			threads += readThreadCount(pid)
		}
		if listsChildren && (pid == root || threads <= fewThreads || threads <= len(all())) {
			return listedChildren(pid)
		}
		return scanned()[pid], false // hidepid may hide some
	}
}

// readThreadCount takes the number of threads from the links of their folder, which has two more. It is 0 if /proc hides them.
func readThreadCount(pid int) int {
	var folder unix.Stat_t
	_ = unix.Stat(fmt.Sprintf("/proc/%d/task", pid), &folder)
	return max(0, int(folder.Nlink)-2)
}

// listedChildren returns the children of a process. isShown is false if the process is there, but a list is missing: /proc
// may hide it, or its thread has just ended and left its children to another. Tests replace it.
var listedChildren = func(pid int) (children []int, isShown bool) {
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	isShown = err == nil
	for _, thread := range threads {
		list, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/children", pid, thread.Name()))
		isShown = isShown && err == nil
		for field := range strings.FieldsSeq(string(list)) {
			child, _ := strconv.Atoi(field)
			children = append(children, child)
		}
	}
	return children, isShown || syscall.Kill(pid, 0) == syscall.ESRCH
}

// byParent groups processes by their parents.
func byParent(pids []int) map[int][]int {
	children := make(map[int][]int)
	for _, pid := range pids {
		p, _ := readProcess(pid)
		children[p.parent] = append(children[p.parent], pid)
	}
	return children
}

// candidates returns the processes among which those of the command are. The result begins with so many descendants of
// root. All other processes of the machine follow only if those may be incomplete.
func candidates(root int) (pids []int, descendants int) {
	pids, isComplete := below(root)
	descendants = len(pids)
	if !isComplete {
		pids = append(pids, slices.DeleteFunc(processes(), func(pid int) bool { return slices.Contains(pids, pid) })...)
	}
	return pids, descendants
}

// inSession returns the command's processes in our session, whatever their group. m is for those that are not known to descend
// from us. A dead child of ours counts until it is reaped, because it may have left an orphan that the look has missed.
func inSession(m mark) (found []int) {
	family.Lock() // so that no child of ours is reaped during the look
	defer family.Unlock()
	pids, descendants := candidates(adopter)
	for i, pid := range pids {
		if session, _ := unix.Getsid(pid); session != ownSession || family.pids[pid] {
			continue
		}
		if i >= descendants && !m.isOn(pid) {
			continue
		}
		if p, _ := readProcess(pid); !p.isZombie || p.parent == adopter {
			found = append(found, pid)
		}
	}
	return found
}

// hasOrphanInSession reports whether we have adopted a process in our session. That is the usual reason to wait, and it shows
// without a look at the job's further processes and threads.
func hasOrphanInSession() bool {
	if adopter == 0 || !hasOwnProc() {
		return false
	}
	children, _ := listedChildren(adopter)
	return slices.ContainsFunc(children, func(pid int) bool {
		session, _ := unix.Getsid(pid)
		return session == ownSession && !isOwn(pid) && !isThread(pid)
	})
}

// processes lists all processes but this one; none if /proc is missing or shows another pid namespace.
func processes() (pids []int) {
	if !hasOwnProc() {
		return nil
	}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil && pid != os.Getpid() {
			pids = append(pids, pid)
		}
	}
	return pids
}
