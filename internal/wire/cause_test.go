package wire

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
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

func TestNamesDoNotDecideTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"dial unix /run/password reset: a/redis.sock: connect: no such file or directory":  "unreachable",
		"dial unix /run/noperm.sock: i/o timeout":                                          "timeout",
		"connection broken: read unix @->/run/noauth.sock: read: connection reset by peer": "unreachable",
		"dial tcp: lookup password-reset on 10.0.0.1:53: no such host":                     "unreachable",
		"no answer within 1s; the look-up of password-reset has taken 1s":                  "timeout",
		"primary password-reset:6379: timed out":                                           "timeout",
		"its primary geoff:6379 is odd":                                                    "other",
		"the same server as password-reset via a:1, so one of them votes":                  "duplicate",
		"x509: certificate is valid for password-reset, not redis":                         "tls",
		`knows no primary named "password": correct master_name (it knows wrongpass)`:      "other",
		"NOPERM this user has no permissions to access the 'password' key":                 "permission",
		"ERR unknown command 'set', with args beginning with: 'password'":                  "other",
		"primary redis:6379: not connected: WRONGPASS invalid user name or password":       "auth",
	} {
		require.Equal(t, want, Cause(errors.New(text)), text)
	}
}
