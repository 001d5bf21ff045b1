package cli

import (
	"strings"

	"github.com/redlock-go/redlock/internal/wire"
)

// Quoted is a text as a POSIX shell reads it back.
func Quoted(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// Unquoted takes a key and a token that acquire has printed out of their quotes, which a CI system's file of variables
// keeps. Unless the token is one of ours in quotes, both stay as they are, because quotes may be a part of them.
func Unquoted(key, token string) (plainKey, plainToken string) {
	if plain := unquote(token); plain != token && wire.OwnerOf(plain) != "" && plain != wire.Readers {
		return unquote(key), plain
	}
	return key, token
}

func unquote(text string) string {
	inner := strings.TrimSuffix(strings.TrimPrefix(text, "'"), "'")
	if plain := strings.ReplaceAll(inner, `'\''`, "'"); Quoted(plain) == text {
		return plain
	}
	return text
}
