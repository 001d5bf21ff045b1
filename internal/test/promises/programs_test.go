package promises

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/tempfile"
)

func TestReleasedFlagsAreAccepted(t *testing.T) {
	needsRelease(t)
	mentioned := regexp.MustCompile(`[ \[](--?[a-z][a-z-]*)`)
	unknown := regexp.MustCompile(`unknown (shorthand )?flag|not defined`)
	for _, line := range []string{
		"bench", "redlock run", "redlock acquire", "redlock renew", "redlock release", "redlock status", "redlock ttl", "redlock check",
	} {
		words := strings.Fields(line)
		try := func(v version, flag string) outcome { // a flag with a value takes the first -h
			return v.run(t, words[0], slices.Concat(words[1:], []string{flag, "-h", "-h"})...)
		}
		require.Regexp(t, unknown, try(current, "--no-such-flag").stderr, line)
		flags := mentioned.FindAllStringSubmatch(try(old, "-h").stdout, -1)
		require.NotEmpty(t, flags, line)
		for _, flag := range flags {
			if unknown.MatchString(try(current, flag[1]).stderr) { // the help also mentions flags of other commands
				assert.Regexp(t, unknown, try(old, flag[1]).stderr, "%s has lost %s", line, flag[1])
			}
		}
	}
}

// commandDirs have the source of the command.
const commandDirs = "cmd/redlock internal/config"

// This test reads the source, because many fields and metrics appear only after a fault.
func TestReleasedNamesRemain(t *testing.T) {
	needsRelease(t)
	const tags = `json:"[\w.-]+`
	for dir, pattern := range map[string]string{
		commandDirs:             tags + `|"REDLOCK_\w+"`,
		"check":                 tags,
		"bench/internal/result": tags,
		"contrib/redlockprom":   `"redlock_\w+"`,
		"contrib/redlockotel":   `"redlock\.[\w.]+"`,
	} {
		before, now := old.count(t, dir, pattern), current.count(t, dir, pattern)
		require.NotEmpty(t, before, dir)
		for name, times := range before {
			if !strings.HasPrefix(name, "json:") { // only fields have namesakes, in other objects
				times = 1
			}
			assert.GreaterOrEqual(t, now[name], times, "%s has lost %s", dir, name)
		}
	}
}

// count returns how often each match of pattern occurs in the code below dirs, tests excluded. The dirs are
// separated by spaces.
func (v version) count(t *testing.T, dirs, pattern string) map[string]int {
	found := map[string]int{}
	visit := func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return err
		}
		code, err := os.ReadFile(file)
		for _, name := range regexp.MustCompile(pattern).FindAllString(string(code), -1) {
			found[name]++
		}
		return err
	}
	for dir := range strings.FieldsSeq(dirs) {
		require.NoError(t, filepath.WalkDir(v.path("src/"+dir), visit))
	}
	return found
}

func TestScriptsSeeTheSameStatusesAndJSON(t *testing.T) {
	needsRelease(t)
	before, now := script(t, old), script(t, current)
	assert.Empty(t, slices.DeleteFunc(before, func(s string) bool { return slices.Contains(now, s) }), "no longer seen")
}

// script takes a lock through its life, and returns the exit statuses and JSON fields of all steps.
func script(t *testing.T, v version) (seen []string) {
	n := startNodes(t)
	config, step := n.config(t, "restart-guard: off"), 0
	redlock := func(line string) (document any) {
		words := strings.Fields(line)
		o := v.run(t, "redlock", slices.Insert(words, 1, "--config", config)...)
		step++
		name := fmt.Sprintf("step %d, %s: ", step, words[0])
		seen = append(seen, fmt.Sprint(name, "exit ", o.status))
		if slices.Contains(words, "--json") {
			require.NoError(t, json.Unmarshal([]byte(o.stdout), &document), "%s %s: %s", v, line, o.stderr)
			seen = append(seen, fields(name, document)...)
		}
		return document
	}
	redlock("run job --ttl 1h -- false")
	redlock("run --no-such-flag")
	redlock("status key --json")
	redlock("ttl key")
	token := redlock("acquire key --ttl 1h --fence --json").(map[string]any)["token"]
	redlock("status key --json")
	redlock("ttl key")
	redlock("acquire key --ttl 1h")
	redlock("run key --ttl 1h -- true")
	redlock(fmt.Sprint("renew key --ttl 1h --json --token ", token))
	redlock(fmt.Sprint("release key --token ", token))
	redlock(fmt.Sprint("renew key --ttl 1h --token ", token))
	redlock("run nightly --ttl 1h --min-hold 1h -- true")
	redlock("run nightly --ttl 1h --min-hold 1h -- true")
	redlock("status nightly --json")
	redlock("ttl nightly")
	redlock("release nightly --force --yes")
	token = redlock("acquire catalog --ttl 1h --shared --json").(map[string]any)["token"]
	redlock("status catalog --json")
	redlock("ttl catalog")
	redlock("run catalog --ttl 1h --shared -- true")
	redlock("run catalog --ttl 1h -- true")
	redlock(fmt.Sprint("renew catalog --ttl 1h --json --token ", token))
	redlock(fmt.Sprint("release catalog --token ", token))
	return seen
}

// fields returns the path and type of every value in a JSON document.
func fields(path string, value any) []string {
	all := []string{fmt.Sprintf("%s %T", path, value)}
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			all = append(all, fields(path+"."+name, member)...)
		}
	case []any:
		for _, element := range value {
			all = append(all, fields(path+"[]", element)...)
		}
	}
	return all
}

func TestOldConfigLeadsToTheSameLock(t *testing.T) {
	needsRelease(t)
	n := startNodes(t)
	var others []string // without a value, which is enough to have an unknown setting refused
	for declared := range old.count(t, commandDirs, `"[\w-]+": &s\.`) {
		if setting := strings.Split(declared, `"`)[1] + ":"; !strings.Contains(settings, setting) {
			others = append(others, setting)
		}
	}
	require.NotEmpty(t, others)
	config := n.config(t, others...)
	_, token := n.peer(t, old, polling).do("try", "app:key")
	for _, v := range []version{old, current} {
		require.Contains(t, v.output(t, "redlock", "status", "key", "--json", "--config", config), token)
	}
}

func TestOldBenchDocumentsAreRead(t *testing.T) {
	needsRelease(t)
	o := old.run(t, "bench", "-nodes", strings.Join(startNodes(t).urls, ","), "-c", "1", "-d", "1s", "-json")
	require.NotEmpty(t, o.stdout, o.stderr) // a run that got no lock fails, but still prints its document
	document := tempfile.With(t, o.stdout)
	require.Contains(t, current.output(t, "bench", "compare", document, document), "p50")
}

const settings = "nodes: [%s]\nprefix: 'app:'\nnode-timeout: 30s\nmax-ttl: 1h\n"

func (n nodes) config(t *testing.T, more ...string) string {
	return tempfile.With(t, fmt.Sprintf(settings, strings.Join(n.urls, ", "))+strings.Join(more, "\n"))
}
