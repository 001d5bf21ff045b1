package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/test/tempfile"
)

var fileWith = tempfile.With

func TestVersionCommandMatchesTheFlag(t *testing.T) {
	assert.Equal(t, invocation{}.run(t, "--version"), invocation{}.run(t, "version"))
}

func TestPasswordFilesAreReadOrExplained(t *testing.T) {
	servers, i := embedded(t, 1)
	servers[0].RequireAuth("pw")
	put(t, "job", "me", time.Hour, servers...)
	for content, want := range map[string]string{
		"\uFEFFpw\r\n": "^$", "\xff\xfep\x00w\x00\r\x00\n\x00": "^$", "\npw\n  \n": "^$",
		"pw \r\n": "literally", `"pw"`: "literally", "# a\npw": "literally", "p\xe4": "literally", "${PW}": "literally",
		"wrong": `or the URLs\) \(redlock check`,
	} {
		i.env["REDLOCK_PASSWORD_FILE"] = fileWith(t, content)
		assert.Regexp(t, want, i.run(t, "ttl", "job").err, "%q", content)
	}
}

func TestUsernameOfTheEnvironmentGoesWithPasswordOfTheFile(t *testing.T) {
	servers, i := embedded(t, 1)
	servers[0].RequireUserAuth("locks", "pw")
	i.env["REDLOCK_USERNAME"] = "locks"
	got := i.run(t, "status", "job", "--config", fileWith(t, "password: pw\nnode-timeout: 3s"))
	assert.Zero(t, got.status, got.err)
}

func TestUnusableSettingsAreTracedToTheirLine(t *testing.T) {
	for content, want := range map[string]string{
		"nodes: [127.0.0.1:1, 6379]":             "line 1: nodes: number 2: not of the form host:port",
		"nodes: 127.0.0.1:1\nnode-timeout: 1us":  "line 2: node-timeout: 1µs is outside",
		"nodes: 127.0.0.1:1\nrestart-guard: on":  "line 2: restart-guard: takes auto",
		"nodes: 127.0.0.1:1\ncacert: -----BEGIN": "line 2: cacert: takes the name of a file",
		"nodes: 127.0.0.1:1\nprefix: |\n  a\n":   `line 2: prefix: the key "a\njob" has a control`,
	} {
		got := invocation{}.run(t, "acquire", "job", "--ttl", "1m", "--config", fileWith(t, content))
		assert.Equal(t, cli.ExitUsage, got.status)
		assert.Contains(t, got.err, want)
	}
}

func TestErrorsShowTheFullKeyAndItsOrigin(t *testing.T) {
	servers, i := embedded(t, 2)
	put(t, "a:job", "other", time.Hour, servers...)
	file := fileWith(t, "prefix: 'a:'\nnode-timeout: 3s\nnodes: "+i.env["REDLOCK_NODES"])
	args := []string{"release", "job", "--token", "me", "--config", file}
	assert.Contains(t, invocation{}.run(t, args...).err, `; full key "a:job", prefix and nodes from `+file)
	assert.Contains(t, i.run(t, append(args, "--prefix=a:")...).err, "prefix from --prefix, nodes from REDLOCK_NODES")
}

func TestKeysWithInvisiblePartsCanBeReleasedButNotLocked(t *testing.T) {
	servers, i := embedded(t, 1)
	for key, want := range map[string]string{"a\r": `"a\r" has`, "a ": `"a " has`, "a\tb": `"a\tb" has`} {
		assert.Contains(t, i.run(t, "acquire", key, "--ttl", "1m").err, want)
		assert.Contains(t, i.run(t, "run", key, "--", "true").err, want)
		put(t, key, "me", time.Hour, servers...)
		assert.Zero(t, i.run(t, "release", key, "--token", "me").status)
		assert.False(t, servers[0].Exists(key))
	}
}

func TestAKeyThatBeginsWithATypographicDashCanBeReleasedButNotLocked(t *testing.T) {
	servers, i := embedded(t, 1)
	for _, key := range []string{"\u2013min-hold", "\u2014max\u2011hold", "\u2212n"} {
		for _, got := range []outcome{i.run(t, "acquire", key, "--ttl", "1m"), i.run(t, "run", key, "5m", "job", "--", "true")} {
			assert.Equal(t, cli.ExitUsage, got.status)
			assert.Contains(t, got.err, "plain hyphens")
		}
		put(t, key, "me", time.Hour, servers...)
		assert.Zero(t, i.run(t, "status", key).status)
		assert.Zero(t, i.run(t, "release", key, "--token", "me").status)
		assert.False(t, servers[0].Exists(key))
	}
	assert.Zero(t, i.run(t, "acquire", "2025\u20132026", "--ttl", "1m").status)
}

func TestAVariableThatIsNamedLikeAFlagGetsAWarningUnlessItIsRead(t *testing.T) {
	_, i := embedded(t, 1)
	i.env["REDLOCK_KEY"], i.env["REDLOCK_FENCE"] = "outer", "7"
	assert.NotContains(t, i.run(t, "acquire", "a", "--ttl", "1m").err, "warning")
	i.env["REDLOCK_OWNER"], i.env["REDLOCK_TLS"] = "me", "false"
	got := i.run(t, "acquire", "b", "--ttl", "1m")
	assert.Zero(t, got.status, got.err)
	assert.Contains(t, got.err, "warning: REDLOCK_OWNER is set, but redlock does not read it; give --owner")
	assert.NotContains(t, i.run(t, "acquire", "c", "--ttl", "1m", "--owner", "me").err, "REDLOCK_OWNER")
}

func TestAnUnreadVariableIsRefusedIfItIsUnsafeToIgnore(t *testing.T) {
	for variable, value := range map[string]string{
		"REDLOCK_PREFIX": "app:", "REDLOCK_MAX_TTL": "1h", "REDLOCK_MIN_HOLD": "5m", "REDLOCK_TLS": "1", "REDLOCK_CACERT": "ca.pem",
	} {
		servers, i := embedded(t, 1)
		i.env[variable] = value
		got := i.run(t, "run", "job", "--", "true")
		assert.Equal(t, cli.ExitUsage, got.status, variable)
		assert.Contains(t, got.err, variable+" is set, but redlock does not read it; give --")
		assert.Zero(t, servers[0].CommandCount())
	}
}

func TestAnUnreadPrefixIsRefusedUnlessAFlagOrTheFileSettlesIt(t *testing.T) {
	_, i := embedded(t, 1)
	i.env["REDLOCK_PREFIX"] = "app:"
	assert.Equal(t, cli.ExitUsage, i.run(t, "acquire", "a", "--ttl", "1m").status)
	got := i.run(t, "check")
	assert.Contains(t, got.err, "REDLOCK_PREFIX is set")
	assert.Empty(t, got.out)
	assert.Zero(t, i.run(t, "acquire", "a", "--ttl", "1m", "--prefix=").status)
	assert.Zero(t, i.run(t, "acquire", "a", "--ttl", "1m", "--config", fileWith(t, "prefix: 'app:'")).status)
}

func TestAnUnreadGuardIsRefusedOnlyIfItIsStricterThanTheOneInUse(t *testing.T) {
	_, i := embedded(t, 1)
	for _, c := range []struct {
		variable, file string
		status         int
	}{
		{"strict", "", cli.ExitUsage},
		{"Strict", "auto", cli.ExitUsage},
		{"auto", "brief", cli.ExitUsage},
		{"strict", "strict", 0},
		{"auto", "", 0},
		{"off", "", 0},
	} {
		i.env["REDLOCK_RESTART_GUARD"] = c.variable
		line := []string{"run", "--config", fileWith(t, "node-timeout: 5s\nrestart-guard: "+c.file), "job"}
		got := i.run(t, append(line, idleJob()...)...)
		assert.Equal(t, c.status, got.status, "%v: %s", c, got.err)
		assert.Contains(t, got.err, "give --restart-guard")
	}
}

func TestTheURLOfAServiceWorksAsItIs(t *testing.T) {
	servers, i := embedded(t, 1)
	servers[0].RequireAuth("a,b")
	put(t, "job", "me/AAAAAAAAAAAAAAAAAAAA_-", time.Hour, servers...)
	i.env["REDLOCK_NODES"] = "redis://:a,b@" + servers[0].Addr() + "/0?protocol=3&max_active_conns=1&read_timeout=1ns"
	got := i.run(t, "status") // the list of keys comes from clients of the command's own
	assert.Zero(t, got.status, got.err)
	assert.Contains(t, got.out, "job")
}

func TestURLsWithoutAHostKeepTheirMeaningWhenThePasswordIsAdded(t *testing.T) {
	for node, want := range map[string]string{
		"redis://": "localhost:6379", "redis://?db=1": "localhost:6379", "redis:///1": "localhost:6379",
		"unix:/run/a@1.sock": "/run/a@1.sock", "unix:///run/a@1.sock": "/run/a@1.sock",
	} {
		for _, password := range []string{"", "pw"} {
			i := invocation{env: map[string]string{"REDLOCK_NODES": node + "," + node, "REDLOCK_PASSWORD": password}}
			assert.Contains(t, i.run(t, "status", "job").err, "both are "+want) // which needs no connection
		}
	}
}

func TestAPasswordThatIsCutByASeparatorIsNotShownAsAParameter(t *testing.T) {
	for _, list := range []string{"redis://:1?hunter=a,b@127.0.0.1:1", "redis://:1?hunter=a b@127.0.0.1:1"} {
		got := invocation{env: map[string]string{"REDLOCK_NODES": list}}.run(t, "status", "job")
		assert.Contains(t, got.err, "percent-encode")
		assert.NotContains(t, got.err, "hunter")
	}
}

func TestConnectionStringIsRefusedWithTheFormOfAURLWhereverNodesAreGiven(t *testing.T) {
	const text = "127.0.0.1:1,ssl=true,password=hunter://a@hunter=,defaultDatabase=2"
	for _, got := range []outcome{
		invocation{}.run(t, "status", "job", "--nodes", text),
		invocation{env: map[string]string{"REDLOCK_NODES": text}}.run(t, "status", "job"),
		invocation{}.run(t, "status", "job", "--config", fileWith(t, "nodes: "+text)),
		invocation{}.run(t, "status", "job", "--config", fileWith(t, "nodes: ["+text+"]")),
	} {
		assert.Equal(t, cli.ExitUsage, got.status)
		assert.Regexp(t, `number 2: .*/database.*rediss://`, got.err)
		assert.NotContains(t, got.err, "hunter")
	}
}

func TestAMarkIsTakenWhereverNodesAreGiven(t *testing.T) {
	servers, _ := embedded(t, 3)
	near, far := servers[0].Addr()+","+servers[1].Addr(), servers[2].Addr()
	for list, want := range map[string]string{
		near + "," + far + "?gate=last": far + " is marked with gate=last",
		near + "," + far + "?gate=far":  "write ?gate=last",
		near + "?gate=last":             "half of the nodes or more",
	} {
		for _, got := range []outcome{
			invocation{}.run(t, "check", "--nodes", list),
			invocation{env: map[string]string{"REDLOCK_NODES": list, "REDLOCK_PASSWORD": "pw"}}.run(t, "check"),
			invocation{}.run(t, "check", "--config", fileWith(t, "nodes: "+list)),
		} {
			assert.Contains(t, got.out+got.err, want)
		}
	}
}

func TestAKeyIsTakenForANodeIfItsPortIsNearby(t *testing.T) {
	servers, i := embedded(t, 1)
	addr := servers[0].Server().Addr()
	for _, node := range []string{addr.String(), "redis://" + addr.String() + "/0"} {
		for distance, status := range map[int]int{-10: 0, -9: cli.ExitUsage, 1: cli.ExitUsage, 9: cli.ExitUsage, 10: 0} {
			line := []string{"run", "--nodes", node, fmt.Sprint("second:", addr.Port+distance), "job"}
			got := i.run(t, append(line, idleJob()...)...)
			assert.Equal(t, status, got.status, "%s, %d: %s", node, distance, got.err)
		}
	}
}

func TestASplitListOfNodesIsRefused(t *testing.T) {
	servers, _ := embedded(t, 3)
	addresses := strings.NewReplacer("A", servers[0].Addr(), "B", servers[1].Addr(), "C", servers[2].Addr())
	const split = "split at a blank.*put them before --nodes"
	for _, c := range []struct{ variable, line, want string }{
		{"", "--nodes A, B, C job", split},
		{"", "--nodes A, B,C job", split},
		{"", "--nodes A,B, C,A job", split},
		{"", "--nodes A,B, C job", split},
		{"", "--nodes A,B,C, 192.0.2.1:80,443 job", split},
		{"", "--nodes A B,C job", split},
		{"", "--nodes A,B,C A,B job", split},
		{"", "--nodes A,B,C, 192.0.2.1 192.0.2.2", split},
		{"", "--nodes A --nodes B,C job", "--nodes: is given more than once"},
		{"", "--nodes A ,B ,C job", split},
		{"", "job --nodes A ,B ,C", split},
		{"", "192.0.2.1 --nodes A ,B ,C", split},
		{"", "--nodes A,B,C job , other", split},
		{"", "job , other --nodes A,B,C", "counts as part of its name"},
		{"", "--nodes A,B, job 192.0.2.1", "--nodes: ends in a comma"},
		{"", "--nodes A localhost:1 C job", split},
		{"", "--nodes A 127.0.0.1:1/2 job", split},
		{"", "--nodes A localhost C job", split},
		{"", "--nodes A and redis://B job", split},
		{"", "--nodes A 192.0.2.1:1; job", split},
		{"", "--nodes A localhost 192.0.2.1:80 job", split},
		{"", "--nodes A localhost ,C job", split},
		{"", "--nodes A 192.0.2.1: 192.0.2.2: job", split},
		{"", "--nodes redis://A, redis:backup db:backup", "--nodes: ends in a comma"},
		{"", "--nodes redis://A redis:backup db:backup", "^$"},
		{"", "--nodes A deploy 192.0.2.1 192.0.2.2", "^$"},
		{"", "--nodes A order:42 192.0.2.1", "^$"},
		{"", "192.0.2.1 192.0.2.2 --nodes A", "^$"},
		{"", "--nodes A,B,C, localhost:1,localhost:2 job", split},
		{"", "--nodes A,B,C, 127.0.0.1:1,127.0.0.1:2 job", split},
		{"", "job --nodes A, redis://:s3cret@C", split},
		{"", "--nodes A, second, third job", split},
		{"", "--nodes A B C job", split},
		{"", "--nodes A --nodes B --nodes C job", "--nodes: is given more than once"},
		{"", "--nodes A, second job", "--nodes: ends in a comma"},
		{"A,B,", "job", "REDLOCK_NODES ends in a comma"},
		{"A", "first, second", "counts as part of its name"},
		{"A,B,C,", "job", "^$"},
		{"", "--nodes A,B,C, first second", "^$"},
		{"", "--nodes A --nodes A,B,C job", "^$"},
		{"", "--nodes A --nodes A order:42 order:43", "^$"},
		{"", "--nodes A B", "^$"},
		{"", "B C job --nodes A", "^$"},
		{"A", "B C job", "^$"},
		{"A", "first,", "^$"},
		{"", "--nodes A,B,C B C", "^$"},
	} {
		i := invocation{env: map[string]string{"REDLOCK_NODES": addresses.Replace(c.variable)}}
		got := i.run(t, strings.Fields("acquire --ttl 1m "+addresses.Replace(c.line))...)
		assert.Regexp(t, c.want, got.err, c.line)
		assert.NotContains(t, got.err, "s3cret")
		status := cli.ExitUsage
		if c.want == "^$" {
			status = 0
		}
		assert.Equal(t, status, got.status, "%s: %s", c.line, got.err)
		for _, s := range servers {
			s.FlushAll()
		}
	}
}

func TestAListWithTLSOrADatabaseAtOneEndIsRefusedWhereverNodesAreGiven(t *testing.T) {
	servers, _ := embedded(t, 3)
	bare := servers[0].Addr() + "," + servers[1].Addr() + "," + servers[2].Addr()
	for list, want := range map[string]string{
		"redis://" + bare + "/2": "only the last node has a database", "rediss://" + bare: "number 2 has no scheme",
	} {
		inVariable := invocation{env: map[string]string{"REDLOCK_NODES": list}}
		for place, got := range map[string]outcome{
			"--nodes":       invocation{}.run(t, "status", "job", "--nodes", list),
			"REDLOCK_NODES": inVariable.run(t, "run", "job", "--", "true"),
			"line 1: nodes": invocation{}.run(t, "acquire", "job", "--ttl", "1m", "--config", fileWith(t, "nodes: ["+list+"]")),
		} {
			assert.Equal(t, cli.ExitUsage, got.status)
			assert.Contains(t, got.err, place+": "+want)
		}
		assert.Contains(t, inVariable.run(t, "check").err, want)
	}
	for _, s := range servers {
		assert.Zero(t, s.TotalConnectionCount())
	}
}
