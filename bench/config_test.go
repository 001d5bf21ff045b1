package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/test/tempfile"
)

// confinedUser is the user of docs/nodes.md, with the prefix app:.
const confinedUser = "--user locks on >s3cret ~app:* ~{app:* &* " +
	"+@read +@write +@scripting +@pubsub +@connection -@dangerous +info +config|get +time"

func TestRealServersWithClientCertificatesAndAConfinedUserAreMeasured(t *testing.T) {
	long.Test(t)
	pair := redistest.CertificateForTest(t, "nodes.example")
	var addrs []string
	var admins []*redis.Client
	for range 3 {
		server, addr := redistest.TLSForTest(t, pair, append(strings.Fields(confinedUser), "--requirepass", "admin")...)
		admin := redis.NewClient(&redis.Options{Addr: server.Addr(), Password: "admin"})
		defer func() { _ = admin.Close() }()
		addrs, admins = append(addrs, addr), append(admins, admin)
	}
	settings := fmt.Sprintf("nodes: [%s]\ncert: %s\nkey: %s\nsni: nodes.example\nusername: locks\nprefix: 'app:'\n"+
		"node-timeout: 5s\n", strings.Join(addrs, ","), pair.Cert, pair.Key)
	file := tempfile.With(t, settings+"cacert: "+pair.Cert)
	t.Setenv("REDLOCK_PASSWORD_FILE", tempfile.With(t, "s3cret\n"))

	measure := func(t *testing.T, mode string) {
		page := filepath.Join(t.TempDir(), "page.html")
		status, r, stderr := runJSON(t, t.Context(), append(strings.Fields(mode), "-config", file, "-d", "1s", "-report", page)...)
		require.Equal(t, exitMeasured, status, stderr)
		for _, f := range r.Failures { // an open loop leaves out the starts that a stall delays beyond its end
			require.Equal(t, "not started", f.Class, f.Example)
		}
		require.Equal(t, 5000.0, r.Inputs.NodeTimeoutMs)
		for _, n := range r.Nodes {
			require.Empty(t, n.Error+n.Refuses)
			require.Regexp(t, `^(Redis|Valkey|Memurai) \d`, n.Version)
		}
		html, err := os.ReadFile(page)
		require.NoError(t, err)
		require.NotRegexp(t, "s3cret|PRIVATE KEY", fmt.Sprintf("%+v %s %s", r, stderr, html))
	}
	var modes sync.WaitGroup // Setenv rules out t.Parallel
	for name, mode := range map[string]string{
		"callers":    "-c 4 " + paced,
		"fencing":    "-fencing " + paced,
		"open loop":  "-rate 100",
		"contention": "-contend -lockers 2 -c 4 -hold 1ms",
	} {
		modes.Go(func() { t.Run(name, func(t *testing.T) { measure(t, mode) }) })
		if long.Enabled() { // at full speed they would compete for the processors
			modes.Wait()
		}
	}
	modes.Wait()
	for _, admin := range admins {
		denied, err := admin.Do(t.Context(), "ACL", "LOG").Slice()
		require.NoError(t, err)
		require.Empty(t, denied, "nothing outside the prefix was tried")
	}

	status, _, stderr := runFor(t, t.Context(), "-config", tempfile.With(t, settings), "-d", "50ms")
	require.Equal(t, exitNothing, status)
	require.Contains(t, stderr, "the config file's cacert gives the authority to trust")
}

func TestUnusableSettingsAreStatusTwoAndTracedToTheirLine(t *testing.T) {
	for line, want := range map[string]string{
		"cacert: missing.pem":     "line 2: cacert: open missing.pem",
		"cert: a.pem":             "the config file's cert and the config file's key belong together",
		"node-timeout: 1us":       "line 2: node-timeout: 1µs is outside",
		"password: @s3cret":       "line 2: not valid YAML",
		"cacert: $CA/missing.pem": "line 2: cacert: open $CA/missing.pem",
	} {
		for _, mode := range []string{"-c=1", "-sweep=callers"} {
			status, stdout, stderr := runFor(t, t.Context(), mode, "-config", tempfile.With(t, "nodes: 127.0.0.1:1\n"+line))
			require.Equal(t, exitUsage, status, stderr)
			require.Contains(t, stderr, want)
			require.NotContains(t, stdout+stderr, "s3cret")
		}
	}
}
