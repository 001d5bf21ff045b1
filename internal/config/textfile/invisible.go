package textfile

import (
	"strings"
	"unicode"
)

// HasInvisible reports whether text has a control character, or a blank at either end.
func HasInvisible(text string) bool {
	blank := func(r rune) bool { return unicode.IsSpace(r) || r == '\uFEFF' || r == '\u200B' }
	return strings.ContainsFunc(text, unicode.IsControl) || strings.TrimFunc(text, blank) != text
}

// Printable replaces each character that a terminal might obey, or would not show, by U+FFFD.
func Printable(line string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, line)
}
