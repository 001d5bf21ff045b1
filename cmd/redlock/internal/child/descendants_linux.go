package child

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// descendants finds the processes of a command that have neither its group nor its mark, as under "su -". A process belongs
// to the command if it is in its group, if its parent belongs, or if it shares a group or session that the command's
// processes have made. So does any other descendant of redlock, if that adopts the command's orphans. Its methods
// are safe for concurrent use.
type descendants struct {
	mu        sync.Mutex
	group     int  // of the command; 0 before it has started, and once it is empty, because the number may be reused
	adopter   int  // the process that adopts the command's orphans and no others, or 0
	mark      mark // of further processes that belong to the command
	isDoubted bool // the adopter may be dying, so each look reads all processes

	members   map[int]process
	outsiders map[int]bool // so that a look reads only what is new
	lookedAt  time.Time
	asked     []int // see signalOrphans
}

type process struct {
	parent, group, session int
	start                  string // tells it from a later process with its number
	isZombie               bool
	isAdopted              bool // it descends from the adopter, and is not a daemon that is spared
}

// outsidersLast is for how long the number of an outsider is assumed not to pass to another process unseen.
const outsidersLast = 5 * time.Second

func readProcess(pid int) (p process, ok bool) {
	const state, parent, group, session, threads, start = 0, 4 - 3, 5 - 3, 6 - 3, 20 - 3, 22 - 3 // numbers in proc(5)
	fields := statOf(pid)
	if len(fields) <= start {
		return p, false
	}
	p.parent, _ = strconv.Atoi(fields[parent])
	p.group, _ = strconv.Atoi(fields[group])
	p.session, _ = strconv.Atoi(fields[session])
	p.start = fields[start]
	p.isZombie = fields[state] == "Z" && fields[threads] == "1" // the state is only that of the first thread
	return p, true
}

// statOf returns the fields of /proc/PID/stat from the third on.
func statOf(pid int) []string {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
}

func (d *descendants) follow(group, adopter int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.group, d.adopter = group, adopter
}

// spareDaemons leaves only the command's processes in our session, and their descendants. m finds those that were not adopted.
func (d *descendants) spareDaemons(m mark) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mark = m
	d.outsiders = nil
	maps.DeleteFunc(d.members, func(pid int, _ process) bool { return !m.covers(pid) })
}

// doubtAdopter makes all further looks read every process.
func (d *descendants) doubtAdopter() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isDoubted = true
}

// note remembers the processes that belong to the command now. After their parents have ended, that may not show any more.
func (d *descendants) note() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.look()
}

// look is note for a caller that holds d.mu.
func (d *descendants) look() {
	if time.Since(d.lookedAt) > outsidersLast {
		d.outsiders = nil
	}
	d.lookedAt = time.Now()
	outsiders, others := make(map[int]bool), make(map[int]process)
	root := d.adopter
	if root != os.Getpid() && root != os.Getppid() { // it has ended
		root = 0
	}
	pids, descendants := candidates(root)
	// While redlock is dying, its keeper is still its child, but the command's processes may have moved on to another parent.
	if d.isDoubted {
		pids = append(pids, processes()...)
	}
	pids = slices.AppendSeq(pids, maps.Keys(d.members))
	for i, pid := range pids {
		if _, isRead := others[pid]; isRead {
			continue
		}
		if i >= descendants && d.outsiders[pid] {
			outsiders[pid] = true
		} else if p, ok := readProcess(pid); ok {
			sparesDaemons := d.mark.inSession || root == 1 // a container's first process also adopts what docker exec leaves
			p.isAdopted = i < descendants && !isOwn(pid) && (!sparesDaemons || p.session == ownSession)
			others[pid] = p
		}
	}
	d.members = d.takeMembers(others)
	for pid, p := range others {
		if _, isListed := others[p.parent]; isListed || d.outsiders[p.parent] { // or else it may have just been adopted
			outsiders[pid] = true
		}
	}
	d.outsiders = outsiders
}

// takeMembers moves the processes that belong to the command from others to its result.
func (d *descendants) takeMembers(others map[int]process) map[int]process {
	members, made := make(map[int]process), make(map[int]bool) // made has the numbers of groups and sessions
	hasGroup := false
	for count := -1; count < len(members); {
		count = len(members)
		for pid, p := range others {
			_, hasParent := members[p.parent]
			isInGroup := d.group != 0 && p.group == d.group
			isKnown := d.members[pid].start == p.start
			if !isInGroup && !hasParent && !p.isAdopted && !made[p.group] && !made[p.session] && !isKnown && !d.mark.isOn(pid) {
				continue
			}
			members[pid], made[pid], hasGroup = p, true, hasGroup || isInGroup
			if p.session != ownSession { // a process cannot join a session, so one of the command's has made this
				made[p.session] = true
			}
			delete(others, pid)
		}
	}
	if !hasGroup {
		d.group = 0
	}
	return members
}

// signal sends s to the processes of the command, and returns how many living ones have got it.
func (d *descendants) signal(s syscall.Signal) (found int) {
	d.note()
	d.mu.Lock()
	defer d.mu.Unlock()
	for pid, p := range d.members {
		if p.signal(pid, s) && !p.isZombie {
			found++
		}
	}
	return found
}

// signalOrphans sends s to each process of the command outside its group that lacks m, and has no parent left that could pass the
// signal on. A process gets SIGTERM only once, because many workers drop their task at a second one.
func (d *descendants) signalOrphans(m mark, s syscall.Signal) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s != syscall.SIGTERM { // a daemon that is still a worker's child must not stay the command's because of a SIGWINCH
		defer func(former map[int]process) { d.members = former }(d.members)
	}
	d.look()
	for pid, p := range d.members {
		_, hasParent := d.members[p.parent]
		isInGroup := d.group != 0 && p.group == d.group
		switch {
		case hasParent, isInGroup, m.isOn(pid):
		case s == syscall.SIGTERM && !slices.Contains(d.asked, pid):
			d.asked = append(d.asked, pid)
			p.signal(pid, s)
		case s != syscall.SIGTERM && p.session == ownSession:
			p.signal(pid, s)
		}
	}
}

// signal sends s to pid if that is still this process, and reports whether it did.
func (p process) signal(pid int, s syscall.Signal) bool {
	handle, err := os.FindProcess(pid) // before the look: the number may be another's a moment later
	if err != nil {
		return false
	}
	defer func() { _ = handle.Release() }()
	now, ok := readProcess(pid)
	return ok && now.start == p.start && handle.Signal(s) == nil
}

// adoptOrphans makes the orphans among our descendants our children, unless there are descendants already, as after an
// exec. Their orphans could not be told from the command's.
func adoptOrphans() bool {
	var info unix.Siginfo
	hasChildren := unix.Waitid(unix.P_ALL, 0, &info, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil) != unix.ECHILD
	return !hasChildren && unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == nil
}
