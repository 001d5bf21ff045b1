package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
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
// invisible parts. The others accept them, so that any lock can be inspected, renewed and released.
func CheckKeys(c *cobra.Command, keys []string) error {
	for i, key := range keys {
		switch {
		case key == "":
			return UsageError(c, "a key is empty")
		case hasInvisible(key) && takesLock(c):
			return UsageError(c, invisibleIn(key))
		case slices.Contains(keys[:i], key):
			return UsageError(c, fmt.Sprintf("the key %q is given twice", key))
		}
	}
	return nil
}

func takesLock(c *cobra.Command) bool { return c.Name() == "run" || c.Name() == "acquire" }

// checkFullKeys refuses to lock keys to which the prefix adds invisible parts.
func (a *App) checkFullKeys(s Settings) error {
	for _, key := range a.keys() {
		if takesLock(a.Command) && hasInvisible(s.Prefix+key) {
			return WrongSettings(fmt.Errorf("%s: %s", s.where("prefix"), invisibleIn(s.Prefix+key)))
		}
	}
	return nil
}

// hasInvisible reports whether text has a control character, or a blank at either end.
func hasInvisible(text string) bool {
	blank := func(r rune) bool { return unicode.IsSpace(r) || r == '\uFEFF' || r == '\u200B' }
	return strings.ContainsFunc(text, unicode.IsControl) || strings.TrimFunc(text, blank) != text
}

func invisibleIn(key string) string {
	what := "begins or ends with a blank; remove it"
	switch {
	case strings.HasSuffix(key, "\r"):
		what = "ends with a carriage return; save the file that it comes from with LF line endings"
	case strings.ContainsFunc(key, unicode.IsControl):
		what = "contains a control character; remove it"
	}
	return fmt.Sprintf("the key %q %s", key, what)
}

// Origin names the keys as the nodes store them, and says where the prefix and the nodes were set:
//
//	full key "app1:job", prefix and nodes from /etc/redlock/config.yaml
//
// Without keys it shows the prefix itself. It returns "" if there is no prefix, the nodes do not
// come from a file, and the keys have no invisible parts.
func (s Settings) Origin(keys ...string) string {
	if s.Prefix == "" && s.source != s.file && !slices.ContainsFunc(keys, hasInvisible) || s.source == "" {
		return ""
	}
	full := make([]string, len(keys))
	for i, key := range keys {
		full[i] = strconv.Quote(s.Prefix + key)
	}
	text, prefix := "", "prefix"
	switch len(keys) {
	case 0:
		prefix += " " + strconv.Quote(s.Prefix)
	case 1:
		text = "full key " + full[0] + ", "
	default:
		text = "full keys " + strings.Join(full, " ") + ", "
	}
	switch {
	case s.Prefix == "":
		text += "no prefix, "
	case s.prefixSource == s.source:
		text += prefix + " and "
	default:
		text += prefix + " from " + s.prefixSource + ", "
	}
	return PrintableLine(text + "nodes from " + s.source)
}

// Origin is [Settings.Origin] for the settings and keys of the command that has run.
func (a *App) Origin() string { return a.used.Origin(a.keys()...) }

func (a *App) keys() []string {
	if a.Command == nil {
		return nil
	}
	args := a.Command.Flags().Args()
	if n := a.Command.ArgsLenAtDash(); n > 0 {
		return args[:n]
	}
	return args
}
