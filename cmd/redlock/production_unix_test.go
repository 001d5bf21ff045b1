//go:build unix

package main

import (
	"bufio"
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// production runs the command on a Site whose users have only the rights that docs/nodes.md lists.
//
// Its tests are not parallel. Under the brief guard, a holder must connect and restore its key within 2 s of a failover, and
// the processes of other tests can take the processors for that long.
type production struct {
	*redistest.Site
	t   *testing.T
	url string
}

func newProduction(t *testing.T) *production {
	page, err := os.ReadFile("../../docs/nodes.md")
	require.NoError(t, err)
	rightsOf := func(user string) string {
		line := regexp.MustCompile(`(?m)^ACL SETUSER ` + user + ` on >\S+ (.*)$`).FindSubmatch(page)
		require.NotNil(t, line, user)
		return string(line[1])
	}
	return &production{Site: redistest.SiteForTest(t, rightsOf(redistest.LockUser), rightsOf(redistest.SentinelUser)), t: t}
}

func (p *production) command(args ...string) *exec.Cmd {
	c := redlockCommand(p.url, "", slices.Concat([]string{
		"--cacert", p.Authority, "--cert", p.Client.Cert, "--key", p.Client.Key,
		"--restart-guard", "brief", "--node-timeout", "2s",
	}, args)...)
	c.Env = append(c.Env,
		"REDLOCK_USERNAME="+redistest.LockUser, "REDLOCK_PASSWORD_FILE="+p.PasswordFile,
		"REDLOCK_SENTINEL_USERNAME="+redistest.SentinelUser, "REDLOCK_SENTINEL_PASSWORD_FILE="+p.SentinelPasswordFile)
	return c
}

func (p *production) requireNoPassword(output string) {
	p.t.Helper()
	require.NotContains(p.t, output, p.Passwords[0][:4], "all passwords begin alike")
}

func (p *production) requireStatus(want int, args ...string) (output string) {
	p.t.Helper()
	c := p.command(args...)
	text, _ := c.CombinedOutput()
	p.requireNoPassword(string(text))
	require.Equal(p.t, want, c.ProcessState.ExitCode(), "%v: %s", args, text)
	return string(text)
}

// service is a holder and a standby of one key. The TTL is so long that only a release can pass the key on.
type service struct {
	*production
	key, mark       string
	holder, standby *instance
}

// instance is a redlock run whose job works until its input ends.
type instance struct {
	*exec.Cmd
	input  io.Closer
	output *bufio.Reader
	log    bytes.Buffer
}

// exclusiveJob fails if another one works at the same time, or if it has inherited a login.
const exclusiveJob = `mkdir "$0" && ! env | grep 'REDLOCK.*PASSWORD' && echo working && cat && rmdir "$0"`

func (p *production) startService(key string) *service {
	s := &service{production: p, key: key, mark: filepath.Join(p.t.TempDir(), "working")}
	s.standby = s.startInstance()
	s.promoteStandby()
	return s
}

func (s *service) startInstance() *instance {
	i := &instance{Cmd: s.command("run", "-v", "--ttl", "20m", "--wait", "forever", s.key, "--", "sh", "-c", exclusiveJob, s.mark)}
	i.Stderr = &i.log
	var err error
	i.input, err = i.StdinPipe()
	require.NoError(s.t, err)
	output, err := i.StdoutPipe()
	require.NoError(s.t, err)
	i.output = bufio.NewReader(output)
	require.NoError(s.t, i.Start())
	s.t.Cleanup(func() {
		_ = i.Process.Kill()
		_ = i.Wait()
		s.requireNoPassword(i.log.String())
		if s.t.Failed() {
			s.t.Log(i.log.String())
		}
	})
	return i
}

// promoteStandby waits until the standby works, and until a new one waits behind it.
func (s *service) promoteStandby() {
	s.t.Helper()
	s.holder = s.standby
	limit := time.AfterFunc(time.Minute, func() { _ = s.holder.Process.Kill() })
	line, _ := s.holder.output.ReadString('\n')
	limit.Stop()
	require.Equal(s.t, "working\n", line)
	s.standby = s.startInstance()
	waits := regexp.MustCompile(`"writers": ?1`)
	for begin := time.Now(); !waits.MatchString(s.requireStatus(0, "status", "--json", s.key)); {
		require.Less(s.t, time.Since(begin), time.Minute, "the standby does not wait")
	}
}

// requireWorks checks that the holder still has its lock and can release it, and that the standby then takes over.
func (s *service) requireWorks(when string) {
	s.t.Helper()
	s.t.Log(when)
	s.requireStatus(0, "run", "--wait", "1m", "{"+s.key+"}free", "--", "true")
	s.requireStatus(cli.ExitHeld, "run", "--wait", "6s", s.key, "--", "true")
	require.NoError(s.t, s.holder.input.Close())
	require.NoError(s.t, s.holder.Wait())
	s.promoteStandby()
}

func TestRealProductionSentinelSetKeepsOneHolderThroughFailoversAndNewSecrets(t *testing.T) {
	longtests.Test(t)
	p := newProduction(t)
	set := p.SentinelSet()
	p.url = set.URL()
	s := p.startService("worker")
	report := p.requireStatus(0, "check", "--ignore", "has-replicas")
	assert.NotContains(t, report, "sentinel-")

	set.FailOver()
	s.requireWorks("after a planned failover")
	set.Crash()
	set.Promote()
	s.requireWorks("after a crash")
	set.Rejoin()
	p.Rotate()
	s.requireWorks("with new secrets")
	set.Hang()
	set.Promote()
	s.requireWorks("after a hang together with a Sentinel")
	assert.Contains(t, p.requireStatus(1, "check"), "sentinel-failed")
}

func TestRealProductionClusterKeepsOneHolderThroughFailoversAndNewSecrets(t *testing.T) {
	longtests.Test(t)
	p := newProduction(t)
	cluster := p.Cluster()
	p.url = cluster.URL()
	first, second := p.startService(cluster.KeyOn(0, "worker")), p.startService(cluster.KeyOn(1, "worker"))
	p.requireStatus(0, "check", "--ignore", "has-replicas,cluster-mode")

	cluster.FailOver(0)
	first.requireWorks("after a planned failover")
	cluster.Crash(0)
	cluster.Promote(0)
	first.requireWorks("after a crash")
	p.Rotate()
	first.requireWorks("with new secrets")
	cluster.Hang(1)
	cluster.Promote(1)
	second.requireWorks("after a hang")
}
