package cli

import (
	"strconv"

	"github.com/redlock-go/redlock/internal/config/textfile"
)

const printableRunes = 80

// Printable is a text from the nodes, made fit for a terminal: others may have written it.
func Printable(text string) string {
	if runes := []rune(text); len(runes) > printableRunes {
		text = string(runes[:printableRunes]) + "…"
	}
	if text == "" || textfile.HasInvisible(text) || textfile.Printable(text) != text {
		return strconv.Quote(text)
	}
	return text
}

// PrintableLine is Printable for a long text of ours with a node's words in it.
func PrintableLine(text string) string { return textfile.Printable(text) }
