package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func loadList(list string, secure bool, env map[string]string) (Settings, error) {
	return Load(Sources{
		NodesFlag: "-nodes", Flags: Settings{Nodes: strings.Split(list, ","), TLS: TLS{On: secure}},
		Getenv: func(name string) string { return env[name] },
	})
}

func TestOnlyADatabaseThatSeemsMeantForAllNodesIsRefused(t *testing.T) {
	for list, refused := range map[string]bool{
		"redis://a,b,c/2": true, "a:1,b:1/2": true, "redis://:s3cret@a,b,c/2/": true, "redis://a/,b,c/2?gate=last": true,
		"redis://a,b,c?db=2": true, "redis://a,redis://b,redis://c/2?protocol=3": true, "unix:///a/1,unix:///b?db=2": true,

		"redis://a/2": false, "a,b,c/0": false, "a,b,c/": false, "a/0,b,c/2": false, "a/2,b/2,c/2": false,
		"redis://a?db=2,b,c/2": false, "redis://shared/2,a,b": false, "a,b,redis://shared/2": false,
		"rediss://:x@a,rediss://:y@b/2": false, "unix:///a/1,unix:///a/2": false, "a,b,c?gate=last": false,
		"unix:///a?db=0,unix:///b?db=2": false, "redis://a,redis://:x@b,redis://:x@c/2": false,
	} {
		_, err := loadList(list, false, nil)
		if assert.Equal(t, refused, err != nil, "%s: %v", list, err) && refused {
			assert.ErrorContains(t, err, lastDatabaseRefusal)
			assert.NotContains(t, err.Error(), "s3cret")
		}
	}
}

func TestTheToolsRefuseOver99NodesBeforeTheyConnect(t *testing.T) {
	_, err := loadList(strings.Repeat("a:1,", 99)+"a:1", false, nil)
	require.ErrorContains(t, err, "limit is 99")
}

func TestAnotherProgramsSettingForTheDatabaseOrTLSGetsTheFormThatKeepsIt(t *testing.T) {
	for text, want := range map[string]string{"db: 2": "host:6379/2", "defaultDatabase: 2": "host:6379/2", "ssl: true": "tls: true"} {
		_, err := parseConfig([]byte(text))
		assert.ErrorContains(t, err, want)
	}
}

func TestABareAddressBesideTLSIsRefusedUnlessTLSIsOnForAll(t *testing.T) {
	for _, list := range []string{
		"rediss://a,b,c", "a,b,rediss://c", "REDISS://a,b", "valkeys://a,b", "rediss://a,redis://b,c", "rediss://a,:s3cret@b",
		"rediss+cluster://a:7000,b:7000", "b,rediss+sentinel://a:26379?master_name=m",
	} {
		_, err := loadList(list, false, nil)
		require.ErrorContains(t, err, "write rediss:// before each node, or redis://", list)
		assert.NotContains(t, err.Error(), "s3cret")
		_, err = loadList(list, true, nil)
		assert.NoError(t, err, list)
	}
	_, err := loadList("rediss://a,redis://b,unix:///c", false, nil)
	assert.NoError(t, err)
}

func TestInsideARunWithTLSNoPasswordGoesToABareAddressUnencrypted(t *testing.T) {
	for _, c := range []struct {
		list, password  string
		secure, refused bool
	}{
		{"a,b", "pw", false, true}, {":pw@a", "", false, true},
		{"a,b", "pw", true, false}, {"a,b", "", false, false}, {"redis://a", "pw", false, false}, {"rediss://a", "pw", false, false},
	} {
		_, err := loadList(c.list, c.secure, map[string]string{outerTLSVariable: "1", "REDLOCK_PASSWORD": c.password})
		assert.Equal(t, c.refused, err != nil, "%+v: %v", c, err)
	}
}

func TestAnElementThatTheLibraryWouldTakeForAnotherHostIsRefused(t *testing.T) {
	for _, node := range []string{
		"6379", ":6379", "u@", "/2", "-b:1", `"b:1"`, `"redis://b"`, "redis://b”", "password=hunter@hunter", "u;hunter@b", "b?db=2", "[b:1",
	} {
		_, err := Split("a:1," + node)
		require.ErrorContains(t, err, "number 2", node)
		assert.NotContains(t, err.Error(), "hunter")
	}
}

func TestRefusalOfANodeSaysThatItIsOneLineWithoutVariables(t *testing.T) {
	for _, node := range []string{"${HOST}:6379", "a:$PORT", "redis://${HOST}:6379", "host: a\n  port: 6379"} {
		file := filepath.Join(t.TempDir(), "redlock.yaml")
		require.NoError(t, os.WriteFile(file, []byte("nodes:\n- "+node), 0o600))
		s, err := Load(Sources{Places: []string{file}, Getenv: func(string) string { return "" }, Warn: func(string) {}})
		if err == nil {
			_, err = ClientOptions(s)
		}
		if assert.Error(t, err, node) {
			assert.Regexp(t, "one line.*variables", err.Error(), node)
			assert.NotContains(t, err.Error(), "name: value", node)
		}
	}
}
