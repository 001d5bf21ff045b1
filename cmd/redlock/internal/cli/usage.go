package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// width is the width of help texts.
const width = 100

// WriteHelp prints --help: one sentence, the command line, examples, commands and flags, and then the details in Long.
func WriteHelp(w io.Writer, c *cobra.Command) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s.\n\nUsage:\n  %s\n", c.Short, c.UseLine())
	if c.Example != "" {
		fmt.Fprintf(&b, "\nExamples:\n%s\n", c.Example)
	}
	if c.HasAvailableSubCommands() {
		b.WriteString("\nCommands:\n")
		for _, sub := range c.Commands() {
			if sub.IsAvailableCommand() {
				fmt.Fprintf(&b, "  %-12s%s\n", sub.Name(), sub.Short)
			}
		}
	}
	if c.HasAvailableLocalFlags() {
		b.WriteString("\nFlags:\n" + describe(c.LocalFlags()))
	}
	if c.HasAvailableInheritedFlags() {
		fmt.Fprintf(&b, "\nFlags for the nodes (see %s --help):\n%s", c.Root().Name(), names(c.InheritedFlags()))
	}
	if c.Long != "" {
		b.WriteString("\n" + strings.TrimSpace(c.Long) + "\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// describe lists flags, each with its text beside it.
func describe(flags *pflag.FlagSet) string {
	const indent = 28
	var b strings.Builder
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		value, text := pflag.UnquoteUsage(f)
		name := "      --" + f.Name
		if f.Shorthand != "" {
			name = "  -" + f.Shorthand + ", --" + f.Name
		}
		if f.Value.Type() != "bool" {
			name += " " + strings.NewReplacer("duration", "time", "int", "number").Replace(value)
		}
		switch f.DefValue {
		case "", "0", "0s", "false", "[]": // the text describes the default
		default:
			text += " (default " + f.DefValue + ")"
		}
		if len(name) > indent-2 {
			b.WriteString(name + "\n")
			name = ""
		}
		b.WriteString(Wrapped(width, fmt.Sprintf("%-*s", indent, name), strings.Repeat(" ", indent), text))
	})
	return b.String()
}

func names(flags *pflag.FlagSet) string {
	var all []string
	flags.VisitAll(func(f *pflag.Flag) { all = append(all, "--"+f.Name) })
	return Wrapped(width, "  ", "  ", strings.Join(all, " "))
}

// Wrapped breaks a text into lines of at most so many columns. The first begins with head, the others with
// margin. A word is split only if it is longer than a line.
func Wrapped(columns int, head, margin, text string) string {
	var b strings.Builder
	line := head
	for word := range strings.FieldsSeq(text) {
		for part := range slices.Chunk([]rune(word), columns-len(margin)) {
			if utf8.RuneCountInString(line)+len(part) > columns {
				b.WriteString(strings.TrimRight(line, " ") + "\n")
				line = margin
			}
			line += string(part) + " "
		}
	}
	return b.String() + strings.TrimRight(line, " ") + "\n"
}
