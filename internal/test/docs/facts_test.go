package docs

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The tests in this file keep a rewrite of the manual from changing its facts. They leave the wording free.

const twoHolders = "*Two holders:*"

// hazards has a row for each known way to a second holder that depends on a product, a setting or a call. A row lists
// the names under which a user would look for it. Remove a row only when the library has closed that way.
var hazards = [][]string{
	{"Envoy", "run_id"}, {"HAProxy"}, {"Garnet"}, {"Dragonfly"}, {"Azure Cache for Redis"}, {"gVisor"},
	{"KeepToken"}, {"Resume", "Detach"}, {"WithGenValueFunc"}, {"Permits"}, {"Ring", "MultiDBClient"},
	{"hypervisor"}, {"snapshot"}, {"reboot", "node timeout"}, {"15.6 ms"}, {"UtilizeSslTimeData"}, {"WMI"},
	{"setsid"}, {"sudo"}, {"psql"}, {"lock-keeper"},
	{"master_replid2"}, {"repl-backlog-ttl"}, {"redis-cli --rdb"}, {"min-replicas-to-write"},
	{"failover", "redlock acquire"}, {"sentinel|sentinels"}, {"CLUSTER RESET"}, {"CONFIG RESETSTAT"},
}

var (
	limitEntry = regexp.MustCompile(`(?m)^- .*(\n  .*)*`)
	reassuring = regexp.MustCompile(`\b(no vote|harmless|is safe|no second holder)\b`)
)

func TestEachKnownWayToASecondHolderHasALabelledLimit(t *testing.T) {
	var labelled []string
	for _, entry := range limitEntry.FindAllString(readFiles(t, `^docs/limits\.md$`)["docs/limits.md"], -1) {
		if strings.Contains(entry, twoHolders) {
			labelled = append(labelled, strings.Join(strings.Fields(entry), " "))
		}
	}
	for _, names := range hazards {
		hasAll := func(entry string) bool {
			return !slices.ContainsFunc(names, func(name string) bool { return !strings.Contains(entry, name) })
		}
		assert.True(t, slices.ContainsFunc(labelled, hasAll), "no limit with the label %s names %q", twoHolders, names)
		// An entry can also name a product as the exception to its warning.
		for sentence := range strings.SplitSeq(strings.Join(labelled, " "), ". ") {
			if strings.Contains(sentence, names[0]) {
				assert.NotRegexp(t, reassuring, sentence, "%s allows two holders", names[0])
			}
		}
	}
}

// categories has the ACL category that admits each command on every supported server. A command without one must be
// granted by name, because it is dangerous, or because Redis 6.2 files it elsewhere than later versions do.
var categories = map[string]string{
	"get": "read", "mget": "read", "exists": "read", "pttl": "read", "type": "read", "zrange": "read", "zscore": "read",
	"set": "write", "del": "write", "pexpire": "write", "zadd": "write", "zrem": "write", "zremrangebyscore": "write",
	"eval": "scripting", "evalsha": "scripting", "script": "scripting",
	"auth": "connection", "hello": "connection", "ping": "connection",
}

var (
	commandInGo  = regexp.MustCompile(`\[\]any\{"((?:client|cluster|config)", "\w+|\w+)"`)
	commandInLua = regexp.MustCompile(`redis\.p?call\('(\w+)'`)
	serverUser   = regexp.MustCompile(`(?m)^(?:ACL SETUSER|user) (?:locks|app) on .*`)
)

func TestTheUsersOfTheManualMayCallEachCommandInTheLibrarysSource(t *testing.T) {
	commands := make(map[string]string) // to a file that sends it
	for file, source := range readFiles(t, `^(scripts\.lua|internal/(lock|transport|wire)/.*\.(go|lua))$`) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, found := range slices.Concat(commandInGo.FindAllStringSubmatch(source, -1), commandInLua.FindAllStringSubmatch(source, -1)) {
			commands[strings.ToLower(strings.ReplaceAll(found[1], `", "`, "|"))] = file
		}
	}
	require.Subset(t, commands, []string{"set", "zadd", "cluster|slots"})

	users := 0
	for page, text := range readFiles(t, `^docs/.*\.md$`) {
		for _, user := range serverUser.FindAllString(text, -1) {
			users++
			rights := strings.Fields(user)
			for command, file := range commands {
				category, hasCategory := categories[command]
				isInCategory := hasCategory && slices.Contains(rights, "+@"+category)
				isInAll := slices.Contains(rights, "+@all") && (hasCategory || command == "time") // the rest may be dangerous
				assert.True(t, isInCategory || isInAll || slices.Contains(rights, "+"+command),
					"the user in %s needs +%s, which %s sends", page, command, file)
			}
		}
	}
	require.GreaterOrEqual(t, users, 3)
}
