package main

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/seam"
	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/wire"
)

const otherToken = "web2:4712/BBBBBBBBBBBBBBBBBBBBBB"

func init() {
	roletest.Roles["permit"] = func([]string) { fmt.Print(os.Getenv("REDLOCK_PERMIT")) }
}

// patiently runs a command line with a long node timeout.
func (i invocation) patiently(t *testing.T, line string) outcome {
	t.Helper()
	return i.run(t, append(strings.Fields(line), "--node-timeout", "5s")...)
}

func TestRunGivesTheCommandAFreePermit(t *testing.T) {
	t.Setenv("REDLOCK_PERMIT", "of an outer lock")
	servers, i := embedded(t, 1)
	run := func(role, line string) outcome {
		return runRedlock(t, i.env["REDLOCK_NODES"], role, append(strings.Fields(line), "--", roletest.Program(), "7")...)
	}
	put(t, "job", token, time.Minute, servers...)
	put(t, wire.PermitName("job", 1), otherToken, time.Minute, servers...)
	assert.Equal(t, outcome{out: "2"}, run("permit", "run --holders 3 job"))
	assert.Equal(t, outcome{out: "0"}, run("permit", "run --holders 1 free"))
	assert.Equal(t, outcome{}, run("permit", "run free"))

	got := run("permit", "run --holders 2 job")
	assert.Equal(t, cli.ExitHeld, got.status)
	assert.Contains(t, got.err, `"job" is held by web1:4711, web2:4712 (`)

	assert.Equal(t, 7, run("exit", "run --holders 3 --exit-held 0 job").status)
	assert.Zero(t, holders(wire.PermitName("job", 2), servers), "a scheduled job that fails frees its permit")
}

func TestWrongHoldersAreRefused(t *testing.T) {
	for line, text := range map[string]string{
		"run --holders 0 a -- true":         "--holders 0 is outside 1 … 1024",
		"acquire --ttl 5s --holders 1025 a": "--holders 1025 is outside 1 … 1024",
		"run --holders 513 a b -- true":     "--holders 513 times 2 keys is above 1024",
	} {
		got := invocation{}.run(t, strings.Fields(line)...)
		assert.Equal(t, cli.ExitUsage, got.status, line)
		assert.Contains(t, got.err, text)
	}
}

func TestTheLastOfTheMostHoldersIsFound(t *testing.T) {
	longtests.Test(t)
	servers, i := embedded(t, 1)
	run := func(line string) outcome { // a thousand scripts take a node in memory seconds under the race detector
		return i.run(t, append(strings.Fields(line), "--node-timeout", "1m")...)
	}
	got := run("acquire --ttl 1h --holders 1024 other")
	require.Zero(t, got.status, got.err)

	put(t, wire.PermitName("job", 1023), token, time.Hour, servers...)
	for _, line := range []string{"status", "status job", "release job --token " + token} {
		got := run(line)
		require.Zero(t, got.status, got.err)
		if strings.HasPrefix(line, "status") {
			assert.Contains(t, got.out, "1023", line)
		}
	}
	assert.Zero(t, holders(wire.PermitName("job", 1023), servers))
}

func TestStatusAndTTLFindAllHolders(t *testing.T) {
	for _, test := range []struct{ prefix, key string }{{"", "job"}, {"app:", "job"}, {"app:", "{job}"}, {"{app}:", "job"}} {
		servers, i := embedded(t, 3)
		put(t, wire.PermitName(test.prefix+test.key, 1), token, time.Minute, servers...)
		put(t, wire.PermitName(test.prefix+test.key, 4), otherToken, time.Hour, servers...)
		servers[0].Close()
		run := func(line string) string {
			got := i.patiently(t, line+" --prefix="+test.prefix)
			require.Zero(t, got.status, got.err)
			return got.out
		}
		for _, status := range []string{"status", "status " + test.key} {
			assert.Regexp(t, fmt.Sprintf(`^KEY +PERMIT +HELD .*\n%[1]s +1 +yes .*%s\n  .*\n%[1]s +4 +yes .*%[3]s\n  .*\n$`,
				test.key, token, otherToken), run(status))
		}
		type holder struct {
			Permit int
			Token  string
		}
		type key struct {
			Key, Token string
			Held       bool
			Holders    []holder
		}
		var keys []key
		require.NoError(t, json.Unmarshal([]byte(run("status --json free "+test.key)), &keys))
		assert.Equal(t, []key{{"free", "", false, []holder{}}, {test.key, otherToken, true, []holder{{1, token}, {4, otherToken}}}}, keys)
		assert.Regexp(t, `^3\d{3}\n$`, run("ttl "+test.key))
	}
}

func TestAPermitIsRenewedAndReleasedByItsToken(t *testing.T) {
	servers, i := embedded(t, 1)
	put(t, "job", token, time.Minute, servers...)
	got := i.patiently(t, "acquire job --holders 2 --ttl 1m")
	require.Contains(t, got.out, "REDLOCK_PERMIT='1'\n", got.err)
	name := wire.PermitName("job", 1)
	mine, err := servers[0].Get(name)
	require.NoError(t, err)
	assert.Contains(t, i.patiently(t, "acquire free --holders 1 --ttl 1m --json").out, `"permit": 0`)

	assert.Equal(t, cli.ExitNo, i.patiently(t, "renew job --ttl 1h --token wrong").status)
	assert.Zero(t, i.patiently(t, "renew job --ttl 1h --token "+mine).status)
	assert.Greater(t, servers[0].TTL(name), time.Minute)
	assert.Zero(t, i.patiently(t, "release job --token "+mine).status)
	unlocked(t, name, servers)
	servers[0].CheckGet(t, "job", token)
}

func TestForceReleasesAllPermits(t *testing.T) {
	servers, i := embedded(t, 3)
	put(t, wire.PermitName("job", 1), token, time.Hour, servers...)
	put(t, wire.PermitName("job", 3), otherToken, time.Hour, servers[2])
	i.asks, i.input = true, "y\n"
	got := i.patiently(t, "release job --force")
	assert.Zero(t, got.status, got.err)
	assert.Contains(t, got.err, "Release all permits of job?")
	assert.LessOrEqual(t, holders(wire.PermitName("job", 1), servers), 1)
	assert.Zero(t, holders(wire.PermitName("job", 3), servers))
}

func TestTheSearchForHoldersCopesWithRefusals(t *testing.T) {
	for refusal, status := range map[string]int{
		"NOPERM this user has no permissions to run the 'mget' command": 0,
		"NOPERM No permissions to access a key":                         cli.ExitNo,
		"ERR script tried accessing undeclared key":                     0,
		"BUSY Redis is busy running a script":                           cli.ExitNoQuorum,
	} {
		servers, i := embedded(t, 1)
		put(t, wire.PermitName("job", 2), token, time.Hour, servers...)
		servers[0].Server().SetPreHook(func(peer *server.Peer, command string, args ...string) bool {
			refuses := slices.Contains(args, wire.PermitName("job", 1023))
			if strings.Contains(refusal, "mget") {
				refuses = command == "MGET"
			}
			if strings.Contains(refusal, "undeclared") {
				refuses = slices.Contains(args, seam.Scripts.Permits.SHA)
			}
			if refuses {
				peer.WriteError(refusal)
			}
			return refuses
		})
		assert.Equal(t, status, i.patiently(t, "ttl job").status, refusal)
	}
}

// Sixteen counts at a time would take this server longer than the node timeout.
func TestStatusOfManyKeysWorksOnASlowServer(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	servers, i := embedded(t, 1)
	servers[0].Server().SetPreHook(func(_ *server.Peer, _ string, args ...string) bool {
		if slices.Contains(args, seam.Scripts.Permits.SHA) {
			time.Sleep(200 * time.Millisecond)
		}
		return false
	})
	args := []string{"status", "--node-timeout", "2500ms"}
	for n := range 20 {
		args = append(args, fmt.Sprint("job", n))
	}
	got := i.run(t, args...)
	assert.Zero(t, got.status, got.err)
}
