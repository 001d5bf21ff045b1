package config

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

func TestSilentNodesMayNotSpeakTLS(t *testing.T) {
	s, silent := Settings{TLS: TLS{On: true}}, wire.NoAnswerWithin(time.Second)
	require.Equal(t, "if the nodes do not speak TLS, leave out --tls, the certificates and rediss://", s.Hint(silent))
	require.Empty(t, Settings{}.Hint(silent))
	require.Empty(t, s.Hint(errors.New("connection refused")))
	require.Empty(t, s.Hint(wire.Mark(silent, wire.ErrOfSet)), "a Sentinel has named the primary")
}

func TestOnlyTheErrorsOfNodesChooseTheHint(t *testing.T) {
	const message = `acquire "unknown authority": the key is held`
	require.EqualError(t, Settings{}.Explain(errors.New(message)), message)
	listing := fmt.Errorf("too few nodes: %w", wire.Faults{{Node: "a:1", Err: errors.New("x509: unknown authority")}})
	require.ErrorContains(t, Settings{}.Explain(listing), "; --cacert gives the authority to trust")
}
