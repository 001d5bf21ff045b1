package redlocktest_test

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/tempfile"
)

// aroundClient completes the listing of a client whose secrets change.
const aroundClient = `package main

import (
	"crypto/tls"
	"crypto/x509"

	"github.com/redis/go-redis/v9"
)

func _(roots *x509.CertPool, latestPassword func() string,
	latestCertificate func(*tls.CertificateRequestInfo) (*tls.Certificate, error)) *redis.Client {
	%s
	return client
}`

func TestTheTestInTheDocsPasses(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("builds a program")
	}
	if _, err := exec.LookPath("go"); err != nil {
		t.Skip("needs the go command")
	}
	page, err := os.ReadFile("../docs/nodes.md")
	require.NoError(t, err)
	listings := regexp.MustCompile("(?s)```go(.*?)```").FindAllSubmatch(page, -1)
	require.Len(t, listings, 2)
	const file = "../docs/lock_test.go" // the directory must exist, and have no package
	overlay := tempfile.Overlay(t, file, string(listings[0][1]))
	output, err := exec.CommandContext(t.Context(), "go", "test", "-v", "-count=1", overlay, file).CombinedOutput()
	require.NoError(t, err, "%s", output)
	require.Contains(t, string(output), "--- PASS")

	overlay = tempfile.Overlay(t, file, fmt.Sprintf(aroundClient, listings[1][1]))
	output, err = exec.CommandContext(t.Context(), "go", "test", "-count=1", overlay, file).CombinedOutput()
	require.NoError(t, err, "%s", output)
}
