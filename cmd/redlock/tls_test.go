package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// certificate makes one for servers and clients on this machine, and its key.
func certificate(t *testing.T) (cert, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "locks"}, DNSNames: []string{"nodes.example"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	signed, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	require.NoError(t, err)
	encoded, err := x509.MarshalECPrivateKey(private)
	require.NoError(t, err)
	dir := t.TempDir()
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	require.NoError(t, os.WriteFile(cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}), 0o600))
	require.NoError(t, os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: encoded}), 0o600))
	return cert, key
}

func TestRealServersWithClientCertificatesAreReachedAsByRedisCLI(t *testing.T) {
	t.Parallel()
	cert, key := certificate(t)
	port := redistest.PortForTest(t)
	node := net.JoinHostPort("127.0.0.1", port)
	plain := redistest.ForTest(t, 1, "--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", cert)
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
		"no TLS there":       {[]string{"--nodes", plain[0].Addr(), "--insecure"}, cli.ExitNoQuorum, "if the node"},
		"a key is missing":   {[]string{"--nodes", node, "--cert", cert}, cli.ExitUsage, "--cert and --key belong together"},
		"a file is missing":  {[]string{"--nodes", node, "--cacert", "missing.pem"}, cli.ExitUsage, "--cacert: open missing.pem"},
		"it holds something": {[]string{"--nodes", node, "--cacert", key}, cli.ExitUsage, "holds no certificate in PEM"},
	} {
		t.Run(name, func(t *testing.T) {
			got := invocation{}.run(t, append(test.args, "--node-timeout", "2s", "status", "job")...)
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
