package config

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/redlock-go/redlock/internal/textfile"
)

// outerLines matches the last line ending, and blank lines before and after the text.
var outerLines = regexp.MustCompile(`^\s*[\r\n]|[\r\n]\s*$`)

// password takes the password from the environment, or from a file named there, which is how
// containers provide secrets.
func (from Sources) password(s *Settings) error {
	if name := from.Getenv("REDLOCK_USERNAME"); name != "" {
		s.Username = name
		delete(s.lines, "username")
	}
	text := from.Getenv("REDLOCK_PASSWORD")
	file := from.Getenv("REDLOCK_PASSWORD_FILE")
	switch {
	case text != "":
		s.Password = text
		s.passwordSource = "REDLOCK_PASSWORD"
		delete(s.lines, "password")
	case file != "":
		delete(s.lines, "password")
		content, err := os.ReadFile(file)
		if err != nil {
			return fmt.Errorf("REDLOCK_PASSWORD_FILE: %w", err)
		}
		s.Password = string(outerLines.ReplaceAll(textfile.UTF8(content), nil))
		s.passwordSource = file
		if s.Password == "" {
			return fmt.Errorf("REDLOCK_PASSWORD_FILE: %s is empty", file)
		}
	}
	return nil
}

// passwordHint says what is suspicious about a password that the nodes have refused, or returns "".
// Any of these can be part of a real password, so they are neither removed nor refused beforehand.
func (s Settings) passwordHint() string {
	var what string
	switch p := s.Password; {
	case !utf8.ValidString(p):
		what = "is not valid UTF-8"
	case strings.ContainsAny(p, "\r\n"):
		what = "contains a line break"
	case textfile.HasInvisible(p): // cmd.exe writes the space of "echo secret > file"
		what = "has a blank at one end, or a control character"
	case strings.TrimLeft(p, quotes) != p && strings.TrimRight(p, quotes) != p:
		what = "includes the quotes around it"
	default:
		return ""
	}
	return "the password in " + s.passwordSource + " " + what
}
