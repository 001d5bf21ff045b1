package wire

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const randomPart = "AAAAAAAAAAAAAAAAAAAA_-" // as long as NewToken's

func TestTheOwnerIsReadFromTokensOfThisLibraryAlone(t *testing.T) {
	require.Equal(t, "host:1", OwnerOf(NewToken("host:1")))
	for token, owner := range map[string]string{
		"me/" + randomPart:           "me",
		"a/b/" + randomPart:          "a/b",
		"a\nb\xff/" + randomPart:     "a\nb\xff",
		"/" + randomPart:             "",
		"":                           "",
		"me":                         "",
		"me/":                        "",
		randomPart:                   "",
		"me/" + randomPart[1:]:       "",
		"me/x" + randomPart:          "",
		"me/" + randomPart + "\n":    "",
		"me/" + randomPart[1:] + "=": "",
		"me/" + randomPart[1:] + "+": "",
		"me/" + randomPart[2:] + "é": "",
		"0kY3hXJ0vJ1dL8yq7lZbCw==":   "", // redsync
		"a/Y3hXJ0vJ1dL8yq7lZbCw==":   "",
		"9b2d6ed1bd9a2e4b1f9c4c4d0f4c0f9c8a7b6c5d":  "", // node-redlock
		"HOST:2f1f7f2c-6a3c-4a0e-8b8a-4d7b8a3c2e11": "", // StackExchange.Redis
	} {
		require.Equal(t, owner, OwnerOf(token), "%q", token)
	}
}

func TestTheOwnerOfATokenOfThisLibrary(t *testing.T) {
	for token, owner := range map[string]string{
		"host:1/AAAAAAAAAAAAAAAAAAAA-_": "host:1", "a/b/AAAAAAAAAAAAAAAAAAAAAA": "a/b", "/AAAAAAAAAAAAAAAAAAAAAA": "",
		"host:1/short": "", "AAAAAAAAAAAAAAAAAAAAAA": "", "host:1/AAAAAAAAAAAAAAAAAAAA+=": "", "": "", "mm2VqJ8yZ0/a1b2c3d4e5f6g7h8i9": "",
	} {
		require.Equal(t, owner, OwnerOf(token), token)
	}
	require.Equal(t, "me", OwnerOf(NewToken("me")))
}

func TestOnlyADatedTokenHasAnAge(t *testing.T) {
	made := time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	token := NewDatedToken("a/b", made)
	require.Len(t, token, len(NewToken("a/b")))
	require.Equal(t, "a/b", OwnerOf(token))
	require.NotEqual(t, token, NewDatedToken("a/b", made))
	require.Equal(t, time.Hour, AgeOf(token, made.Add(time.Hour)))
	require.Equal(t, time.Hour, AgeOf(ReaderToken(token), made.Add(time.Hour)))
	require.Equal(t, time.Millisecond, AgeOf(token, made.Add(-time.Hour)), "the holder's clock is ahead")
	require.Equal(t, time.Second, AgeOf("me/AAAAAAAAAAAAAAAAAAAB_t", time.Unix(2, 0)))
	for _, other := range []string{"", "_t", "size_t", NewToken("me"), Readers, "me/releasedAAAAAAAAAAAA_t"} {
		require.Zero(t, AgeOf(other, made), other)
	}
}

func FuzzAgeOf(f *testing.F) {
	f.Add("me/AAAAAAAAAAAAAAAAAAAB_t.shared")
	f.Fuzz(func(t *testing.T, value string) {
		require.GreaterOrEqual(t, AgeOf(value, time.Unix(0, 0)), time.Duration(0))
	})
}
