//go:build unix

package powershell

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

var (
	inPage      = regexp.MustCompile("(?ms)^ *```powershell\n(.*?)^ *```")
	inHelp      = regexp.MustCompile(`(?m)^  PowerShell: +((?:.+\n)+)`)
	inScript    = regexp.MustCompile(`(?m)^\.EXAMPLE\n((?:[^#\n].*\n)+)`)
	subcommand  = regexp.MustCompile(`(?m)^  ([a-z]+)  +[A-Z]`)
	lockedKey   = regexp.MustCompile(`\bacquire (\S+)|\brun .*?(\S+) '?--'? `)
	nodesInHelp = regexp.MustCompile(`\$env:REDLOCK_NODES = .*`)
)

// examples returns the PowerShell examples of the pages, of the script and of the command in dir, by their place.
func examples(t *testing.T, dir string) map[string]string {
	t.Helper()
	found := map[string]string{}
	collect := func(place, text string, pattern *regexp.Regexp) {
		for i, match := range pattern.FindAllStringSubmatch(text, -1) {
			found[fmt.Sprint(place, " ", i+1)] = match[1]
		}
	}
	for _, pattern := range []string{"/*.md", "/*/*.md", "/*/*/*.md"} {
		pages, err := filepath.Glob(root + pattern)
		require.NoError(t, err)
		for _, page := range pages {
			collect(strings.TrimPrefix(page, root+"/"), readFile(t, page), inPage)
		}
	}
	collect("script", readFile(t, scriptPath), inScript)
	help := func(args ...string) string {
		text, err := exec.Command(filepath.Join(dir, "redlock"), append(args, "--help")...).Output()
		require.NoError(t, err)
		return string(text)
	}
	collect("help", help(), inHelp)
	for _, name := range subcommand.FindAllStringSubmatch(help(), -1) {
		collect("help "+name[1], help(name[1]), inHelp)
	}
	return found
}

// lint returns what testdata/lint.ps1 objects to.
func (m *machine) lint(code, parameters string) string {
	m.write("lint.ps1", readFile(m.t, "testdata/lint.ps1"))
	m.write("code.ps1", code)
	return m.run(`./lint.ps1 "$env:MACHINE/code.ps1" ` + parameters).output
}

func TestPowerShellScriptSuitsVersion5(t *testing.T) {
	t.Parallel()
	m := newSession(t).newMachine(t)
	assert.Empty(t, m.lint(readFile(t, scriptPath), ""))
	for _, code := range []string{
		"if (", "'ü'", "$a ? 1 : 2", "$a ?? 1", "$a ??= 1", "${a}?.b", "Out-Null && Out-Null",
		"\"`u{41}\"", "$IsWindows",
		"Join-Path a b c", "Set-Content a -Encoding utf8NoBOM", "Remove-Service a", "Sort-Object -Stable",
	} {
		assert.NotEmpty(t, m.lint(code, ""), code)
	}
	help := m.run(`Get-Help ./scripts/Install-RedlockNodes.ps1 -Full | Out-String -Width 200`).output
	assert.Contains(t, help, "The ports of the trial nodes.")
}

func TestPowerShellExamples(t *testing.T) {
	t.Parallel()
	dir := buildCommand(t)
	s, locking := newSession(t, dir), 0
	all := examples(t, dir)
	for place, code := range all {
		key := lockedKey.FindStringSubmatch(code)
		if key != nil {
			locking++
		}
		t.Run(place, func(t *testing.T) {
			m := s.newMachine(t)
			require.Empty(t, m.lint(code, "-Example"))
			switch {
			case key != nil:
				m.worksOnlyWithTheLock(code, key[1]+key[2])
			case strings.Contains(code, "Install-RedlockNodes"):
				r := m.run(code)
				assert.Zero(t, r.status, r.output)
			}
		})
	}
	assert.GreaterOrEqual(t, locking, 4, "the scheduled task, and the help of redlock, run and acquire")

	for deploy, status := range map[string]int{"exit 3": 3, "throw 'broken'": 1, "sh -c 'exit 4'": 4, "Copy-Item missing x": 1} {
		t.Run("a deploy fails with "+deploy, func(t *testing.T) {
			m := s.newMachine(t)
			m.prepareJob()
			m.write("deploy.ps1", deploy)
			r := m.run(all["help acquire 1"])
			assert.Equal(t, status, r.status, r.output)
			assert.Equal(t, "-2", m.run("redlock ttl deploy").output, "the key is free")
		})
	}

	t.Run("a good deploy lets the script go on", func(t *testing.T) {
		m := s.newMachine(t)
		m.prepareJob()
		assert.Contains(t, m.run(all["help acquire 1"]+"'went on'").output, "went on")
	})

	for _, place := range []string{"help acquire 1", "help renew 1"} {
		t.Run(place+" fails without redlock", func(t *testing.T) {
			script := exec.Command(pwsh(t), "-NoProfile", "-NonInteractive", "-Command", "$env:PATH = ''\n"+all[place])
			output, err := script.CombinedOutput()
			assert.Error(t, err, "%s", output)
		})
	}

	t.Run("a failed renewal ends the script", func(t *testing.T) {
		m := s.newMachine(t)
		m.prepareJob()
		renew := all["help renew 1"] + "./deploy.ps1"
		const acquire = "$lock = redlock acquire deploy --ttl 5m --json | ConvertFrom-Json\n"
		r := m.run(acquire + "redlock release deploy --token $lock.token\n" + renew)
		assert.Equal(t, 1, r.status, r.output)
		assert.NoFileExists(t, m.path("done"))
		r = m.run(acquire + renew)
		assert.FileExists(t, m.path("done"), r.output)
	})
}

// prepareJob gives the machine a node, and a job that creates the file "done". The guard is off, because without a C
// compiler the command sees a new server, on which the examples' TTLs mean minutes of waiting.
func (m *machine) prepareJob() {
	m.write(configFile, "node-timeout: 2s\nrestart-guard: off\nnodes: "+redistest.ForTest(m.t, 1)[0].Addr())
	m.write("deploy.ps1", `[IO.File]::WriteAllText("$env:MACHINE/done", '')`)
}

func (m *machine) worksOnlyWithTheLock(code, key string) {
	t := m.t
	m.prepareJob()
	code = nodesInHelp.ReplaceAllString(code, "") // they would override the test's node
	require.NotContains(t, code, "10.0.0.")

	holder := m.run("(redlock acquire " + key + " --ttl 5m --json | ConvertFrom-Json).token")
	require.Zero(t, holder.status, holder.output)
	r := m.run(code)
	assert.Contains(t, []int{0, 75}, r.status, r.output)
	require.NoFileExists(t, m.path("done"), "the key is held")

	r = m.run("redlock release " + key + " --token '" + holder.output + "'")
	require.Zero(t, r.status, r.output)
	r = m.run(code)
	assert.Zero(t, r.status, r.output)
	assert.FileExists(t, m.path("done"), "the key is free: %s", r.output)
}
