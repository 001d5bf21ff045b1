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
