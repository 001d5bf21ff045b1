package address

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// certificateFor returns a certificate for one host, and settings that trust it.
func certificateFor(t *testing.T, host string) (tls.Certificate, *tls.Config) {
	files := redistest.CertificateForTest(t, host)
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	require.NoError(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(pair.Leaf)
	return pair, &tls.Config{RootCAs: roots}
}

// shakeHands connects to a server with this certificate as if it had this address. It returns the name that the server
// was asked for.
func shakeHands(t *testing.T, url string, settings *tls.Config, addr string, pair tls.Certificate) (sni string, err error) {
	nodes, err := Parse([]string{url}, time.Second)
	require.NoError(t, err)
	require.NoError(t, WithTLS(nodes, settings))
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}})
	require.NoError(t, err)
	defer func() { _ = listener.Close() }()
	conn, err := net.Dial("tcp", listener.Addr().String())
	require.NoError(t, err)
	server, err := listener.Accept()
	require.NoError(t, err)
	defer func() { _ = server.Close() }()
	asked := make(chan string)
	go func() {
		_, _ = io.Copy(io.Discard, server)
		asked <- server.(*tls.Conn).ConnectionState().ServerName
	}()
	_, err = handshake(t.Context(), conn, nodes[0].tlsFor(addr))
	_ = conn.Close()
	return <-asked, err
}

func TestServerOfASetNeedsACertificateForItsOwnHostOrThatOfTheURL(t *testing.T) {
	for _, url := range []string{"rediss+sentinel://service?master_name=main", "rediss+cluster://service"} {
		for _, c := range []struct {
			dialed, certified, givenName string
			sni                          string // "" if the certificate is refused
		}{
			{dialed: "machine", certified: "machine", sni: "machine"},
			{dialed: "machine", certified: "service", sni: "machine"},
			{dialed: "127.0.0.2", certified: "127.0.0.2", sni: "service"},
			{dialed: "127.0.0.2", certified: "service", sni: "service"},
			{dialed: "machine", certified: "stranger"},
			{dialed: "service", certified: "machine"},
			{dialed: "127.0.0.2", certified: "127.0.0.3"},
			{dialed: "machine", certified: "given", givenName: "given", sni: "given"},
			{dialed: "machine", certified: "machine", givenName: "given"},
			{dialed: "machine", certified: "machine", givenName: "service"},
		} {
			pair, settings := certificateFor(t, c.certified)
			settings.ServerName = c.givenName
			sni, err := shakeHands(t, url, settings, c.dialed+":1", pair)
			if c.sni == "" {
				require.ErrorAs(t, err, new(x509.HostnameError), "%+v", c)
				continue
			}
			require.NoError(t, err, "%+v", c)
			require.Equal(t, c.sni, sni, "%+v", c)
		}
	}
}

func TestCertificateForEitherNameIsVerifiedLikeAnyOther(t *testing.T) {
	pair, trusting := certificateFor(t, "machine")
	_, stranger := certificateFor(t, "machine")
	try := func(settings *tls.Config, change func(*tls.Config)) error {
		settings = settings.Clone()
		change(settings)
		_, err := shakeHands(t, "rediss+cluster://service", settings, "machine:1", pair)
		return err
	}
	require.ErrorAs(t, try(stranger, func(c *tls.Config) {
		c.VerifyPeerCertificate = func([][]byte, [][]*x509.Certificate) error { return nil }
	}), new(x509.UnknownAuthorityError))
	require.NoError(t, try(stranger, func(c *tls.Config) { c.InsecureSkipVerify = true }))
	require.ErrorContains(t, try(trusting, func(c *tls.Config) {
		c.Time = func() time.Time { return time.Now().Add(24 * time.Hour) }
	}), "expired")

	errPinned := errors.New("not the pinned key")
	require.ErrorIs(t, try(trusting, func(c *tls.Config) {
		c.VerifyPeerCertificate = func(raw [][]byte, chains [][]*x509.Certificate) error {
			require.Equal(t, raw[0], chains[0][0].Raw)
			return errPinned
		}
	}), errPinned)
	require.ErrorIs(t, try(trusting, func(c *tls.Config) {
		c.VerifyConnection = func(state tls.ConnectionState) error {
			require.NotEmpty(t, state.VerifiedChains)
			return errPinned
		}
	}), errPinned)
}

func TestClusterURLThatAsksToVerifyEachHostAcceptsNoOtherName(t *testing.T) {
	const url = "rediss+cluster://service?tls_verify_node_host=true"
	for certified, isAccepted := range map[string]bool{"machine": true, "service": false} {
		pair, settings := certificateFor(t, certified)
		_, err := shakeHands(t, url, settings, "machine:1", pair)
		require.Equal(t, isAccepted, err == nil, "%s: %v", certified, err)
	}
}
