package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// output prints text that suits both a terminal and a Markdown document.
type output struct{ io.Writer }

func (out output) printf(format string, args ...any) { _, _ = fmt.Fprintf(out, format, args...) }

func (out output) list(items ...string) {
	for _, item := range items {
		out.printf("- %s\n", item)
	}
}

// A table is printed in Markdown with padded cells, so it suits both a terminal and a document.
type table struct {
	rows   [][]string // the first is the header
	causes []string
}

func (t *table) add(cells ...string) { t.rows = append(t.rows, cells) }

// addCause notes below the table why a row has failures, unless err is nil.
func (t *table) addCause(row string, err error) {
	if err != nil {
		t.causes = append(t.causes, row+" failed with, for one: "+codeSpan(fmt.Sprintf("%.300v", err)))
	}
}

// render aligns the first column left and the figures right.
func (t *table) render(out output) {
	widths := make([]int, len(t.rows[0]))
	for _, row := range t.rows {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell), 3)
		}
	}
	rule := mapped(widths, func(width int) string { return strings.Repeat("-", width-1) + ":" })
	rule[0] = strings.Repeat("-", widths[0])
	for _, row := range slices.Insert(slices.Clone(t.rows), 1, rule) {
		out.printf("| %-*s |", widths[0], row[0])
		for i := 1; i < len(row); i++ {
			out.printf(" %*s |", widths[i], row[i])
		}
		out.printf("\n")
	}
	if len(t.causes) > 0 {
		out.printf("\n") // or Markdown could take a cause for a row
		out.list(t.causes...)
	}
}

// codeSpan shows a text as it is. Line breaks would end a list's line, backticks the span.
func codeSpan(text string) string {
	return "`" + strings.ReplaceAll(strings.Join(strings.Fields(text), " "), "`", "'") + "`"
}
