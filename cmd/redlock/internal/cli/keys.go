package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock/internal/config/textfile"
)

// NeedKeys accepts keys as arguments, from least to most of them; most 0 means any number.
func NeedKeys(least, most int) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		switch {
		case c.ArgsLenAtDash() > 0: // without keys before it, -- only allows keys that begin with a dash
			return UsageError(c, c.Name()+" takes no command after --; redlock run does")
		case len(args) < least:
			return UsageError(c, "a key is missing: "+c.UseLine())
		case most > 0 && len(args) > most:
			return UsageError(c, "too many arguments: "+c.UseLine())
		}
		return CheckKeys(c, args)
	}
}

// CheckKeys refuses empty keys and duplicates. The commands that take a lock also refuse keys with
// invisible parts, or that look like a flag. The others accept them, so that any lock can be inspected, renewed and released.
func CheckKeys(c *cobra.Command, keys []string) error {
	seen := make(map[string]bool, len(keys))
	for _, key := range keys {
		switch {
		case key == "":
			return UsageError(c, "a key is empty")
		case textfile.HasInvisible(key) && takesLock(c):
			return UsageError(c, invisibleIn(key))
		case takesLock(c) && hasTypographicDash(key):
			return UsageError(c, fmt.Sprintf("%q begins with a typographic dash, as a flag does that was copied from a web page; "+
				"type flags with plain hyphens", key))
		case seen[key]:
			return UsageError(c, fmt.Sprintf("the key %q is given twice", key))
		}
		seen[key] = true
	}
	return nil
}

func takesLock(c *cobra.Command) bool { return c.Name() == "run" || c.Name() == "acquire" }

// isDash matches the hyphens, dashes and minus signs that editors put in the place of a hyphen.
func isDash(r rune) bool {
	return '\u2010' <= r && r <= '\u2015' || strings.ContainsRune("-\u2212\uFE63\uFF0D", r)
}

// hasTypographicDash finds a flag that would be taken for a key.
func hasTypographicDash(key string) bool { return key[0] != '-' && strings.IndexFunc(key, isDash) == 0 }

// checkFullKeys refuses to lock keys to which the prefix adds invisible parts.
func (a *App) checkFullKeys(s Settings) error {
	for _, key := range a.keys() {
		if takesLock(a.Command) && textfile.HasInvisible(s.Prefix+key) {
			return WrongSettings(fmt.Errorf("%s: %s", s.Where("prefix"), invisibleIn(s.Prefix+key)))
		}
	}
	return nil
}

func invisibleIn(key string) string {
	return fmt.Sprintf("the key %q has a control character, or a blank at one end; remove it, "+
		"or save the file that it comes from with LF line endings", key)
}

// PatternHint returns a hint if one of the keys looks like a pattern, and otherwise "".
func PatternHint(keys ...string) string {
	if !slices.ContainsFunc(keys, func(key string) bool { return strings.Contains(key, "*") }) {
		return ""
	}
	return "a * in a key is not a pattern; redlock status without a KEY lists all locks"
}

// PatternHint is [PatternHint] for the keys of the command that has run.
func (a *App) PatternHint() string { return PatternHint(a.keys()...) }

// Origin is [config.Settings.Origin] for the settings and keys of the command, made fit for a terminal.
func (a *App) Origin() string { return PrintableLine(a.used.Origin(a.keys()...)) }

func (a *App) keys() []string {
	if a.Command == nil || a.Command.Name() == "intact" { // its arguments are codes
		return nil
	}
	args := a.Command.Flags().Args()
	if n := a.Command.ArgsLenAtDash(); n > 0 {
		return args[:n]
	}
	return args
}
