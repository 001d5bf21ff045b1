//go:build unix

package child

import (
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// adopter is our process id once we adopt the orphans of the command and no others, and otherwise 0.
var adopter int

// ReapOrphans makes this process adopt the orphans of the command where that is possible, so that they can be found. From
// then on it waits for orphans, which would otherwise stay as zombies. The first process of a container inherits all
// orphans anyway. It must be called before Start, and only by a process that starts nothing but one command.
func ReapOrphans() {
	if adoptOrphans() {
		adopter = os.Getpid()
	} else if os.Getpid() != 1 {
		return
	}
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	go func() {
		pause := time.NewTicker(time.Second) // a signal may come while one of our own is in the way
		for {
			reapOrphans()
			select {
			case <-ended:
			case <-pause.C:
			}
		}
	}()
}

// family has the processes started by us. Somebody waits for each of them, so the reaper must not.
var family = struct {
	sync.Mutex
	pids map[int]bool
}{pids: make(map[int]bool)}

// startOwn starts a process for us to wait for. Call disown after that.
func startOwn(cmd *exec.Cmd) error {
	family.Lock() // the reaper must not meet it before we know its number
	defer family.Unlock()
	err := cmd.Start()
	if err == nil {
		family.pids[cmd.Process.Pid] = true
	}
	return err
}

func disown(pid int) {
	family.Lock()
	defer family.Unlock()
	delete(family.pids, pid)
}
