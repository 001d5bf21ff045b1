package redlock

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/rooms"
)

var (
	namedTest   = regexp.MustCompile("`((?:Test|Fuzz|Example)[A-Z]\\w*)`")
	definedTest = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)[A-Z]\w*)\(`)
)

func TestEveryTestNamedInTheDocsExists(t *testing.T) {
	defined := make(map[string]bool)
	require.NoError(t, filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && strings.HasPrefix(entry.Name(), ".") && path != ".":
			return filepath.SkipDir
		case !strings.HasSuffix(path, "_test.go"):
			return nil
		}
		source, err := os.ReadFile(path)
		for _, found := range definedTest.FindAllSubmatch(source, -1) {
			defined[string(found[1])] = true
		}
		return err
	}))
	pages, err := filepath.Glob("docs/*.md")
	require.NoError(t, err)
	named := 0
	for _, page := range append(pages, "README.md", "CONTRIBUTING.md") {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		for _, found := range namedTest.FindAllSubmatch(text, -1) {
			named++
			require.True(t, defined[string(found[1])], "%s names %s, which is in no test file", page, found[1])
		}
	}
	require.Greater(t, named, 50, "of all the names in the tables")
}

func TestTheProgramInTheWindowsPageBuilds(t *testing.T) {
	if _, err := exec.LookPath("go"); err != nil {
		t.Skip("needs the go command")
	}
	page, err := os.ReadFile("docs/windows.md")
	require.NoError(t, err)
	_, rest, found := strings.Cut(strings.ReplaceAll(string(page), "\r\n", "\n"), "\n```go\n")
	program, _, ended := strings.Cut(rest, "\n```\n")
	require.True(t, found && ended, "the page has a program")
	file := filepath.Join(t.TempDir(), "main.go")
	require.NoError(t, os.WriteFile(file, []byte(program+"\n"), 0o600))
	for _, command := range [][]string{{"go", "vet", file}, {"gofmt", "-l", file}} {
		output, err := exec.CommandContext(t.Context(), command[0], command[1:]...).CombinedOutput()
		require.NoError(t, err, "%s", output)
		require.Empty(t, string(output))
	}
}

func TestImportsRunDownwards(t *testing.T) {
	rooms.Check(t, ".", "github.com/redlock-go/redlock",
		"internal/inturns", "internal/textfile", "internal/address", "internal/clock", "internal/wire", "internal/luascript", "internal/fakenode", "internal/keyname", "check", "internal/guard", "internal/pacer", "internal/waiting", "internal/node", ".", "redlocktest",
		"internal/redistest", "internal/redistest/keeper", "internal/sim/jitter", "internal/sim", "internal/e2e", "internal/rooms",
		"bench/internal/units", "bench/internal/result", "bench/internal/result/resulttest", "bench/internal/nodes", "bench/internal/faults",
		"bench/internal/settings", "bench/internal/load", "bench/internal/show", "bench",
		"cmd/redlock/internal/cli", "cmd/redlock/internal/child", "cmd/redlock/internal/child/roletest",
		"cmd/redlock/internal/run", "cmd/redlock/internal/ask", "cmd/redlock",
	)
}
