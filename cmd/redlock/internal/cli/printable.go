package cli

import (
	"strconv"

	"github.com/redlock-go/redlock/internal/config/textfile"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
)

const printableRunes = 80

// Ellipsis ends a text that [Printable] has shortened.
const Ellipsis = "…"

// Printable is a text from the nodes, made fit for a terminal: others may have written it. A long text is
// shortened, unless it is one of our tokens, which people copy into --token.
func Printable(text string) string {
	if runes := []rune(text); len(runes) > printableRunes && !nodeset.IsToken(text) {
		text = string(runes[:printableRunes]) + Ellipsis
	}
	if text == "" || textfile.HasInvisible(text) || textfile.Printable(text) != text {
		return strconv.Quote(text)
	}
	return text
}

// PrintableLine is Printable for a long text of ours with a node's words in it.
func PrintableLine(text string) string { return textfile.Printable(text) }
