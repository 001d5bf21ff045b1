package wire

import (
	"strings"
	"unicode"
)

// Printable makes a server's text safe for a terminal, a line of a log or a label. A line break or a tab becomes a space,
// and any other control character or invalid byte becomes U+FFFD.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case unicode.IsGraphic(r):
			return r
		case unicode.IsSpace(r):
			return ' '
		}
		return unicode.ReplacementChar
	}, text)
}

// printableError shows an error that go-redis or package net has made from a server's text or from an address.
type printableError struct{ err error }

func (e printableError) Error() string { return Printable(e.err.Error()) }
func (e printableError) Unwrap() error { return e.err }
