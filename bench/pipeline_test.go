//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// argsOfMain is the environment variable with which the test binary acts as the tool.
const argsOfMain = "BENCH_TEST_ARGS"

func TestInterruptInAPipelineLosesNeitherFilesNorFigures(t *testing.T) {
	if args := os.Getenv(argsOfMain); args != "" {
		os.Args = strings.Split("bench\n"+args, "\n")
		main()
	}
	t.Parallel()
	for mode, figures := range map[string]string{"-c=1": "rate/s", "-sweep=callers": "Sweep over callers"} {
		urls, servers := givenNodes(t, 1)
		page := filepath.Join(t.TempDir(), "run.html")
		reader, writer, err := os.Pipe()
		require.NoError(t, err)
		require.NoError(t, reader.Close())
		var stderr strings.Builder
		tool := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		args := []string{mode, paced, "-nodes", urls[0], "-d", "1h", "-report", page}
		tool.Env = append(os.Environ(), argsOfMain+"="+strings.Join(args, "\n"))
		tool.Stdout, tool.Stderr = writer, &stderr
		require.NoError(t, tool.Start())
		require.NoError(t, writer.Close())
		require.Eventually(t, func() bool { return servers[0].CommandCount() > 0 }, time.Minute, 10*time.Millisecond)
		require.NoError(t, tool.Process.Signal(os.Interrupt))
		require.Error(t, tool.Wait())
		require.Equal(t, exitInterrupted, tool.ProcessState.ExitCode(), stderr.String())
		require.Contains(t, stderr.String(), figures)
		require.FileExists(t, page)
	}
}
