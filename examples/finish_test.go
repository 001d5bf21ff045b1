package examples_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// finisher is a running copy of examples/finish.
type finisher struct {
	*exec.Cmd
	logFile string
}

func startFinisher(t *testing.T, program string, args ...string) finisher {
	t.Helper()
	f := finisher{exec.CommandContext(t.Context(), program, args...), filepath.Join(t.TempDir(), "log")}
	log, err := os.Create(f.logFile)
	require.NoError(t, err)
	defer func() { _ = log.Close() }()
	f.Stdout, f.Stderr = log, log
	require.NoError(t, f.Start())
	t.Cleanup(func() {
		_ = f.Wait() // the end of the test's context has killed it
		t.Log(f.log())
	})
	return f
}

func (f finisher) log() string {
	text, _ := os.ReadFile(f.logFile) // without it, the test misses what it expects
	return string(text)
}

func (f finisher) await(t *testing.T, event string) {
	t.Helper()
	require.Eventually(t, func() bool { return strings.Contains(f.log(), event) }, time.Minute, 10*time.Millisecond, event)
}

func TestAnotherInstanceFinishesAnInterruptedJobAndRecordsItOnce(t *testing.T) {
	t.Parallel()
	program := build(t, "./finish")
	for name, signal := range map[string]os.Signal{"SIGTERM": syscall.SIGTERM, "crash": os.Kill} {
		t.Run(name, func(t *testing.T) {
			if runtime.GOOS == "windows" && signal == syscall.SIGTERM {
				t.Skip("Windows has no SIGTERM")
			}
			t.Parallel()
			nodes, records := strings.Join(redistest.URLs(redistest.ForTest(t, 3)), ","), t.TempDir()
			start := func(work string) finisher {
				return startFinisher(t, program, "-nodes", nodes, "-records", records, "-work", work)
			}
			first := start("1h")
			first.await(t, "begins")
			second, third := start("100ms"), start("100ms")
			second.await(t, "waits")
			third.await(t, "waits")

			require.NoError(t, first.Process.Signal(signal))
			_ = first.Wait() // the status is checked below
			require.Equal(t, signal == syscall.SIGTERM, first.ProcessState.Success())
			require.NoError(t, second.Wait())
			require.NoError(t, third.Wait())
			replacement := start("100ms")
			require.NoError(t, replacement.Wait())

			events := func(f finisher) string {
				return strings.Join(regexp.MustCompile(`begins|records|skips`).FindAllString(f.log(), -1), " ")
			}
			require.Equal(t, "begins", events(first))
			require.ElementsMatch(t, []string{"begins records", "skips"}, []string{events(second), events(third)})
			require.Equal(t, "skips", events(replacement))
			files, err := os.ReadDir(records)
			require.NoError(t, err)
			require.Len(t, files, 1)
		})
	}
}
