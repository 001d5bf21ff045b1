package wire

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAServersTextIsPrintableInErrors(t *testing.T) {
	const raw, shown = "ERR café\n\x1b[2J\xe9", "ERR café \uFFFD[2J\uFFFD"
	fromClient := errors.New(raw)
	for _, err := range []error{
		Value{Kind: Failure, Text: raw}.Err(), Explain(fromClient), Explain(&Unfit{Text: raw}), ReadWakingProbe(raw),
	} {
		require.EqualError(t, err, shown)
	}
	require.ErrorIs(t, Explain(fromClient), fromClient)
}
