package wire

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// errorReplies says how each list of this package must treat an error, by the code with which it begins.
var errorReplies = map[string]struct {
	cause                          string
	passes, refusesWrites, isOfKey bool
}{
	"BUSY":        {cause: "other", passes: true},
	"CLUSTERDOWN": {cause: "other", passes: true},
	"CROSSSLOT":   {cause: "other", isOfKey: true},
	"DENIED":      {cause: "auth"},
	"FENCEFULL":   {cause: "other", isOfKey: true},
	"LOADING":     {cause: "loading", passes: true},
	"MASTERDOWN":  {cause: "replica", passes: true},
	"MISCONF":     {cause: "other", passes: true, refusesWrites: true},
	"NOAUTH":      {cause: "auth", passes: true},
	"NOPERM":      {cause: "permission"},
	"NOREPLICAS":  {cause: "other", refusesWrites: true},
	"NOTIME":      {cause: "other"},
	"OOM":         {cause: "full", passes: true, refusesWrites: true},
	"READONLY":    {cause: "replica"},
	"TRYAGAIN":    {cause: "other", passes: true, isOfKey: true},
	"WRONGPASS":   {cause: "auth", passes: true},
	"WRONGTYPE":   {cause: "other", isOfKey: true},
}

func TestAllListsAgreeAboutEachErrorReply(t *testing.T) {
	for code, want := range errorReplies {
		reply := Value{Kind: Failure, Text: code + " and its reason"}
		err := reply.Err()
		assert.NotEqual(t, err, Explain(err), "%s in advice.go", code)
		assert.Equal(t, want.cause, Cause(Explain(err)), "%s in cause.go", code)
		assert.Equal(t, want.passes, IsPassing(err), "%s in refusal.go, passingCause", code)
		assert.Equal(t, want.isOfKey, IsAboutKey(err), "%s in refusal.go, keyCause", code)
		assert.Equal(t, want.refusesWrites, RefusesWrites(err), "%s in refusal.go, writeCause", code)
		assert.Equal(t, want.refusesWrites, strings.Contains(luaFile("refused"), "'"+code), "%s in lua/refused.lua", code)
		if want.passes || want.refusesWrites { // a greeting can meet these
			assert.ErrorContains(t, Redact(err), code, "%s in redact.go, knownWording", code)
		}
	}
}

func TestADeniedDatabaseGetsNoAdviceOnCommands(t *testing.T) {
	err := Explain(&Unreached{Redact(Error("NOPERM No permissions to access database"))})
	assert.ErrorContains(t, err, "db=")
	assert.NotContains(t, err.Error(), rights)
	assert.False(t, DeniesDatabase(Error("NOPERM No permissions to access the 'database' key")))
}

func TestEachCodeInAListHasARowAmongTheErrorReplies(t *testing.T) {
	lists := []string{passingCause.String(), writeCause.String(), keyCause.String(), expand(luaFile("refused"))}
	for _, a := range advice {
		lists = append(lists, strings.TrimPrefix(a.prefix, "ACL "))
	}
	for _, code := range regexp.MustCompile(`[A-Z]{3,}`).FindAllString(strings.Join(lists, " "), -1) {
		assert.Contains(t, errorReplies, code)
	}
}

func TestTheWriteProbePassesHoweverAServerWordsAnInvalidNumber(t *testing.T) {
	for _, text := range []string{"ERR value is not an integer or out of range", "ERR not started as an integer"} {
		assert.True(t, PassesWriteProbe(Value{Kind: Failure, Text: text}), text)
	}
}

func TestOnlyADeniedKeyIsMarkedAsOne(t *testing.T) {
	for text, isOfKey := range map[string]bool{
		"NOPERM this user has no permissions to access one of the keys used as arguments":     true,
		"NOPERM No permissions to access a key":                                               true,
		"NOPERM User app has no permissions to access the 'a' key":                            true,
		"ERR ACL failure in script: No permissions to access a key":                           true,
		"ERR The user executing the script can't access at least one of the keys mentioned":   true,
		"ERR The user executing the script can't run this command or subcommand":              false,
		"NOPERM this user has no permissions to run the 'set' command":                        false,
		"NOPERM this user has no permissions to access one of the channels used as arguments": false,
		"NOPERM No permissions to access a channel":                                           false,
		deniesDatabase: false,
	} {
		assert.Equal(t, isOfKey, errors.Is(Explain(Error(text)), ErrKeyDenied), text)
	}
}
