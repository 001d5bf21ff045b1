package child

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
)

func init() { roletest.Roles["slow start"] = slowStartRole }

// slowStartRole starts a command that sends us a signal, and does not get past the start until that has been caught.
func slowStartRole(args []string) {
	k, err := startKeeper(keeperCommand(), func() {})
	if err != nil {
		panic(err)
	}
	c := &Child{keeper: k, changes: make(chan os.Signal, 1), control: make(chan os.Signal, 1)}
	c.mu.Lock() // start needs it once the command runs
	go c.run(Config{Argv: script("kill -" + args[0] + " $PPID; exec sleep 600")}.command(), nil)
	select {
	case s := <-c.control:
		fmt.Print(s)
	case <-time.After(roletest.Patience):
	}
}

func TestSignalsOfJobControlAreCaughtBeforeTheCommandRuns(t *testing.T) {
	for _, s := range []syscall.Signal{syscall.SIGTSTP, syscall.SIGCONT, syscall.SIGTTIN, syscall.SIGTTOU} {
		run := exec.Command(roletest.Program(), strconv.Itoa(int(s)))
		run.Env = roletest.Playing("slow start")
		run.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		caught, err := run.CombinedOutput()
		require.NoError(t, err)
		require.Equal(t, s.String(), string(caught))
	}
}

func TestACommandIgnoresTheSignalsOfJobControlOnlyIfOurCallerDid(t *testing.T) {
	const all uint64 = 1<<(syscall.SIGTSTP-1) | 1<<(syscall.SIGTTIN-1) | 1<<(syscall.SIGTTOU-1)
	for _, firstLine := range []string{"#!/bin/sh", "# no interpreter"} {
		job := filepath.Join(t.TempDir(), "job")
		require.NoError(t, os.WriteFile(job, []byte(firstLine+"\ngrep SigIgn /proc/$$/status\n"), 0o700))
		for caller, want := range map[string]uint64{
			"true": 0, "trap '' TSTP TTIN TTOU": all,
			"unset KEPT": 0, "unset KEPT; trap '' TSTP TTIN TTOU": all,
		} {
			s := lead(t, nil, "shell", "/bin/sh", "-c", caller+`; exec "$0" "$1"`, roletest.Program(), job)
			s.tell("start")
			s.see("\n")
			ignored, err := strconv.ParseUint(strings.TrimSpace(strings.TrimPrefix(s.screen.String(), "SigIgn:")), 16, 64)
			require.NoError(t, err)
			require.Equal(t, want, ignored&all, "%s after %s", firstLine, caller)
			require.Equal(t, "exit 0, foreground: job", s.tell("wait"))
		}
	}
}
