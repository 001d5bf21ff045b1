package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/windows"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child"
	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
)

func init() {
	roletest.Roles["line"] = func([]string) { fmt.Println(windows.UTF16PtrToString(windows.GetCommandLine())) }
}

// outputOfLine starts a command line untouched, as Task Scheduler does.
func outputOfLine(t *testing.T, c *exec.Cmd, line string) string {
	t.Helper()
	c.SysProcAttr = &syscall.SysProcAttr{CmdLine: line}
	output, err := c.CombinedOutput()
	assert.NoError(t, err, "%s: %s", line, output)
	return strings.TrimSpace(string(output))
}

func TestAJobGetsItsLineAsItWasWritten(t *testing.T) {
	t.Parallel()
	_, i := embedded(t, 1)
	program, batch := `"`+roletest.Program()+`"`, filepath.Join(t.TempDir(), "my job.bat")
	require.NoError(t, os.WriteFile(batch, []byte("@echo [%1] [%2] [%3]\r\n"), 0o700))
	for job, want := range map[string]string{
		program + ` /i NAME="a b"  /qn`:                 `NAME="a b"  /qn`,
		program + ` "" "C:\a b\" -- "é`:                 `"" "C:\a b\" -- "é`,
		program + ` C:\jobs\ "a""b" \"`:                 `C:\jobs\ "a""b" \"`,
		`"` + batch + `" "Server=db;Database=app" "" x`: `["Server=db;Database=app"] [""] [x]`,
		`"` + batch + `" "a&b"`:                         `["a&b"] [] []`,
		`cmd.exe /c "` + program + ` "a b" 2>&1"`:       `"a b"`,
	} {
		words, err := windows.DecomposeCommandLine(job)
		require.NoError(t, err)
		alone := exec.Command(words[0])
		alone.Env = roletest.Playing("line")
		withoutLock := outputOfLine(t, alone, job)
		assert.Contains(t, withoutLock, want)
		for _, own := range []string{` run job -- `, ` run --prefix -- "a -- b" "--"` + "\t "} {
			assert.Equal(t, withoutLock, outputOfLine(t, redlockCommand(i.env["REDLOCK_NODES"], "line"), program+own+job))
		}
	}
}

func TestAJobInTheCurrentFolderGetsAHint(t *testing.T) {
	_, i := embedded(t, 1)
	i.env["REDLOCK_CONFIG"] = fileWith(t, "node-timeout: 3s")
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("job.bat", nil, 0o700))
	got := i.run(t, "run", "job", "--", "job.bat")
	assert.Equal(t, child.ExitCannotExecute, got.status)
	assert.Contains(t, got.err, `write .\job.bat`)
}
