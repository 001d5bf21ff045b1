package main

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
)

// refusal returns what redlock says about a run that does not get its lock.
func (i invocation) refusal(t *testing.T, flagsAndKeys ...string) string {
	t.Helper()
	return i.run(t, append(append([]string{"run"}, flagsAndKeys...), "--", os.Args[0], "-no-such-flag")...).err
}

func TestAScheduledJobIsNeverToldToWait(t *testing.T) {
	for name, stored := range map[string][3]string{
		"it runs":             {token, token, token},
		"it has run":          {wire.Released("web1", token), wire.Released("web1", token), wire.Released("web1", token)},
		"the holder is vague": {token, otherToken, wire.Readers},
	} {
		servers, i := embedded(t, 3)
		for node, value := range stored {
			put(t, "db", value, time.Hour, servers[node])
		}
		for _, flags := range []string{"-E 0", "--min-hold 5m", "--min-hold 5m --wait 50ms", "-E 0 --wait 50ms"} {
			said := i.refusal(t, strings.Fields(flags+" -v db")...)
			assert.Contains(t, said, `"db"`, "%s, %s", name, flags)
			assert.NotContains(t, said, "--wait", "%s, %s", name, flags)
		}
	}
}

func TestWaitingIsAdvisedOnlyIfTheHolderIsLikelyToEnd(t *testing.T) {
	servers, i := embedded(t, 1)
	old := wire.NewDatedToken("web1", time.Now().Add(-90*time.Minute))
	put(t, "renewed", old, time.Hour, servers...)
	put(t, "long", old, 5*time.Hour, servers...)
	put(t, "young", wire.NewDatedToken("web1", time.Now().Add(-30*time.Second)), 20*time.Second, servers...)
	put(t, "done", wire.Released("web1", token), time.Hour, servers...)
	put(t, "endless", token, 0, servers...)
	put(t, "cached", "a record", time.Hour, servers...)
	for key, end := range map[string]string{
		"renewed": `; it was locked 1h\d\dm\w* ago \(if that job hangs, stop it, and limit its next runs with --max-hold\)`,
		"long":    `; it was locked 1h\d\dm\w* ago \(--wait forever waits until it is free\)`,
		"young":   `; it was locked \d+s ago \(--wait forever waits until it is free\)`,
		"done":    " after a run by web1",
		"endless": ", without an end",
		"cached":  `; that may also be data, such as a cached record \(--wait forever waits until it is free\)`,
	} {
		assert.Regexp(t, end+"\n$", i.refusal(t, key))
		assert.Regexp(t, end+"\n$", i.run(t, "acquire", "--ttl", "1m", key).err)
	}
}

func TestKeysAndOwnersAreShownAsTheyWereGiven(t *testing.T) {
	servers, i := embedded(t, 1)
	for _, key := range []string{
		"1h0m0s", "a 2m0s b", "MinHold", "WithTLS(x)", "IP SANs", "allow more with redlock.Wait",
		phrase.GivePassword.Error(), phrase.PauseEnds.Error(), phrase.AllowMore.Error(),
	} {
		put(t, key, wire.NewToken("MaxHold"), time.Hour, servers...)
		said := i.refusal(t, key)
		assert.Contains(t, said, strconv.Quote(key)+" is held by MaxHold for")
		assert.True(t, strings.HasSuffix(said, " (--wait forever waits until it is free)\n"), said)
		assert.Contains(t, i.refusal(t, "-v", "--wait", "1ms", "-E", "0", "--shared", key), strconv.Quote(key))
		assert.Contains(t, i.run(t, "release", key, "--token", token).err, strconv.Quote(key))
	}
	assert.Contains(t, i.refusal(t, "-v", "a 1m0s MinHold"), "redlock: a 1m0s MinHold: locked\n")
}

func TestPathsAreShownAsTheyWereGiven(t *testing.T) {
	_, i := embedded(t, 1)
	path := filepath.Join(t.TempDir(), "a MinHold 1h0m0s b")
	assert.Contains(t, i.run(t, "status", "--config", path).err, path)
	assert.Contains(t, i.run(t, "status", "--cacert", path).err, path)
}

func TestAWarningShowsAPathAsItWasGivenExceptForControlCharacters(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has neither file modes nor control characters in names")
	}
	_, i := embedded(t, 1)
	path := filepath.Join(t.TempDir(), "a MinHold 1h0m0s \x1b[2J")
	require.NoError(t, os.WriteFile(path, []byte("password: secret"), 0o600))
	require.NoError(t, os.Chmod(path, 0o644))
	said := i.run(t, "status", "--restart-guard=none", "--config", path).err // the unknown mode ends it before it connects
	assert.Contains(t, said, "warning: every user of this machine can read the password in "+strings.ReplaceAll(path, "\x1b", "\uFFFD"))
}

func TestVeryManyKeysAreRefusedByTheirNumber(t *testing.T) {
	_, i := embedded(t, 1)
	args := []string{"acquire", "--ttl", "1m"}
	for key := range 500_000 { // comparing each pair would take minutes
		args = append(args, strconv.Itoa(key))
	}
	begun := time.Now()
	got := i.run(t, args...)
	require.Equal(t, outcome{cli.ExitUsage, "", "redlock: keys: 500,000 given; a lock has at most 1,000\n"}, got)
	assert.Less(t, time.Since(begun), time.Minute)
}
