package main

import (
	"encoding/json"
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

func TestALockCanBeTakenRenewedAndReleasedByThreeCommands(t *testing.T) {
	servers, i := embedded(t, 3)
	got := i.run(t, "acquire", "it's", "--ttl", "30s", "--owner", "deployer", "--fence")
	require.Zero(t, got.status, got.err)
	match := regexp.MustCompile(`^REDLOCK_KEY='it'\\''s'\nREDLOCK_TOKEN='(deployer/[\w-]{22})'\nREDLOCK_FENCE='\d{16}'\nREDLOCK_UNTIL='20\S+Z'\n$`).FindStringSubmatch(got.out)
	require.NotNil(t, match, got.out)
	token := match[1]
	require.Equal(t, 3, holders("it's", servers), "it is left to its ttl")
	assert.Zero(t, i.run(t, "acquire", "free", "--ttl", "30s", "--wait", "forever").status)

	assert.Equal(t, cli.ExitHeld, i.run(t, "acquire", "it's", "--ttl", "30s").status)
	got = i.run(t, "renew", "it's", "--token", token, "--ttl", "5m", "--json")
	require.Zero(t, got.status, got.err)
	var g struct {
		Token string
		Until time.Time
	}
	require.NoError(t, json.Unmarshal([]byte(got.out), &g))
	assert.Equal(t, token, g.Token)
	for _, s := range servers {
		s.CheckGet(t, "it's", token)
	}
	assert.Greater(t, time.Until(g.Until), 4*time.Minute)
	require.Zero(t, i.run(t, "renew", "it's", "--token", token, "--ttl", "30s").status)
	short := 0
	for _, s := range servers {
		if s.TTL("it's") <= 30*time.Second {
			short++
		}
	}
	assert.GreaterOrEqual(t, short, 2, "a shorter ttl counts too")
	assert.Equal(t, cli.ExitNo, i.run(t, "renew", "it's", "--token", "wrong", "--ttl", "5m").status)
	require.Zero(t, i.run(t, "release", "it's", "--token", token).status)
	unlocked(t, "it's", servers)
	assert.Equal(t, cli.ExitNo, i.run(t, "renew", "it's", "--token", token, "--ttl", "5m").status)
	assert.Equal(t, cli.ExitUsage, i.run(t, "renew", "it's", "--ttl", "5m").status)
}

func TestRenewAndReleaseTakeKeyAndTokenAsAFileOfVariablesKeepsThem(t *testing.T) {
	servers, i := embedded(t, 3)
	printed := regexp.MustCompile(`KEY=(.*)\n.*TOKEN=(.*)`).FindStringSubmatch(i.run(t, "acquire", "it's", "--ttl", "1m").out)
	require.NotNil(t, printed)
	require.Zero(t, i.run(t, "renew", printed[1], "--token", printed[2], "--ttl", "1m").status)
	require.Zero(t, i.run(t, "release", printed[1], "--token", printed[2]).status)
	unlocked(t, "it's", servers)
}

func TestALockWhoseTokenNobodyLearnsIsReleased(t *testing.T) {
	servers, i := embedded(t, 3)
	var err strings.Builder
	a := &cli.App{Out: fullDisk{}, Err: &err, Getenv: func(name string) string { return i.env[name] }}
	assert.Equal(t, cli.ExitInternal, execute(a, []string{"acquire", "job", "--ttl", "30s", "--config", os.DevNull}))
	assert.Equal(t, "redlock: no space left\n", err.String())
	unlocked(t, "job", servers)
}

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, errors.New("no space left") }

func TestStatusWithoutKeysListsTheLocksUnderThePrefix(t *testing.T) {
	servers, i := embedded(t, 3)
	for _, key := range []string{"a:1", "a:2", "b"} {
		require.Zero(t, i.run(t, "acquire", key, "--ttl", "30s", "--fence").status)
	}
	for _, s := range servers {
		require.NoError(t, s.Set("a:data", "no lock"))
		require.NoError(t, s.Set("a:", "named like the prefix"))
	}
	got := i.run(t, "status")
	require.Zero(t, got.status, got.err)
	for _, key := range []string{"a:1", "a:2", "b"} {
		assert.Regexp(t, `(?m)^`+key+` +yes`, got.out)
	}
	assert.NotContains(t, got.out, "data")
	assert.NotContains(t, got.out, "redlock-fence")
	got = i.run(t, "status", "--prefix", "a:")
	assert.Regexp(t, `(?m)^2 +yes`, got.out)
	assert.NotRegexp(t, `(?m)^b `, got.out)
	servers[0].Close()
	assert.Zero(t, i.run(t, "status").status, "a quorum tells")
	servers[1].Close()
	got = i.run(t, "status")
	assert.Equal(t, cli.ExitNoQuorum, got.status)
	assert.Regexp(t, `too few nodes listed their keys: 127\.0\.0\.1:\d+.* 127\.0\.0\.1:\d+: \S`, got.err)
}

func TestAKeyWithAValueThatIsNoLockIsNotCalledHeld(t *testing.T) {
	servers, i := embedded(t, 3)
	for _, s := range servers {
		s.HSet("cart", "apples", "2")
	}
	text := `"cart" cannot be locked: ` + servers[2].Addr() + " holds a hash, not a lock; " + mayBeData
	for _, args := range [][]string{
		{"acquire", "cart", "--ttl", "30s"}, {"run", "cart", "--", os.Args[0]}, {"run", "--exit-held", "0", "cart", "--", os.Args[0]},
	} {
		assert.Equal(t, outcome{cli.ExitUsage, "", "redlock: " + text}, i.run(t, args...))
	}
}

func TestListsOfNodesMayHaveEmptyElementsAndLineEnds(t *testing.T) {
	_, i := embedded(t, 3)
	list := i.env["REDLOCK_NODES"]
	for _, text := range []string{list + ",", "\n" + strings.ReplaceAll(list, ",", "\n") + "\r\n", strings.ReplaceAll(list, ",", " , ,")} {
		i.env["REDLOCK_NODES"] = text
		assert.Zero(t, i.run(t, "status", "job").status, "%q", text)
	}
	for text, number := range map[string]string{
		`"a:1,b:1"`: "1", "a:1,“b:1”": "2", "a:1;b:1": "1", "[a:1, b:1]": "1", "a:1,b:99999": "2", "a:1,b:x": "2", "a:1/first": "1",
		"a:1,passwd=xy": "2",
	} {
		i.env["REDLOCK_NODES"] = text
		got := i.run(t, "status", "job")
		assert.Equal(t, cli.ExitUsage, got.status)
		assert.Contains(t, got.err, "REDLOCK_NODES: number "+number+": not of the form host:port")
	}
}

func TestChecksCanLeaveCodesOut(t *testing.T) {
	_, i := embedded(t, 4)
	got := i.run(t, "check")
	require.Contains(t, got.out, "even-nodes")
	require.Contains(t, got.out, "no-run-id")
	got = i.run(t, "check", "--ignore", "even-nodes,no-run-id", "--ignore", "same-host")
	assert.NotContains(t, got.out, "even-nodes")
	assert.NotContains(t, got.out, "no-run-id")
	assert.NotContains(t, got.out, "same-host")
}

func TestRenewStoresTheKeyAgainOnANodeThatHasLostIt(t *testing.T) {
	servers, i := embedded(t, 3)
	got := i.run(t, "acquire", "deploy", "--ttl", "5m")
	require.Zero(t, got.status, got.err)
	token := regexp.MustCompile(`REDLOCK_TOKEN='(.*)'`).FindStringSubmatch(got.out)[1]
	servers[2].Del("deploy")
	require.Zero(t, i.run(t, "renew", "deploy", "--token", token, "--ttl", "5m").status)
	require.Equal(t, 3, holders("deploy", servers))
}

const mayBeData = `it may be data; keep locks apart from data with a prefix such as "lock:" (--prefix), on all clients at once` + "\n"
