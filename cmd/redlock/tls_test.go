package main

import (
	"encoding/pem"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestRealServersWithClientCertificatesAreReachedAsByRedisCLI(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	pair := redistest.CertificateForTest(t, "nodes.example")
	cert, key := pair.Cert, pair.Key
	plain, node := redistest.TLSForTest(t, pair)
	config := filepath.Join(t.TempDir(), "config.yaml")
	require.NoError(t, os.WriteFile(config, []byte("nodes: ["+node+"]\ncacert: "+cert+"\ncert: "+cert+"\nkey: "+key+"\nsni: nodes.example\n"), 0o600))
	certPEM, err := os.ReadFile(cert)
	require.NoError(t, err)
	block, _ := pem.Decode(certPEM)
	der, pasted := fileWith(t, string(block.Bytes)), fileWith(t, "\uFEFF"+strings.ReplaceAll(string(certPEM), "\n", "\r\n  "))

	for name, test := range map[string]struct {
		args   []string
		status int
		text   string
	}{
		"all by flags":       {[]string{"--nodes", node, "--cacert", cert, "--cert", cert, "--key", key, "--sni", "nodes.example"}, 0, ""},
		"all by the file":    {[]string{"--config", config}, 0, ""},
		"saved on Windows":   {[]string{"--config", config, "--cacert", der, "--cert", pasted}, 0, ""},
		"not verified":       {[]string{"--nodes", node, "--insecure", "--cert", cert, "--key", key}, 0, ""},
		"no certificate":     {[]string{"--nodes", node, "--cacert", cert, "--sni", "nodes.example"}, cli.ExitNoQuorum, "--cert and --key give a client certificate"},
		"another name":       {[]string{"--nodes", node, "--cacert", cert, "--cert", cert, "--key", key}, cli.ExitNoQuorum, "--sni gives the name in the certificates"},
		"unknown authority":  {[]string{"--nodes", node, "--tls", "--sni", "nodes.example"}, cli.ExitNoQuorum, "--cacert gives the authority to trust"},
		"no TLS":             {[]string{"--nodes", node}, cli.ExitNoQuorum, "if the node speaks TLS, use rediss://"},
		"no TLS there":       {[]string{"--nodes", plain.Addr(), "--insecure"}, cli.ExitNoQuorum, "if the node"},
		"a key is missing":   {[]string{"--nodes", node, "--cert", cert}, cli.ExitUsage, "--cert and --key belong together"},
		"a file is missing":  {[]string{"--nodes", node, "--cacert", "missing.pem"}, cli.ExitUsage, "--cacert: open missing.pem"},
		"it holds something": {[]string{"--nodes", node, "--cacert", key}, cli.ExitUsage, "holds no certificate in PEM"},
	} {
		t.Run(name, func(t *testing.T) {
			timeout := "20s"            // a handshake takes processor time
			if name == "no TLS there" { // the server never answers it
				timeout = "2s"
			}
			got := invocation{}.run(t, append(test.args, "--node-timeout", timeout, "status", "job")...)
			assert.Equal(t, test.status, got.status, got.err)
			// On Windows the reset comes before its reason.
			if test.text != "" && !(runtime.GOOS == "windows" && name == "no certificate") {
				assert.Contains(t, got.err+got.out, test.text)
			}
		})
	}
	got := invocation{}.run(t, "--nodes", node, "acquire", "job", "--ttl", "20s")
	assert.Contains(t, got.err, "if the node speaks TLS, use rediss://", "also after many attempts")
}

func TestRealServersAnInnerRunMustRepeatTheFlagsForTLS(t *testing.T) {
	t.Parallel()
	pair := redistest.CertificateForTest(t, "nodes.example")
	_, node := redistest.TLSForTest(t, pair, "--user", "app", "on", ">pw", "~*", "&*", "+@all")
	flags := []string{"--insecure", "--cert", pair.Cert, "--key", pair.Key}
	nested := func(innerFlags ...string) (status int, output string) {
		c := redlockCommand(node, "redlock", slices.Concat([]string{"run", "--pass-nodes", "outer"}, flags,
			[]string{"--", roletest.Program(), "acquire", "inner", "--ttl", "1m"}, innerFlags)...)
		c.Env = append(c.Env, "REDLOCK_USERNAME=app", "REDLOCK_PASSWORD=pw")
		text, _ := c.CombinedOutput() // the status tells
		return c.ProcessState.ExitCode(), string(text)
	}
	status, output := nested()
	assert.Equal(t, cli.ExitUsage, status)
	assert.Contains(t, output, "would send the password unencrypted; repeat the outer flags")
	status, output = nested(flags...)
	assert.Zero(t, status, output)
}
