package child

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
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
// further processes, because root is 0, or hidepid hides a process with its children.
func below(root int) (pids []int, isComplete bool) {
	if root == 0 || !hasOwnProc() {
		return nil, false
	}
	childrenOf := listedChildren
	if isComplete = listsChildren; !listsChildren {
		childrenOf = scannedChildren()
	}
	seen := map[int]bool{os.Getpid(): true}
	visit := func(parent int) {
		children, isShown := childrenOf(parent)
		isComplete = isComplete && isShown
		for _, pid := range children {
			if !seen[pid] {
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

// listedChildren returns the children of a process. isShown is false if the process is there, but /proc hides it.
// Tests replace it.
var listedChildren = func(pid int) (children []int, isShown bool) {
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	for _, thread := range threads {
		list, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/children", pid, thread.Name()))
		for field := range strings.FieldsSeq(string(list)) {
			child, _ := strconv.Atoi(field)
			children = append(children, child)
		}
	}
	return children, err == nil || syscall.Kill(pid, 0) == syscall.ESRCH
}

// scannedChildren reads the parent of every process, and returns a stand-in for listedChildren.
func scannedChildren() func(pid int) ([]int, bool) {
	children := make(map[int][]int)
	for _, pid := range processes() {
		p, _ := readProcess(pid)
		children[p.parent] = append(children[p.parent], pid)
	}
	return func(pid int) ([]int, bool) { return children[pid], false }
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

// hasOwnProc reports whether /proc shows our pid namespace.
func hasOwnProc() bool {
	self, _ := os.Readlink("/proc/self")
	return self == strconv.Itoa(os.Getpid())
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
