package redistest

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
	"testing"
	"time"
)

// Certificate is the PEM files of a self-signed certificate, which serves as authority, server and client at once.
type Certificate struct{ Cert, Key string }

// CertificateForTest makes a certificate for a host name or an IP address.
func CertificateForTest(tb testing.TB, host string) Certificate {
	tb.Helper()
	check := func(err error) {
		if err != nil {
			tb.Fatal(err)
		}
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "locks"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if ip := net.ParseIP(host); ip != nil {
		template.IPAddresses = []net.IP{ip}
	} else {
		template.DNSNames = []string{host}
	}
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(err)
	signed, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	check(err)
	encoded, err := x509.MarshalECPrivateKey(private)
	check(err)
	dir := tb.TempDir()
	c := Certificate{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	check(os.WriteFile(c.Cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}), 0o600))
	check(os.WriteFile(c.Key, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: encoded}), 0o600))
	return c
}

// TLSForTest is ForTest for one server that also speaks TLS, at addr. There it requires a client certificate, unless
// args say otherwise.
func TLSForTest(tb testing.TB, c Certificate, args ...string) (server *Server, addr string) {
	tb.Helper()
	port := PortForTest(tb)
	tls := []string{
		"--tls-port", port, "--tls-cert-file", c.Cert, "--tls-key-file", c.Key, "--tls-ca-cert-file", c.Cert,
	}
	return ForTest(tb, 1, append(tls, args...)...)[0], net.JoinHostPort("127.0.0.1", port)
}
