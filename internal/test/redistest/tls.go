package redistest

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/test/need"
)

// Certificate is the PEM files of a certificate and its key.
type Certificate struct{ Cert, Key string }

// CertificateForTest makes a self-signed certificate for a host name or an IP address, which serves as authority,
// server and client at once.
func CertificateForTest(tb testing.TB, host string) Certificate {
	tb.Helper()
	dir := tb.TempDir()
	c := Certificate{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	writeCertificate(tb, c, host, nil)
	return c
}

// signer is a certificate that can issue others.
type signer struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// writeCertificate writes a certificate for a host. Without an issuer it is an authority, and signs itself.
func writeCertificate(tb testing.TB, files Certificate, host string, issuer *signer) *signer {
	tb.Helper()
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: host},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: issuer == nil, BasicConstraintsValid: true,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if ip := net.ParseIP(host); ip != nil {
		template.IPAddresses = []net.IP{ip}
	} else {
		template.DNSNames = []string{host}
	}
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(tb, err)
	own := &signer{template, private}
	issuer = cmp.Or(issuer, own)
	signed, err := x509.CreateCertificate(rand.Reader, template, issuer.cert, private.Public(), issuer.key)
	must(tb, err)
	encoded, err := x509.MarshalECPrivateKey(private)
	must(tb, err)
	must(tb, os.WriteFile(files.Cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}), 0o600))
	must(tb, os.WriteFile(files.Key, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: encoded}), 0o600))
	return own
}

// TLSForTest is ForTest for one server that also speaks TLS, at addr. There it requires a client certificate, unless
// args say otherwise. The test is skipped if the server lacks TLS.
func TLSForTest(tb testing.TB, c Certificate, args ...string) (server *Server, addr string) {
	tb.Helper()
	port := PortForTest(tb)
	tls := []string{
		"--tls-port", port, "--tls-cert-file", c.Cert, "--tls-key-file", c.Key, "--tls-ca-cert-file", c.Cert,
	}
	servers, err := Start(1, append(tls, args...)...)
	if err != nil && strings.Contains(strings.ToLower(err.Error()), "tls") {
		need.Missing(tb, "a server that was built with TLS", err)
	}
	return forTest(tb, servers, err)[0], net.JoinHostPort("127.0.0.1", port)
}
