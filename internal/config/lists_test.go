package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func loadList(t *testing.T, list string) (s Settings, warnings string) {
	t.Helper()
	s, err := Load(Sources{
		NodesFlag: "-nodes", Flags: Settings{Nodes: strings.Split(list, ",")},
		Getenv: func(string) string { return "" }, Warn: func(text string) { warnings += text },
	})
	require.NoError(t, err, list)
	return s, warnings
}

func TestOnlyADatabaseThatSeemsMeantForAllNodesIsWarnedOf(t *testing.T) {
	for list, warns := range map[string]bool{
		"redis://a,b,c/2": true, "a:1,b:1/2": true, "redis://:s3cret@a,b,c/2/": true, "redis://a/,b,c/2?gate=last": true,
		"redis://a,b,c?db=2": true, "redis://a,redis://b,redis://c/2?protocol=3": true, "unix:///a/1,unix:///b?db=2": true,

		"redis://a/2": false, "a,b,c/0": false, "a,b,c/": false, "a/0,b,c/2": false, "a/2,b/2,c/2": false,
		"redis://a?db=2,b,c/2": false, "redis://shared/2,a,b": false, "a,b,redis://shared/2": false,
		"rediss://:x@a,rediss://:y@b/2": false, "unix:///a/1,unix:///a/2": false, "a,b,c?gate=last": false,
		"unix:///a?db=0,unix:///b?db=2": false, "redis://a,redis://:x@b,redis://:x@c/2": false,
	} {
		_, warnings := loadList(t, list)
		assert.Equal(t, warns, warnings != "", "%s: %s", list, warnings)
		assert.NotContains(t, warnings, "s3cret")
	}
}

func TestANodeThatLacksTheSchemeOrLoginOfTheFirstGetsAHintWhenItFails(t *testing.T) {
	const noLogin, noTLS = "b: NOAUTH Authentication required", "b: EOF (if the node speaks TLS, use rediss://)"
	for list, hinted := range map[string]string{
		"rediss://a,b,c": noTLS, "redis://:s3cret@a,b,c": noLogin, ":s3cret@a,b": noLogin, "rediss://:s3cret@a,b": noLogin + noTLS,
		"redis://a,b,c": "", "rediss://a": "", "rediss://a,redis://b,c": "", "REDISS://a,b": noTLS, "redissvc:x@a,b": noLogin,
	} {
		s, warnings := loadList(t, list)
		assert.Empty(t, warnings, "the list may be right")
		for _, text := range []string{noLogin, noTLS, "held by b"} {
			assert.Equal(t, strings.Contains(hinted, text), strings.HasSuffix(s.ExplainText(text), firstURLHint), "%s: %s", list, text)
		}
	}
}
