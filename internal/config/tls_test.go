package config

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSilentNodesMayNotSpeakTLS(t *testing.T) {
	s := Settings{TLS: TLS{On: true}}
	for _, text := range []string{"a:1: no answer within 200ms", "a:1: not connected within 2s"} {
		require.ErrorContains(t, s.Explain(errors.New(text)), noTLSHint)
		require.NotContains(t, Settings{}.Explain(errors.New(text)).Error(), noTLSHint)
	}
	require.NotContains(t, s.Explain(errors.New("a:1: connection refused")).Error(), noTLSHint)
}
