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

	"github.com/redlock-go/redlock/internal/phrase"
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
		"x509: certificate is valid for password-reset, not redis":                         "tls",
		`knows no primary named "password": correct master_name (it knows wrongpass)`:      "other",
		"NOPERM this user has no permissions to access the 'password' key":                 "permission",
		"ERR unknown command 'set', with args beginning with: 'password'":                  "other",
		"primary redis:6379: not connected: WRONGPASS invalid user name or password":       "auth",
	} {
		require.Equal(t, want, Cause(errors.New(text)), text)
	}
}

func TestAFullOrLoadingServerHasItsCauseInEveryWording(t *testing.T) {
	require.Equal(t, "full", Cause(Explain(Error("ERR Error running script (call to f_1): @user_script:4: -OOM command not allowed"))))
	require.Equal(t, "loading", Cause(Explain(Error("ERR LOADING kvrocks is restoring the db"))))
}

func TestAFactDecidesTheCauseWhateverTheWords(t *testing.T) {
	for fact, want := range map[Fact]string{
		ErrDuplicate: "duplicate", ErrProvider: "auth", ErrFull: "full", ErrLoading: "loading", ErrSpeaksTLS: "tls",
		ErrNoAnswer: "timeout", ErrTimedOut: "timeout",
	} {
		err := Mark(errors.New("any words about a connection to it"), fact)
		require.Equal(t, want, Cause(err))
		require.Equal(t, want, Cause(Sealed(err)))
	}
	require.Equal(t, "duplicate", Cause(Mark(errors.New("a twin of password-reset via a:1"), ErrDuplicate)))
}

func TestASealedErrorHidesAllButFactsAndPhrases(t *testing.T) {
	err := Sealed(errors.Join(Explain(Error("WRONGPASS")), os.ErrDeadlineExceeded))
	require.ErrorIs(t, err, phrase.CheckPassword)
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
	require.False(t, IsReply(err))
}
