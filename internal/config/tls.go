package config

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/config/textfile"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/transport/address"
)

// TLS says how to reach nodes by TLS. The names are those of redis-cli. If any of them is set,
// nodes given as host:port are reached by TLS.
type TLS struct {
	On       bool
	CACert   string
	Cert     string
	Key      string
	SNI      string
	Insecure bool
}

func (t TLS) wantsTLS() bool { return t != (TLS{}) }

// UsesTLS reports whether a setting or the URL of any node asks for TLS.
func (s Settings) UsesTLS() bool {
	return s.wantsTLS() || slices.ContainsFunc(s.Nodes, address.AsksForTLS)
}

// outerTLSVariable tells a command that it runs inside a run whose settings have turned TLS on.
const outerTLSVariable = "REDLOCK_OUTER_TLS"

// InnerVariables returns what a run with these settings adds to the environment of its command, as name=value.
func (s Settings) InnerVariables() []string {
	if !s.wantsTLS() {
		return nil
	}
	return []string{outerTLSVariable + "=1"}
}

// refuseMissingTLS refuses nodes without a scheme if TLS is off, but was probably meant for them. An inner run may get the
// nodes and the password of the outer run, from variables or a config file, but it never gets the outer run's flags.
func (from Sources) refuseMissingTLS(s Settings) error {
	if s.wantsTLS() {
		return nil
	}
	exposesPassword := func(node string) bool { return !address.HasScheme(node) && (s.Password != "" || HasPassword(node)) }
	if from.Getenv(outerTLSVariable) != "" && slices.ContainsFunc(s.Nodes, exposesPassword) {
		return errors.New("the outer redlock run uses TLS, but this command would send the password unencrypted; " +
			"repeat the outer flags, such as --tls, --cacert or --config, or write redis:// before nodes without TLS")
	}
	return address.RefusePartialTLS(s.Nodes)
}

const saveAsPEM = "save the file as PEM, in UTF-8"

func (s Settings) tlsConfig(read func(setting, path string) ([]byte, error)) (*tls.Config, error) {
	c := &tls.Config{ServerName: s.SNI, InsecureSkipVerify: s.Insecure, MinVersion: tls.VersionTLS12}
	if s.CACert != "" {
		text, err := read("cacert", s.CACert)
		if err != nil {
			return nil, err
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s: %s holds no certificate in PEM; %s", s.Where("cacert"), s.CACert, saveAsPEM)
		}
	}
	if (s.Cert == "") != (s.Key == "") {
		return nil, fmt.Errorf("%v and %v belong together; one is missing", phrase.Cert, phrase.Key)
	}
	if s.Cert != "" {
		cert, certErr := read("cert", s.Cert)
		key, keyErr := read("key", s.Key)
		if err := cmp.Or(certErr, keyErr); err != nil {
			return nil, err
		}
		pair, err := tls.X509KeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("%s, %s: %w; %s, and remove any passphrase with openssl pkey", s.Where("cert"), s.Where("key"), err, saveAsPEM)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// margins matches the blanks that lines keep when they are copied from a manifest or a web page.
var margins = regexp.MustCompile(`(?m)^[\t\pZ]+|[\t\pZ\x1a]+$`)

// readPEM reads the file that a setting names. It also accepts a certificate in DER, the format that
// Windows exports by default.
func (s Settings) readPEM(setting, path string) ([]byte, error) {
	if strings.Contains(path, "-----BEGIN") { // the error of reading it would show a private key
		return nil, fmt.Errorf("%s: takes the name of a file, not its content", s.Where(setting))
	}
	data, err := readNamed(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.Where(setting), err)
	}
	if _, err := x509.ParseCertificate(data); err == nil {
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: data}), nil
	}
	return margins.ReplaceAll(textfile.Decode(data), nil), nil
}
