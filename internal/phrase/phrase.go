// Package phrase has the parts of messages that depend on who reads them. A program that uses the library sets options in Go,
// whereas the users of the command and of bench have flags, variables and a config file.
//
// A phrase is an error, so a message can wrap it with %w, and code that decides by it uses errors.Is. Do not print a phrase
// into a package's variable, because that happens before a tool has chosen its audience.
package phrase

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Audience is who reads the messages of this process.
type Audience uint8

const (
	Library Audience = iota
	Command
	Bench
)

var audience Audience

// Choose sets the audience, which is Library until then. A tool calls it before it does anything else.
func Choose(a Audience) { audience = a }

// Phrase has a text for each audience. Bench has that of the command unless it has its own.
type Phrase struct{ library, command, bench string }

func (p *Phrase) Error() string {
	return [...]string{Library: p.library, Command: p.command, Bench: cmp.Or(p.bench, p.command)}[audience]
}

// Duration is a time in a message. The tools leave out its parts that are zero, as their users do: 2m instead of 2m0s.
type Duration time.Duration

func (d Duration) String() string {
	if audience == Library {
		return time.Duration(d).String()
	}
	return Short(time.Duration(d))
}

// Short returns the text of d without the parts at its end that are zero.
func Short(d time.Duration) string {
	text := d.String()
	if d == 0 || d%time.Minute != 0 {
		return text
	}
	if d%time.Hour == 0 {
		return strings.TrimSuffix(text, "0m0s")
	}
	return strings.TrimSuffix(text, "0s")
}

// Set tells how to give a setting this value.
func Set(setting *Phrase, value Duration) string {
	if audience == Library {
		return setting.Error() + "(" + value.String() + ")"
	}
	return setting.Error() + " " + value.String()
}

// Node names the node at index i of a list that the user has given.
func Node(i int) string {
	if audience == Library {
		return "urls[" + strconv.Itoa(i) + "]"
	}
	return "number " + strconv.Itoa(i+1)
}

var plainArgument = regexp.MustCompile(`^[\w/][\w/.:=+-]*$`)

// Argument quotes a part of a line that users paste into sh or PowerShell. slog escapes double quotes, so those are only for
// a text with an apostrophe, which the two shells escape in different ways.
func Argument(text string) string {
	if plainArgument.MatchString(text) {
		return text
	}
	if strings.Contains(text, "'") && !strings.ContainsAny(text, "\"$`!") {
		return `"` + text + `"`
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// Invalid is the error for a setting whose value is refused.
type Invalid struct {
	Setting *Phrase
	Why     error
}

func (e Invalid) Error() string { return "redlock: " + e.Setting.Error() + ": " + e.Why.Error() }
