//go:build unix

package child

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// keeper is a process beside us. It kills the command when we are gone, or when we stand still for
// too long. It reads lines from a pipe; only we write to it:
//
//	mark NAME=value   how to find processes outside the group
//	adopter 4710      the process that adopts the command's orphans, or 0
//	on 15000 86400    the command may go on for so many milliseconds from that time of systemMillis
//	group 4711        the process group of the command, or -1 once that is empty
//	spare             the command has ended by itself, so its daemons are no longer killed
//	done              the command has ended, and so does the keeper
type keeper struct {
	pipe      *os.File
	cmd       *exec.Cmd
	dismissed atomic.Bool
}

// startKeeper starts the keeper. The program has to call Keep. lost is called if it ends before it
// is dismissed.
func startKeeper(cmd *exec.Cmd, lost func()) (*keeper, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	cmd.Stdin, cmd.Dir = r, "/"                           // so that it keeps no directory busy
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // the terminal's signals to us are not for it
	err = startOwn(cmd)
	_ = r.Close()
	if err != nil {
		_ = w.Close()
		return nil, fmt.Errorf("start the process that ends the command if redlock is killed: %w", err)
	}
	k := &keeper{pipe: w, cmd: cmd}
	go func() {
		_ = cmd.Wait() // it has nothing to say
		disown(cmd.Process.Pid)
		if !k.dismissed.Load() {
			lost()
		}
	}()
	return k, nil
}

// start starts the command, which does not run until its group is in the keeper's pipe.
func (k *keeper) start(cmd *exec.Cmd) error {
	if k == nil {
		return startOwn(cmd)
	}
	return startAnnounced(cmd, k.cmd.Path, func(pid int) { k.tell("group %d", pid) })
}

// tell never blocks, and drops a line only if the keeper has let the pipe fill up. A write deadline
// would also drop it whenever a busy machine delays us just before the write.
func (k *keeper) tell(format string, args ...any) {
	if k == nil {
		return
	}
	if pipe, err := k.pipe.SyscallConn(); err == nil {
		_ = pipe.Write(func(fd uintptr) bool {
			_, _ = syscall.Write(int(fd), fmt.Appendf(nil, format+"\n", args...)) // if it is gone, lost is called
			return true
		})
	}
}

// systemMillis reads a monotonic clock that all processes share.
func systemMillis() int64 {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // without it, every line counts as new
	return time.Duration(now.Nano()).Milliseconds()
}

// dismiss ends the keeper.
func (k *keeper) dismiss() {
	if k == nil {
		return
	}
	k.dismissed.Store(true)
	k.tell("done")
	_ = k.pipe.Close()
}

// Keep is the keeper's work. It returns when the command has ended, or was killed because we are
// gone.
func Keep(in io.Reader) {
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2,
		syscall.SIGALRM, syscall.SIGPIPE, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
	// Change our name where the system allows it. `killall redlock` must not end the keeper too: nobody would be left to
	// end the command.
	_ = os.WriteFile("/proc/self/comm", []byte("lock-keeper"), 0)
	keep(in)
}

// target is how the keeper finds the processes of the command.
type target struct {
	group, adopter int
	mark           mark
	tree           descendants
	noteAt         time.Time // when to look for new descendants
}

func (t *target) learn(what, value string) {
	switch what {
	case "mark":
		t.mark.variable = value
	case "group":
		t.group, _ = strconv.Atoi(value)
		t.tree.follow(t.group, t.adopter)
	case "adopter":
		t.adopter, _ = strconv.Atoi(value)
	case "spare":
		t.mark.inSession = true
		t.tree.spareDaemons(t.mark)
	}
}

// watch notes the command's descendants if that is due, because their parents may die together with redlock. It spends at
// most 1/300 of a processor on that, but looks at least every two seconds.
func (t *target) watch() {
	if begin := time.Now(); t.isKnown() && begin.After(t.noteAt) {
		t.tree.note()
		t.noteAt = begin.Add(min(300*time.Since(begin), 2*time.Second))
	}
}

func (t *target) isKnown() bool { return t.group != 0 }

// kill ends the group, then the strays.
func (t *target) kill() {
	t.tree.doubtAdopter()
	t.tree.note()
	if t.group > 1 {
		_ = syscall.Kill(-t.group, syscall.SIGKILL) // it may be gone
	}
	rest := straysOf{mark: t.mark, group: t.group, tree: &t.tree}
	for range lastLooks {
		if rest.areGone(syscall.SIGKILL) {
			return
		}
		time.Sleep(lookForGroup)
	}
}
