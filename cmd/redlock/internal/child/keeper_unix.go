//go:build unix

package child

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redlock-go/redlock/internal/clock"
)

// keeper is a process beside us. It kills the command when we are gone, or when we stand still for
// too long. It reads lines from a pipe; only we write to it:
//
//	mark NAME=value   how to find processes outside the group
//	on 15000 86400    the command may go on for so many milliseconds from that time of systemMillis
//	group 4711        the process group of the command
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

// goOn dates its line, because a keeper that is still starting reads it late.
func (k *keeper) goOn(d time.Duration) { k.tell("on %d %d", d.Milliseconds(), systemMillis()) }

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

// kept is the command, as the keeper knows it.
type kept struct {
	group int
	mark  string
	end   clock.Instant // when to kill it; zero: not known yet
}

// Keep is the keeper's work. It returns when the command has ended, or was killed because we are
// gone.
func Keep(in io.Reader) {
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2,
		syscall.SIGALRM, syscall.SIGPIPE, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
	takeName("lock-keeper")
	lines := make(chan string)
	go func() {
		defer close(lines)
		for s := bufio.NewScanner(in); s.Scan(); {
			lines <- s.Text()
		}
	}()
	var k kept
	for {
		select {
		case line, more := <-lines:
			if !more {
				k.kill()
				return
			}
			if line == "done" {
				return
			}
			k.learn(line)
		case <-time.After(k.nextLook()):
			if k.isOver() {
				k.kill()
				k.end = clock.Instant{} // once: the group's number may soon be another's
			}
		}
	}
}

// nextLook is when the command's time may be over. Timers stand still while a machine is suspended,
// so it is soon.
func (k *kept) nextLook() time.Duration {
	const soon = 100 * time.Millisecond
	if !k.hasDeadline() {
		return soon
	}
	return min(soon, max(0, k.end.Left(clock.Now())))
}

func (k *kept) hasDeadline() bool { return k.group != 0 && k.end != (clock.Instant{}) }

func (k *kept) isOver() bool { return k.hasDeadline() && k.end.Over(clock.Now()) }

func (k *kept) learn(line string) {
	what, value, _ := strings.Cut(line, " ")
	switch what {
	case "mark":
		k.mark = value
	case "group":
		k.group, _ = strconv.Atoi(value)
	case "on":
		now := clock.Now()
		var millis, sent int64
		if _, err := fmt.Sscan(value, &millis, &sent); err == nil { // after an update, redlock may be older than we are
			millis -= systemMillis() - sent
		}
		k.end = now.Add(time.Duration(millis) * time.Millisecond)
	}
}

// kill ends the group, then the strays.
func (k *kept) kill() {
	if k.group > 1 {
		_ = syscall.Kill(-k.group, syscall.SIGKILL) // it may be gone
	}
	rest := straysOf{mark: k.mark, group: k.group}
	for range lastLooks {
		if rest.areGone(syscall.SIGKILL) {
			return
		}
		time.Sleep(lookForGroup)
	}
}

// takeName changes the name of this process, where the system allows it. `killall redlock` must not
// end the keeper too: nobody would be left to end the command.
func takeName(name string) { _ = os.WriteFile("/proc/self/comm", []byte(name), 0) }
