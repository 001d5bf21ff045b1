package child

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// strays sends a signal to the processes of a command outside its group, as daemons are, and
// returns how many there are. The mark in their environment gives them away. It misses a process
// that has cleared or overwritten its environment, or runs as another user; see [descendants]. Parents get the signal first,
// because a shell whose child has died of it may end without running its trap.
func strays(m mark, pgid int, s syscall.Signal) (found int) {
	pids, _ := candidates(adopter)
	for _, pid := range pids {
		if !m.covers(pid) { // which saves most processes the handle
			continue
		}
		process, err := os.FindProcess(pid) // before the look: the number may be another's a moment later
		if err != nil {
			continue
		}
		if group, _ := unix.Getpgid(pid); group != pgid && m.isOn(pid) && process.Signal(s) == nil {
			found++
		}
		_ = process.Release()
	}
	return found
}

// covers reports whether a process is where the mark counts.
func (m mark) covers(pid int) bool {
	session, _ := unix.Getsid(pid)
	return m.variable != "" && (!m.inSession || session == ownSession)
}

func (m mark) isOn(pid int) bool { return m.covers(pid) && isMarked(pid, m.variable) }

var ownSession, _ = unix.Getsid(0)

// execPatience is how many ms a process gets to finish an exec, during which it shows no environment.
const execPatience = 200

func isMarked(pid int, mark string) bool {
	environment, err := environmentOf(pid)
	if len(environment) == 0 && !os.IsPermission(err) {
		pid = livingThread(pid)
		environment, err = environmentOf(pid)
	}
	for range execPatience {
		if err != nil || len(environment) > 0 || hasNoEnvironment(pid) {
			break
		}
		time.Sleep(time.Millisecond)
		environment, err = environmentOf(pid)
	}
	return bytes.Contains(append([]byte{0}, environment...), []byte("\x00"+mark+"\x00"))
}

// livingThread returns pid, unless the first thread of that process has ended. Then only its other threads show its environment.
func livingThread(pid int) int {
	if fields := statOf(pid); len(fields) > 0 && fields[0] == "Z" {
		if threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid)); len(threads) > 1 {
			other := slices.IndexFunc(threads, func(thread os.DirEntry) bool { return thread.Name() != strconv.Itoa(pid) })
			pid, _ = strconv.Atoi(threads[other].Name())
		}
	}
	return pid
}

// readers are reused, because a look may read the environment of every process. With a new buffer for each, the garbage
// collector would take most of the time of a look.
var readers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, 64<<10) }}

// environmentOf reads an environment of usual size in one piece, because an exec would cut off the further ones.
func environmentOf(pid int) ([]byte, error) {
	file, err := os.Open(fmt.Sprintf("/proc/%d/environ", pid))
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	reader := readers.Get().(*bufio.Reader)
	defer readers.Put(reader)
	reader.Reset(file)
	return io.ReadAll(reader)
}

// hasNoEnvironment tells a process that really has none from one that is in an exec, or has just finished it.
func hasNoEnvironment(pid int) bool {
	const memory, codeStart, environmentStart, environmentEnd = 23 - 3, 26 - 3, 50 - 3, 51 - 3 // numbers in proc(5)
	fields := statOf(pid)
	if len(fields) <= environmentEnd || fields[memory] == "0" {
		return true
	}
	if fields[codeStart] == "0" { // as during an exec, but gVisor shows that for every process, even for us
		own := statOf(os.Getpid())
		return len(own) > codeStart && own[codeStart] == "0"
	}
	return fields[environmentStart] == fields[environmentEnd]
}

// isDead reports whether all processes of a group have ended, though some parents have not waited
// for them. A group that shows no process is not dead, because hidepid hides the processes of other users. It
// looks at all processes, because a stranger may have joined the group.
func isDead(pgid int) (dead bool) {
	for _, pid := range processes() {
		if group, _ := unix.Getpgid(pid); group != pgid {
			continue
		}
		if p, _ := readProcess(pid); !p.isZombie {
			return false
		}
		dead = true
	}
	return dead
}

// backgroundNames names the living processes of the command that are in its group or in our session.
func backgroundNames(pgid int, m mark) (names []string) {
	awaited := inSession(m)
	pids, _ := candidates(adopter)
	for _, pid := range pids {
		if group, _ := unix.Getpgid(pid); group != pgid && !slices.Contains(awaited, pid) {
			continue
		}
		if p, _ := readProcess(pid); !p.isZombie {
			program, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
			names = append(names, processName(cmp.Or(string(bytes.TrimSpace(program)), "a hidden process"), pid))
		}
	}
	return names
}
