package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

func FuzzQuotesComeOffOnlyWithATokenOfOurs(f *testing.F) {
	for _, key := range []string{"deploy", "anna's", "'a'", "'", `'\''`} {
		f.Add(key)
	}
	pair := func(key, token string) [2]string { return [2]string{key, token} }
	f.Fuzz(func(t *testing.T, key string) {
		for _, token := range []string{wire.NewToken("o'brien"), wire.ReaderToken(wire.NewToken("vm"))} {
			require.Equal(t, pair(key, token), pair(Unquoted(Quoted(key), Quoted(token))))
			require.Equal(t, pair("typed", token), pair(Unquoted("typed", Quoted(token))))
			require.Equal(t, pair(key, token), pair(Unquoted(key, token)))
		}
		for _, token := range []string{"'foreign'", Quoted(wire.Readers)} {
			require.Equal(t, pair(key, token), pair(Unquoted(key, token)))
		}
	})
}
