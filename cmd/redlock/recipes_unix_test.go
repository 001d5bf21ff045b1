//go:build unix

package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/need"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// recipe is a line of the docs for a nightly job.
type recipe struct {
	page, pattern string
	resource      string // the key that its readers take
	skipStatus    int    // of the machine that gives up because of readers
}

var (
	readmeRecipe  = recipe{"README.md", `redlock run .* nightly -- \S+`, "nightly", 0}
	cronRecipe    = recipe{"docs/jobs.md", `(?m)^0 5 \* \* \* +app +(.*)`, "report", 0}
	twoKeysRecipe = recipe{"docs/jobs.md", `redlock run .* cleanup -- \\\n.*`, "db", cli.ExitHeld}
)

// jobScript records its start. If it hangs, only SIGKILL ends it.
const jobScript = `echo ran >>runs; if [ -n "$HANG" ]; then trap '' TERM; exec sleep 60; fi`

// site is three nodes, and three machines that have a recipe in their crontab.
type site struct {
	recipe    recipe
	line, dir string
	servers   []*redistest.Server
}

func newSite(t *testing.T, r recipe) *site {
	t.Helper()
	s := &site{recipe: r, dir: t.TempDir(), servers: redistest.ForTest(t, 3)}
	found := regexp.MustCompile(r.pattern).FindStringSubmatch(readPage(t, r.page))
	require.NotNil(t, found, "%s has no %s", r.page, r.pattern)
	s.line = strings.ReplaceAll(found[len(found)-1], "/usr/local/bin/", "./")
	for name, script := range map[string]string{
		"redlock": fmt.Sprintf(`%s=redlock exec '%s' "$@"`, roletest.Variable, roletest.Program()),
		"report":  jobScript, "cleanup": jobScript,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(s.dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700))
	}
	return s
}

// withDuration returns the line with another value of a flag, if it has that flag.
func (s *site) withDuration(flag string, d time.Duration) string {
	return regexp.MustCompile(flag+` \w+`).ReplaceAllString(s.line, flag+" "+d.String())
}

// tickResult is what came of one tick on all machines.
type tickResult struct {
	runs     int
	statuses []int // sorted
	said     string
}

// shell returns sh with these arguments, on one of the machines.
func (s *site) shell(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	config, err := filepath.Abs(filepath.Join("testdata", "patient.yaml"))
	require.NoError(t, err)
	c := exec.Command("sh", args...)
	c.Dir, c.Env = s.dir, slices.Concat(roletest.Playing(""), []string{
		"PATH=" + s.dir + ":" + os.Getenv("PATH"),
		"REDLOCK_NODES=" + nodeList(s.servers), "REDLOCK_PASSWORD=", "REDLOCK_CONFIG=" + config,
	})
	return c
}

// tick starts a line on all machines. await returns when they and all that they started have ended.
func (s *site) tick(t *testing.T, line string, env ...string) (await func() tickResult) {
	t.Helper()
	runs := filepath.Join(s.dir, "runs")
	require.NoError(t, os.WriteFile(runs, nil, 0o600))
	var machines []*exec.Cmd
	said := make([]bytes.Buffer, 3)
	for i := range said {
		c := s.shell(t, "-c", "exec "+line)
		c.Env, c.Stderr = append(c.Env, env...), &said[i]
		require.NoError(t, c.Start())
		t.Cleanup(func() { _ = c.Process.Kill() })
		machines = append(machines, c)
	}
	return func() (result tickResult) {
		for i, c := range machines {
			awaitExit(t, c)
			result.statuses = append(result.statuses, c.ProcessState.ExitCode())
			result.said += said[i].String()
		}
		slices.Sort(result.statuses)
		log, err := os.ReadFile(runs)
		require.NoError(t, err)
		result.runs = bytes.Count(log, []byte("\n"))
		return result
	}
}

// passDay expires what would expire until the next tick. A shorter --min-hold would serve too, but
// a busy machine could start later than that.
func (s *site) passDay(t *testing.T) {
	t.Helper()
	const script = `for _, key in ipairs(redis.call('KEYS', '*')) do
		local left = redis.call('PTTL', key)
		if left >= 0 then redis.call('PEXPIRE', key, left - ARGV[1]) end
	end return 1`
	for _, server := range s.servers {
		require.NoError(t, client(t, server.Addr()).Eval(t.Context(), script, nil, (24*time.Hour).Milliseconds()).Err())
	}
}

// startReader holds the resource until end is called.
func (s *site) startReader(t *testing.T) (end func()) {
	t.Helper()
	c := redlockCommand(nodeList(s.servers), "copy",
		"run", "--shared", "--owner", "backup", s.recipe.resource, "--", roletest.Program())
	stdin := startCopying(t, c)
	return func() {
		require.NoError(t, stdin.Close())
		require.NoError(t, c.Wait())
	}
}

var onceAndSilent = tickResult{runs: 1, statuses: []int{0, 0, 0}}

func (s *site) quietTick(t *testing.T) {
	assert.Equal(t, onceAndSilent, s.tick(t, s.line)())
}

func (s *site) tickWithAReader(t *testing.T) {
	defer s.startReader(t)()
	got := s.tick(t, s.withDuration("--wait", 300*time.Millisecond))()
	assert.Zero(t, got.runs)
	assert.Equal(t, []int{0, 0, s.recipe.skipStatus}, got.statuses)
	assert.Contains(t, got.said, "is held by 1 reader (backup)")
}

// tickWithAPause has the default node timeout, which the pause exceeds. A busy machine may exceed it
// for longer, so the tick may be reported instead of run.
func (s *site) tickWithAPause(t *testing.T) {
	for _, server := range s.servers {
		server.PauseForTest(t)
	}
	await := s.tick(t, s.line, "REDLOCK_CONFIG="+os.DevNull)
	time.Sleep(700 * time.Millisecond) // the pause
	for _, server := range s.servers {
		require.NoError(t, server.Resume())
	}
	got := await()
	t.Logf("%+v", got)
	assert.True(t, got.runs == 1 || got.runs == 0 && got.said != "")
}

func (s *site) tickThatHangs(t *testing.T) {
	got := s.tick(t, s.withDuration("--max-hold", shortTTL), "HANG=1")()
	assert.LessOrEqual(t, got.runs, 1)
	assert.Equal(t, []int{0, 0, cli.ExitLost}, got.statuses)
	assert.Contains(t, got.said, "--max-hold")
}

func TestRealServersEachTickOfARecipeRunsOnceOrIsReported(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	for name, r := range map[string]recipe{"README": readmeRecipe, "cron": cronRecipe, "two keys": twoKeysRecipe} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, r)
			for _, tick := range []func(*testing.T){s.quietTick, s.tickWithAReader, s.tickWithAPause, s.tickThatHangs, s.quietTick} {
				tick(t)
				s.passDay(t)
			}
		})
	}
}

func TestRealServersTheRecipeWithTwoKeysWaitsForReadersAndRunsOnce(t *testing.T) {
	t.Parallel()
	s := newSite(t, twoKeysRecipe)
	endReader := s.startReader(t)
	await := s.tick(t, s.line)
	i := invocation{env: map[string]string{"REDLOCK_NODES": nodeList(s.servers)}}
	require.Eventually(t, func() bool {
		return strings.Contains(i.patiently(t, "status db").out, "waiting: 1 writer, so new readers are kept out")
	}, roletest.Patience, 20*time.Millisecond)
	endReader()
	assert.Equal(t, onceAndSilent, await())
}

func TestRealServersTheScriptOfTheHelpFailsWithItsDeployAndFreesTheKey(t *testing.T) {
	t.Parallel()
	s := newSite(t, readmeRecipe)
	script := regexp.MustCompile(`(?s)  sh:(.*)  PowerShell:`).FindStringSubmatch(invocation{}.run(t, "help", "acquire").out)[1]
	for deploy, status := range map[string]int{
		"true": 0, "exit 3": 3,
		"redlock release deploy --force --yes": cli.ExitNo, // as if it had outlasted the lock
	} {
		require.NoError(t, os.WriteFile(filepath.Join(s.dir, "deploy.sh"), []byte("#!/bin/sh\n"+deploy), 0o700))
		for _, flags := range []string{"-c", "-ec"} {
			c := s.shell(t, flags, script+"echo went on")
			output, _ := c.CombinedOutput()
			assert.Equal(t, status, c.ProcessState.ExitCode(), "sh %s, %s: %s", flags, deploy, output)
			assert.Equal(t, status == 0, bytes.Contains(output, []byte("went on")), "sh %s, %s", flags, deploy)
			output, _ = s.shell(t, "-c", "redlock ttl deploy").Output()
			assert.Equal(t, "-2\n", string(output), "sh %s, %s: the key is free", flags, deploy)
		}
	}
}

func TestRealServersTheHelpsLinesForTwoKeysRunTheJobOnce(t *testing.T) {
	t.Parallel()
	s := newSite(t, twoKeysRecipe)
	line := regexp.MustCompile(twoKeysRecipe.pattern).FindString(jobsTopic)
	assert.Equal(t, onceAndSilent, s.tick(t, line)())
}

func TestRealServersTheAdvisedBackupSurvivesASkipAndFailsWithItsDump(t *testing.T) {
	t.Parallel()
	s := newSite(t, cronRecipe)
	job := regexp.MustCompile(`-- \w*sh [^']*'dump .*'`).FindString(readPage(t, cronRecipe.page))
	require.NotEmpty(t, job)
	need.Program(t, strings.Fields(job)[1])
	assert.Contains(t, jobsTopic, job)
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, "dump"), []byte("#!/bin/sh\necho rows; exit 3"), 0o700))
	lock, _, _ := strings.Cut(s.line, "-- ")
	output, err := s.shell(t, "-c", "for machine in 1 2; do "+lock+job+"; echo $?; done; gzip -d <file").Output()
	require.NoError(t, err)
	assert.Equal(t, "3\n0\nrows\n", string(output))
}
