package config

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var faultyConfigs = map[string]string{
	"password: @hunter2":                  "line 1: password: YAML reads the start of the value as syntax",
	"tls: no\npassword: !hunter2":         "line 2: password: .* a tag",
	"password: ! hunter2":                 "line 1: password: .* a tag",
	"password: !!int hunter2":             "line 1: password: .* a tag",
	"password: #hunter2\ntls: no":         "line 1: password: .* a comment",
	"password: &hunter2":                  "line 1: password: .* an anchor",
	"tls: no\npassword: *hunter2\nsni: a": "line 2: password: .* an alias",
	"password: >hunter2":                  "line 1: password: .* a block",
	"password: [hunter2]":                 "line 1: password: .* brackets",
	"password: 'hunter2\ntls: no\nsni: a": "line 1: password: a closing quote",
	"password: 'hunter2's'":               "line 1: password: .*double any single quote",
	"password: “hunter2”":                 "line 1: password: typographic",
	"password: hunter2\xe4":               "line 1: password: .*UTF-8",
	"password:hunter2\ntls: no":           "line 1: password: .*space after the colon",
	"tls: no\npassword=hunter2\nsni: a":   "line 2: password: .*name: value",
	"```yaml\ntls: no\n```":               "line 1: remove the Markdown",
	"// a\ntls: no":                       "line 1: comments begin",
	"prefix: a\n  password:hunter2":       "line 1: prefix: the next line is indented",
	"hunter2":                             "line 1: write each setting",
	"{password: a,hunter}":                "line 1: unknown setting; the settings are cacert, ",
	"pasword: hunter2":                    "line 1: unknown setting pasword; did you mean password",
	"tls: no\nprefix: app1:\n":            "line 2: prefix: .*colon.*quotes",
	"prefix: app\u00a0":                   "line 1: prefix: .*no-break",
	"nodes:\n\t- a:1\n":                   "line 2: nodes: indent with spaces",
	"nodes:\n- a:1\n- b: 1":               "line 3: nodes: .*host:port",
	"nodes:\n- [::1]:1":                   "line 2: nodes: .*quotes",
	"nodes: [a:1\ntls: no\n":              "line 1: nodes: .*closing bracket",
	"tls: no\n  sni: a":                   "line 2: sni: .*indentation",
	"max-ttl: 1s\nMAX_TTL: 2s":            "line 2: max-ttl: already set on line 1",
	"node-timeout: 300":                   "line 1: node-timeout: .*needs a unit",
	"max-ttl: 1 5s":                       "line 1: max-ttl: takes a time",
	"tls: hunter2":                        "line 1: tls: takes true or false",
	"tls:\n  cert: a":                     "line 2: tls: takes a single value",
	`cert: "C:\Users\a.pem"`:              "line 1: cert: a backslash",
	`cert: "C:\temp\a.pem"`:               "line 1: cert: a backslash",
	"tls: no\ns\x00n\x00i\x00":            "line 2: .*mix of encodings",
	"tls: no\n---\nsni: a":                "line 3: .*more than one document",
}

func TestConfigErrorsNameLineSettingAndReasonButNoValue(t *testing.T) {
	for text, want := range faultyConfigs {
		if _, err := parseConfig([]byte(text), nil); assert.Error(t, err, text) {
			assert.Regexp(t, "^"+want, err.Error(), text)
			assert.NotContains(t, err.Error(), "hunter")
		}
	}
}

func TestOrdinaryConfigsAreRead(t *testing.T) {
	for text, want := range map[string]Settings{
		"": {},
		"password: # not yet\nprefix: null\nmax-ttl:":                                        {},
		"nodes: [a:1?gate=last,b:1]":                                                         {Nodes: []string{"a:1?gate=last", "b:1"}},
		"nodes: # all\n ['[::1]:1', # it's [near]\n b:1?gate=last]\nprefix: a [b?gate=last]": {Nodes: []string{"[::1]:1", "b:1?gate=last"}, Prefix: "a [b?gate=last]"},
		"nodes: a:1, b:1?gate=last":                                                          {Nodes: []string{"a:1, b:1?gate=last"}},
		"---\nnodes: [a:1, b:1]\n---\n":                                                      {Nodes: []string{"a:1", "b:1"}},
		"Node_Timeout: 1 s\r\nmaxTTL: 1m\r\n\x1a":                                            {NodeTimeout: time.Second, MaxTTL: time.Minute},
		"# f\xfcr alle\n\t\n\t# on\ntls: 'True'":                                             {TLS: TLS{On: true}},
		"password: 007\nprefix: a#b #c":                                                      {Password: "007", Prefix: "a#b"},
		"password: '!a'\nprefix: !!str 1.0":                                                  {Password: "!a", Prefix: "1.0"},
		"password: |\n  a\nrestart-guard: off":                                               {Password: "a", Guard: "off"},
		"username: &u a\nprefix: *u":                                                         {Username: "a", Prefix: "a"},
		"prefix: a\n<<: {prefix: b, username: c}":                                            {Prefix: "a", Username: "c"},
		"{\n\t\"prefix\": \"a\"\n}":                                                          {Prefix: "a"},
	} {
		got, err := parseConfig([]byte(text), nil)
		require.NoError(t, err, text)
		got.lines = nil
		assert.Equal(t, want, got, text)
	}
}

func FuzzConfigErrorsHaveALineAndNoValue(f *testing.F) {
	for text := range faultyConfigs {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, err := parseConfig(data, nil); err != nil {
			require.Regexp(t, `^line [1-9]\d*: `, err.Error())
			require.NotContains(t, err.Error(), "hunter2")
		}
	})
}
