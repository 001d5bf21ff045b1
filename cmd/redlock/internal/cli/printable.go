package cli

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/redlock-go/redlock/internal/config/textfile"
)

const printableRunes = 80

// Printable is a text from the nodes, made fit for a terminal: others may have written it.
func Printable(text string) string {
	if runes := []rune(text); len(runes) > printableRunes {
		text = string(runes[:printableRunes]) + "…"
	}
	control := func(r rune) bool { return !unicode.IsPrint(r) }
	if text == "" || textfile.HasInvisible(text) || !utf8.ValidString(text) || strings.ContainsFunc(text, control) {
		return strconv.Quote(text)
	}
	return text
}

// PrintableLine is Printable for a long text of ours with a node's words in it.
func PrintableLine(text string) string { return textfile.Printable(text) }
