package main

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/assert"

	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

// skip runs a scheduled job that must be refused, and returns what redlock says.
func (i invocation) skip(t *testing.T, flagsAndKeys string) string {
	t.Helper()
	args := strings.Fields("run --exit-held 0 --node-timeout 4s " + flagsAndKeys)
	got := i.run(t, append(args, "--", os.Args[0], "-no-such-flag")...)
	assert.Zero(t, got.status, got.err)
	return got.err
}

func TestSkipIsSilentOnlyIfTheJobRunsOrHasRunElsewhere(t *testing.T) {
	const silent, unnamed = "", `acquire "db": the key is held`
	type stored map[string][3]string // by key and node
	all := func(value string) [3]string { return [3]string{value, value, value} }
	hold, second := wire.Released("web1:4711", token), wire.PermitName("db", 1)
	for name, test := range map[string]struct {
		args   string
		stored stored
		told   string
	}{
		"it runs":                 {"db", stored{"db": all(token)}, silent},
		"it has run":              {"--min-hold 5m db", stored{"db": all(hold)}, silent},
		"it is just ending":       {"db", stored{"db": {token, hold, otherToken}}, silent},
		"it runs with both keys":  {"db files", stored{"db": all(token), "files": all(hold)}, silent},
		"it has all permits":      {"--holders 2 db", stored{"db": all(token), second: all(otherToken)}, silent},
		"readers":                 {"--min-hold 5m db", stored{"db": all(wire.Readers)}, `"db" is held by readers`},
		"readers outlast a wait":  {"--wait 10ms db", stored{"db": all(wire.Readers)}, `"db" is held by readers`},
		"readers have a permit":   {"--holders 2 db", stored{"db": all(wire.Readers), second: all(token)}, "held by readers"},
		"a writer stops a reader": {"--shared db", stored{"db": all(token)}, `"db" is held by web1:4711`},
		"another library":         {"db", stored{"db": all("c2VjcmV0")}, "held by another program"},
		"no token has a majority": {"db", stored{"db": {token, otherToken, wire.Readers}}, unnamed},
		"a job with one key":      {"db files", stored{"files": all(token)}, `"files" is held by web1:4711`},
		"a job for each key":      {"db files", stored{"db": all(token), "files": all(otherToken)}, `"db" is held by web1:4711`},
	} {
		t.Run(name, func(t *testing.T) {
			servers, i := embedded(t, 3)
			for key, values := range test.stored {
				for node, value := range values {
					put(t, key, value, time.Hour, servers[node])
				}
			}
			said := i.skip(t, test.args)
			if test.told == silent {
				assert.Empty(t, said)
				return
			}
			assert.Regexp(t, `^redlock: the command was not run, and may not have run elsewhere: .*\n$`, said)
			assert.Contains(t, said, test.told)
			assert.NotContains(t, said, "--wait", "which would run the job on every machine")
		})
	}
}

func TestSkipIsToldIfTheKeyNeverExpires(t *testing.T) {
	servers, i := embedded(t, 1)
	put(t, "db", token, 0, servers...)
	assert.Contains(t, i.skip(t, "db"), "without an end")
}

func TestSkipIsToldIfTheNodesDoNotNameTheHolder(t *testing.T) {
	servers, i := embedded(t, 1)
	put(t, "db", token, time.Hour, servers...)
	failCommands(servers[0], func(args []string) bool { return slices.Contains(args, wire.ReadersName("db")) })
	assert.Contains(t, i.skip(t, "db"), "may not have run elsewhere")
}

func TestSkipWithoutAQuorumIsToldWhateverItsStatus(t *testing.T) {
	t.Parallel()
	i := invocation{env: map[string]string{"REDLOCK_NODES": "127.0.0.1:" + redistest.PortForTest(t)}}
	assert.Contains(t, i.skip(t, "--exit-no-quorum 0 db"), "no quorum")
}

// failCommands makes a node answer with an error if the arguments of a command match.
func failCommands(node *miniredis.Miniredis, match func(args []string) bool) {
	node.Server().SetPreHook(func(peer *server.Peer, _ string, args ...string) (answered bool) {
		if !match(args) {
			return false
		}
		peer.WriteError("NOPERM not for this user")
		return true
	})
}
