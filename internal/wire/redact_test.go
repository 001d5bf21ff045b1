package wire

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/phrase"
)

func TestRedactOmitsAnAddressOnlyIfItMayIncludeALogin(t *testing.T) {
	for text, omits := range map[string]bool{
		"dial tcp: lookup tcp/secret@host: unknown port":                                       true,
		"dial tcp: lookup tcp/6379,password=secret: unknown port":                              true,
		"dial tcp: lookup secret@host: no such host":                                           true,
		"dial unix /run/redis.sock?password=secret: connect: no such file":                     true,
		"cannot reach rediss://:secret@host":                                                   true,
		"dial unix /run/redis@1.sock: connect: no such file":                                   false,
		"dial tcp: lookup a: no such host; b: " + phrase.GiveSentinelPassword.Error():          false,
		"dial tcp 127.0.0.1:1: connect: connection refused; b: " + phrase.GivePassword.Error(): false,
		"a hook refuses lock:ann@example.com":                                                  false,
	} {
		err := errors.New(text)
		require.Equal(t, omits, Redact(err) != err, text)
		require.NotContains(t, Redact(err).Error(), "secret")
	}
	require.Equal(t, "unreachable", Cause(errLoginInAddress))
}

func TestExplainSaysOnceHowToTrustACertificate(t *testing.T) {
	cause := fmt.Errorf("tls: failed to verify certificate: %w", x509.UnknownAuthorityError{})
	err := Explain(Explain(cause))
	require.EqualError(t, err, cause.Error()+" ("+phrase.TrustCertificate.Error()+")")
	require.NotContains(t, err.Error(), "skip_verify")
	require.Equal(t, "tls", Cause(err))
}

func TestAnExpiredClientCertificateIsExplainedInBothWordings(t *testing.T) {
	for _, text := range []string{"remote error: tls: expired certificate", "tls: expired certificate"} {
		require.ErrorContains(t, Explain(errors.New(text)), phrase.ReloadCertificate.Error())
	}
}

func TestAHarmlessReplyDoesNotVouchForThoseThatAreJoinedToIt(t *testing.T) {
	for _, harmless := range []Error{"redis: nil", "NOAUTH Authentication required."} {
		joined := fmt.Errorf("no Sentinel answers: %w", errors.Join(harmless, Error("ERR invalid password: secret")))
		require.EqualError(t, Redact(joined), "no Sentinel answers: "+string(harmless))
	}
}

func TestALoginInAnAddressIsFoundOnAnyLineOfAJoinedError(t *testing.T) {
	joined := errors.Join(io.EOF, &net.AddrError{Addr: "user:secret@localhost:26379", Err: "too many colons in address"})
	require.NotContains(t, Redact(joined).Error(), "secret")
}
