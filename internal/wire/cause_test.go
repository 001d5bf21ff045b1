package wire

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCauseSurvivesRedaction(t *testing.T) {
	for err, want := range map[error]string{
		Error("NOAUTH Authentication required."):                             "auth",
		Error("ERR invalid password"):                                        "auth",
		Error("ERR unknown command 'auth', with args beginning with: 'x'"):   "auth",
		Error("NOPERM User app has no permissions to run the 'set' command"): "permission",
		Error("READONLY You can't write against a read only replica."):       "replica",
		Error("ERR max number of clients reached"):                           "full",
		Error("LOADING Redis is loading the dataset in memory"):              "loading",
		Error("ERR something new"):                                           "other",
		&tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}: "tls",
		&net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}:      "unreachable",
		os.ErrDeadlineExceeded:                                               "timeout",
		nil:                                                                  "",
	} {
		require.Equal(t, want, Cause(Explain(Redact(err))), "%v", err)
	}
}
