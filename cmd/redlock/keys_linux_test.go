package main

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/need"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestAKeyAtTheTerminalStopsTheCallingScriptAfterTheRelease(t *testing.T) {
	t.Parallel()
	const ctrlC, ctrlBackslash, ctrlZ = "\x03", "\x1c", "\x1a"
	nodes := redistest.ForTest(t, 1)[0].URL()
	for name, c := range map[string]struct {
		shell, line, key string
		goesOn           bool
	}{
		"running":    {"bash", `redlock run $KEY -- sh -c "$JOB"`, ctrlC, false},
		"sh":         {"sh", `redlock run $KEY -- sh -c "$JOB"`, ctrlC, false},
		"quit":       {"bash", `trap exit QUIT; redlock run $KEY -- sh -c "trap 'exit 1' QUIT; $JOB"`, ctrlBackslash, false},
		"redirected": {"bash", `redlock run $KEY -- sh -c "$JOB" </dev/null >/dev/null 2>&1`, ctrlC, false},
		"nested":     {"bash", `redlock run --pass-nodes $KEY -- redlock run inner -- sh -c "$JOB"`, ctrlC, false},
		"suspended": {"bash", `set -m
			redlock run --pass-nodes $KEY -- redlock run paused -- sh -c "trap 'exit 0' CONT; $JOB" </dev/null; fg`, ctrlZ, true},
		"cleans-up":   {"bash", `redlock run $KEY -- sh -c "trap 'exit 1' INT; $JOB"`, ctrlC, false},
		"ends-group":  {"bash", `redlock run $KEY -- sh -c "trap '' TERM; sleep 0.3; kill 0; $JOB"`, ctrlC, false},
		"prompt":      {"bash", `redlock run $KEY -- sh -c "trap '' TSTP TTOU; trap 'exit 1' INT; $JOB"`, ctrlC, true},
		"dies":        {"bash", `redlock run $KEY -- sh -c "trap '' TSTP TTOU; $JOB"`, ctrlC, false},
		"inherited":   {"bash", `trap '' TSTP TTOU; redlock run $KEY -- sh -c "trap 'exit 1' INT; $JOB"`, ctrlC, false},
		"handles":     {"bash", `redlock run $KEY -- sh -c "trap 'exit 0' INT; $JOB"`, ctrlC, true},
		"without-key": {"bash", `redlock run $KEY -- sh -c 'echo >"$READY"; kill -INT $$'`, "", true},
		"timeout":     {"bash", `echo >"$READY"; redlock run $KEY -- timeout -s INT 0.3 sleep 60`, "", true},
		"background": {"bash", `echo >"$READY"; set -m
			(redlock run $KEY -- sh -c 'sleep 0.3; kill -INT 0'; true) & wait $! || exit`, "", true},
		"max-hold":  {"bash", `redlock run --ttl 2s --max-hold 3s $KEY -- sh -c "trap '' INT; $JOB"; [ $? = 74 ] || exit`, ctrlC, true},
		"run-waits": {"bash", `redlock acquire a --ttl 1m; redlock run -v --wait 1m a -- true 2>"$READY"`, ctrlC, false},
		"ask-waits": {"bash", `redlock acquire b --ttl 1m
			until redlock status b | grep wait >"$READY"; do sleep 0.05; done & lock=$(redlock acquire b --ttl 1m --wait 1m)`, ctrlC, false},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "running" {
				longtests.Test(t)
			}
			t.Parallel()
			require.Equal(t, c.goesOn, goesOnAfterKey(t, nodes, c.shell, "KEY="+name+"; "+c.line, c.key))
			require.Equal(t, cli.ExitNo, runRedlock(t, nodes, "", "ttl", name).status, "the key is free")
		})
	}
}

// goesOnAfterKey runs a line at a terminal, presses a key once the line has written to $READY, and reports whether the
// shell has come to its next command. $JOB writes there when redlock has forwarded a signal, and so has finished its start.
func goesOnAfterKey(t *testing.T, nodes, shell, line, key string) bool {
	need.Program(t, shell)
	dir := t.TempDir()
	ready, wentOn := filepath.Join(dir, "ready"), filepath.Join(dir, "next")
	require.NoError(t, os.Symlink(roletest.Program(), filepath.Join(dir, "redlock")))
	keyboard, terminal := roletest.NewTerminal(t)
	script := exec.CommandContext(t.Context(), shell, "-c", "ulimit -c 0; "+line+`; echo >"$NEXT"`)
	script.Env = append(redlockCommand(nodes, "redlock").Env, "PATH="+dir+":"+os.Getenv("PATH"), "READY="+ready, "NEXT="+wentOn,
		`JOB=trap 'echo >"$READY"' WINCH; kill -WINCH $PPID; while :; do sleep 0.05 & wait; done`)
	script.Stdin, script.Stdout, script.Stderr = terminal, terminal, terminal
	script.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	require.NoError(t, script.Start())
	require.NoError(t, terminal.Close())
	require.Eventually(t, func() bool {
		text, _ := os.ReadFile(ready)
		return strings.Contains(string(text), "\n")
	}, roletest.Patience, 5*time.Millisecond)
	_, err := keyboard.WriteString(key)
	require.NoError(t, err)
	screen, err := io.ReadAll(keyboard)
	require.ErrorIs(t, err, syscall.EIO, "all processes have left the terminal: %s", screen)
	_ = script.Wait() // it may have died of the key
	_, err = os.Stat(wentOn)
	return err == nil
}
