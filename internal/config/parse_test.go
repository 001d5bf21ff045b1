package config

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var faultyConfigs = map[string]string{
	"password: @hunter2":                  "line 1: .*single quotes",
	"tls: no\npassword: !hunter2":         "line 2: password: .*single quotes",
	"password: ! hunter2":                 "line 1: password: .*single quotes",
	"password: !!int hunter2":             "line 1: password: .*single quotes",
	"password: #hunter2\ntls: no":         "line 1: password: .*single quotes",
	"password: &hunter2":                  "line 1: password: .*single quotes",
	"tls: no\npassword: *hunter2\nsni: a": "line 2: .*single quotes",
	"password: >hunter2":                  "line 1: .*single quotes",
	"password: [hunter2]":                 "line 1: password: .*single quotes",
	"password: 'hunter2\ntls: no\nsni: a": "line 1: .*single quotes",
	"password: 'hunter2's'":               "line 1: .*single quotes",
	"password: “hunter2”":                 "line 1: password: typographic",
	"password: hunter2\xe4":               "line 1: password: .*UTF-8",
	"password:hunter2\ntls: no":           "line 1: .*name: value",
	"tls: no\npassword=hunter2\nsni: a":   "line 2: .*name: value",
	"```yaml\ntls: no\n```":               "line 1: .*name: value",
	"// a\ntls: no":                       "line 1: .*name: value",
	"prefix: a\n  password:hunter2":       "line 1: prefix: the next line is indented",
	"hunter2":                             "line 1: .*name: value",
	"{password: a,hunter}":                "line 1: unknown setting; the settings are",
	"pasword: hunter2":                    "line 1: unknown setting pasword; .* password, ",
	"tls: no\ndb: 2":                      "line 2: unknown setting db; .*host:6379/2",
	"username: #hunter":                   "line 1: username: .*single quotes",
	"node_time-out_s: 1":                  "line 1: unknown setting node_time-out_s",
	"redis.db: 2":                         "line 1: unknown setting; .*host:6379/2",
	"prefix:\n  ? app":                    "line 2: prefix: .*one value",
	"prefix: a\n<<: {password: hunter2}":  "line 2: unknown setting",
	"tls: no\nprefix: app1:\n":            "line 2: .*single quotes",
	"prefix: app\u00a0":                   "line 1: prefix: .*no-break",
	"prefix: {{ hunter }}":                "line 1: prefix: .*or variables",
	"nodes: [${hunter}:1]":                "line 1: .*or variables",
	"nodes:\n\t- a:1\n":                   "line 2: .*without tabs",
	"nodes:\n- a:1\n- b: 1":               "line 3: nodes: .*one line",
	"nodes:\n- host: hunter\n  port: 1":   "line 2: nodes: .*one line",
	"nodes:\n- [::1]:1":                   "line 2: .*single quotes",
	"nodes: [a:1\ntls: no\n":              `line 1: .*'\]'`,
	"tls: no\n  sni: a":                   "line 2: .*name: value",
	"max-ttl: 1s\nMAX_TTL: 2s":            "line 2: max-ttl: already set on line 1",
	"node-timeout: 300":                   "line 1: node-timeout: .*with a unit",
	"max-ttl: 1 5s":                       "line 1: max-ttl: takes a time",
	"tls: hunter2":                        "line 1: tls: takes true or false",
	"tls:\n  cert: a":                     "line 2: tls: .*one value",
	`cert: "C:\Users\a.pem"`:              "line 1: .*single quotes",
	`cert: "C:\temp\a.pem"`:               "line 1: cert: a backslash",
	"tls: no\ns\x00n\x00i\x00":            "line 2: .*UTF-8",
	"tls: no\n---\nsni: a":                "line 3: .*more than one document",
}

func TestConfigErrorsNameTheLineAndTheCureButNoValue(t *testing.T) {
	for text, want := range faultyConfigs {
		if _, err := parseConfig([]byte(text)); assert.Error(t, err, text) {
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
		"nodes: [redis://a?db=2]\npassword: ?b? c":                                           {Nodes: []string{"redis://a?db=2"}, Password: "?b? c"},
		"prefix: |\n  a\npassword: \"b\\n\"":                                                 {Prefix: "a\n", Password: "b\n"},
		"prefix: '“a”'\npassword: 'b\u00a0'\nusername: \uFFFD":                               {Prefix: "“a”", Password: "b\u00a0", Username: "\uFFFD"},
		"sni: #none\ncert: \"C:/a.pem\"\nkey: |\n  b.pem\n":                                  {TLS: TLS{Cert: "C:/a.pem", Key: "b.pem"}},
		"nodes: \"a:1\\nb:1\"\nmax-ttl: 1s\u00a0":                                            {Nodes: []string{"a:1\nb:1"}, MaxTTL: time.Second},
		"nodes:\n  a:1\n  b:1":                                                               {Nodes: []string{"a:1 b:1"}},
		"{\n\t\"prefix\": \"a\"\n}":                                                          {Prefix: "a"},
	} {
		got, err := parseConfig([]byte(text))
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
		if _, err := parseConfig(data); err != nil {
			require.Regexp(t, `^line [1-9]\d*: `, err.Error())
			require.NotContains(t, err.Error(), "hunter2")
		}
	})
}
