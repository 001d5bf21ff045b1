//go:build unix

package powershell

import (
	"context"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// buildCommand returns a directory with the redlock command.
func buildCommand(t *testing.T) string {
	t.Helper()
	pwsh(t)
	dir := t.TempDir()
	output, err := exec.Command("go", "build", "-buildvcs=false", "-o", dir, root+"/cmd/redlock").CombinedOutput()
	require.NoError(t, err, "%s", output)
	return dir
}

// startNode runs a server on the script's memurai.conf, and waits until it accepts the password.
func (m *machine) startNode(port, password string) {
	t := m.t
	binary := redistest.BinaryForTest(t)
	server := exec.CommandContext(t.Context(), binary, m.path("Program Data/redlock-node-"+port+"/memurai.conf"))
	require.NoError(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // it reports that the server was killed
	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + port, Password: password})
	defer func() { assert.NoError(t, client.Close()) }()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		assert.NoError(c, client.Ping(context.Background()).Err())
	}, 30*time.Second, 10*time.Millisecond)
}

var oddPasswords = []string{
	` "double" 'single' \back\x41\u0041\ #hash $env:PATH $(1) $& %PATH% {0} ` + "`n ",
	"Grüße “curly” 密码 🔑 \u00a0\u00ad\u0085\u2028\u2029\ufeff\ufffd\uffff",
	"line\nbreak\r\nport 1\t\x01\x1a\x7f\n",
	"0123",
}

func TestPowerShellScriptWritesAnyPassword(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	for _, password := range oddPasswords {
		m, port := s.newMachine(t), redistest.PortForTest(t)
		m.write("typed", password)
		m.write("memurai-version", "4.1") // like the server below, it needs no license
		assert.Empty(t, m.install("-Ports "+port+typed).output)
		var config struct{ Password any }
		require.NoError(t, yaml.Unmarshal([]byte(m.read(configFile)), &config))
		assert.Equal(t, password, config.Password)
		assert.Empty(t, m.install("-Ports "+port).restarts(), "the password is read back unchanged")
		m.startNode(port, password)
	}
}

func TestPowerShellScriptMakesNodesThatPassTheCheck(t *testing.T) {
	t.Parallel()
	command := filepath.Join(buildCommand(t), "redlock")
	m, password := newSession(t).newMachine(t), strings.Join(oddPasswords, "")
	ports := []string{redistest.PortForTest(t), redistest.PortForTest(t), redistest.PortForTest(t)}
	m.write("typed", password)
	m.install("-Ports " + strings.Join(ports, ",") + typed)
	for _, port := range ports {
		m.startNode(port, password)
	}

	check := exec.Command(command, "check", "--json", "--node-timeout", "10s", "--config", m.path(configFile))
	check.Env = environment()
	output, _ := check.Output() // warnings make the status 1
	var report struct {
		Findings []struct{ Severity, Code string }
	}
	require.NoError(t, json.Unmarshal(output, &report))
	var codes []string
	for _, finding := range report.Findings {
		assert.NotEqual(t, "critical", finding.Severity, "%s", output)
		codes = append(codes, finding.Code)
	}
	assert.Contains(t, codes, "same-host")
	assert.NotContains(t, codes, "unreachable")
	assert.NotContains(t, codes, "forgets-on-restart")
}
