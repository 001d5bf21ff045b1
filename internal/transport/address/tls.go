package address

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/netip"

	"github.com/redlock-go/redlock/internal/phrase"
)

// WithTLS applies settings, the argument of redlock.WithTLS, to the nodes that use TLS. It fails if no node does.
func WithTLS(nodes []Node, settings *tls.Config) error {
	if settings == nil {
		return nil
	}
	used := false
	for i, n := range nodes {
		if n.TLSConfig == nil {
			continue
		}
		t := settings.Clone()
		t.ServerName = cmp.Or(t.ServerName, n.TLSConfig.ServerName)
		t.MinVersion = max(t.MinVersion, n.TLSConfig.MinVersion)
		t.InsecureSkipVerify = t.InsecureSkipVerify || n.TLSConfig.InsecureSkipVerify
		n.TLSConfig, used = t, true
		nodes[i].hasServerName = settings.ServerName != ""
	}
	if !used {
		return phrase.Invalid{Setting: phrase.TLS, Why: errors.New("none of the URLs is rediss:// or valkeys://")}
	}
	return nil
}

// tlsFor returns the settings for a new connection to one server of the node, or nil without TLS.
//
// The servers of a Sentinel set or Cluster usually have a certificate each, but some services announce bare addresses and have
// one certificate, for the URL's host. So both that host and the dialed host are accepted, unless WithTLS has set a ServerName.
func (n Node) tlsFor(addr string) *tls.Config {
	if n.TLSConfig == nil {
		return nil
	}
	settings := n.TLSConfig.Clone()
	if n.Secrets.Certificates != nil {
		n.Secrets.Certificates(settings)
	}
	dialed, _, err := net.SplitHostPort(addr)
	if err != nil || n.IsServer() || n.hasServerName {
		return settings
	}
	// With the URL parameter tls_verify_node_host, ServerName is empty, so only the dialed host is accepted.
	inURL := cmp.Or(settings.ServerName, dialed)
	settings.ServerName = dialed
	if _, err := netip.ParseAddr(dialed); err == nil {
		settings.ServerName = inURL // SNI cannot carry an IP address
	}
	if inURL != dialed && !settings.InsecureSkipVerify {
		acceptEither(settings, dialed, inURL)
	}
	return settings
}

// acceptEither makes settings accept a certificate for name or otherName. It replaces the verification of package tls,
// which takes only one name. The application's own callbacks run afterwards, and get the verified chains.
func acceptEither(settings *tls.Config, name, otherName string) {
	verifyCertificate, verifyConnection := settings.VerifyPeerCertificate, settings.VerifyConnection
	settings.InsecureSkipVerify = true
	settings.VerifyPeerCertificate = nil
	settings.VerifyConnection = func(state tls.ConnectionState) (err error) {
		options := x509.VerifyOptions{DNSName: name, Roots: settings.RootCAs, Intermediates: x509.NewCertPool()}
		if settings.Time != nil {
			options.CurrentTime = settings.Time()
		}
		leaf := state.PeerCertificates[0] // on the client side, PeerCertificates is never empty
		if leaf.VerifyHostname(otherName) == nil {
			options.DNSName = otherName
		}
		raw := [][]byte{leaf.Raw}
		for _, issuer := range state.PeerCertificates[1:] {
			options.Intermediates.AddCert(issuer)
			raw = append(raw, issuer.Raw)
		}
		state.VerifiedChains, err = leaf.Verify(options)
		if err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
		}
		if verifyCertificate != nil {
			err = verifyCertificate(raw, state.VerifiedChains)
		}
		if err == nil && verifyConnection != nil {
			err = verifyConnection(state)
		}
		return err
	}
}
