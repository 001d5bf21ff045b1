//go:build unix

package powershell

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
)

const (
	root       = "../../.." // of the repository
	scriptPath = root + "/scripts/Install-RedlockNodes.ps1"
	configFile = "Program Data/redlock/config.yaml"
)

// session is a pwsh that runs testdata/session.ps1.
type session struct {
	requests *json.Encoder
	replies  *bufio.Scanner
}

// newSession starts a pwsh that ends with the test, and finds programs among the stand-ins and in these directories.
func newSession(t *testing.T, directories ...string) *session {
	t.Helper()
	cmd := exec.Command(pwsh(t), "-NoProfile", "-NonInteractive", "-File", "testdata/session.ps1")
	path := append(directories, absolute(t, "testdata/bin"), os.Getenv("PATH"))
	cmd.Env = environment("PATH="+strings.Join(path, ":"), "HOME="+t.TempDir(),
		"POWERSHELL_TELEMETRY_OPTOUT=1", "POWERSHELL_UPDATECHECK=Off", "TERM=dumb")
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	cmd.Stderr = cmd.Stdout
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		assert.NoError(t, in.Close())
		assert.NoError(t, cmd.Wait())
	})
	return &session{requests: json.NewEncoder(in), replies: bufio.NewScanner(out)}
}

func pwsh(t *testing.T) string {
	t.Helper()
	long.Test(t)
	path, err := exec.LookPath("pwsh")
	if err != nil {
		t.Skipf("needs PowerShell 7: %v", err)
	}
	return path
}

func environment(more ...string) []string { return append(os.Environ(), more...) }

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	require.NoError(t, err)
	return path
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

// machine is a directory that stands for a Windows machine with Memurai.
type machine struct {
	t       *testing.T
	session *session
	dir     string
}

func (s *session) newMachine(t *testing.T) *machine {
	t.Helper()
	m := &machine{t: t, session: s, dir: t.TempDir()}
	require.NoError(t, os.Mkdir(m.path("Program Data"), 0o700))
	m.write("Program Files/Memurai/memurai.exe", readFile(t, "testdata/bin/memurai.exe"))
	m.write("scripts/Install-RedlockNodes.ps1", readFile(t, scriptPath))
	m.write("typed", "a-typed-password")
	m.write("license.txt", "a license")
	m.write("calls", "")
	return m
}

func (m *machine) path(name string) string { return filepath.Join(m.dir, name) }
func (m *machine) read(name string) string { return readFile(m.t, m.path(name)) }
func (m *machine) remove(name string)      { require.NoError(m.t, os.Remove(m.path(name))) }

func (m *machine) write(name, text string) {
	m.t.Helper()
	require.NoError(m.t, os.MkdirAll(filepath.Dir(m.path(name)), 0o700))
	require.NoError(m.t, os.WriteFile(m.path(name), []byte(text), 0o700))
}

var partOfState = regexp.MustCompile(`^(Program Data/|service-|running-|rule-)`)

// state returns the content of all folders, files, services and rules, by name.
func (m *machine) state() map[string]string {
	state := map[string]string{}
	require.NoError(m.t, fs.WalkDir(os.DirFS(m.dir), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			state[name] = "a folder"
		case partOfState.MatchString(name):
			state[name] = m.read(name)
		}
		return nil
	}))
	return state
}

// result is what a script printed, and how it called the stand-ins.
type result struct {
	status        int
	output, calls string
}

func (m *machine) run(code string) (r result) {
	m.t.Helper()
	m.write("calls", "")
	m.write("test.ps1", code)
	require.NoError(m.t, m.session.requests.Encode(map[string]any{
		"Script": m.path("test.ps1"),
		"Env": map[string]string{
			"MACHINE": m.dir, "REDLOCK_CONFIG": m.path(configFile),
			"ProgramData": m.path("Program Data"), "ProgramFiles": m.path("Program Files"),
		},
	}))
	for m.session.replies.Scan() {
		line := m.session.replies.Text()
		if _, err := fmt.Sscanf(line, "end of request: %d", &r.status); err == nil {
			r.output, r.calls = strings.TrimSpace(r.output), m.read("calls")
			return r
		}
		r.output += line + "\n"
	}
	m.t.Fatalf("pwsh has ended: %s", r.output)
	return r
}

// install runs the script, which must succeed.
func (m *machine) install(parameters string) result {
	m.t.Helper()
	r := m.run("./scripts/Install-RedlockNodes.ps1 " + parameters)
	require.Zero(m.t, r.status, r.output)
	return r
}

// refuse runs the script, which must fail with this message.
func (m *machine) refuse(parameters, message string) result {
	m.t.Helper()
	r := m.run("./scripts/Install-RedlockNodes.ps1 " + parameters)
	require.NotZero(m.t, r.status, r.output)
	require.Contains(m.t, r.output, message)
	return r
}
