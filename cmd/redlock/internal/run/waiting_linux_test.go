package run

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/test/need"
)

func init() {
	roletest.Roles["columns"] = func([]string) {
		r := run{app: &cli.App{Asks: true, Err: os.Stderr}}
		fmt.Print(r.columns())
	}
}

func TestTheLineOfAWaitFitsTheTerminalAndIsNotDrawnFromTheBackground(t *testing.T) {
	need.Program(t, "/bin/sh")
	for name, test := range map[string]struct {
		width      uint16
		line, want string
	}{
		"foreground":    {50, `"$0"`, "50"},
		"unknown width": {0, `"$0"`, "80"},
		"background":    {50, `set -m; "$0" & wait`, "0"},
	} {
		t.Run(name, func(t *testing.T) {
			_, terminal := roletest.NewTerminal(t)
			defer func() { _ = terminal.Close() }()
			require.NoError(t, unix.IoctlSetWinsize(int(terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: test.width}))
			shell := exec.CommandContext(t.Context(), "/bin/sh", "-c", test.line, roletest.Program())
			shell.Env = roletest.Playing("columns")
			shell.Stdin, shell.Stderr = terminal, terminal
			shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
			out, err := shell.Output()
			require.NoError(t, err)
			assert.Equal(t, test.want, string(out))
		})
	}
}
