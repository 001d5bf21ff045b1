package show

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/redlock-go/redlock/internal/config/textfile"
)

const lineWidth = 80 // nothing but a long word makes a line longer

// table aligns its first columns left and the others right.
type table struct {
	left int
	rows [][]string
}

// row adds a row. Its cells may have a server's words, or those of a file.
func (t *table) row(cells ...string) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = textfile.Printable(cell)
	}
	t.rows = append(t.rows, row)
}

func (t *table) write(b *strings.Builder) {
	widths := make([]int, len(t.rows[0]))
	for _, row := range t.rows {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	b.WriteByte('\n')
	for _, row := range t.rows {
		var line strings.Builder
		for i, cell := range row {
			if i > 0 {
				line.WriteString("  ")
			}
			if i < t.left {
				fmt.Fprintf(&line, "%-*s", widths[i], cell)
			} else {
				fmt.Fprintf(&line, "%*s", widths[i], cell)
			}
		}
		b.WriteString(strings.TrimRight(line.String(), " ") + "\n")
	}
}

// wrapped breaks text between words and indents each line. The text may have a server's words, or those of a file.
func wrapped(text, indent string) string {
	var b strings.Builder
	line := indent
	for _, word := range strings.Fields(text) {
		if line != indent && utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) > lineWidth {
			b.WriteString(line + "\n")
			line = indent
		}
		if line != indent {
			line += " "
		}
		line += textfile.Printable(word)
	}
	return b.String() + line + "\n"
}
