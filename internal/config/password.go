package config

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/redlock-go/redlock/internal/config/textfile"
)

// Variables are the environment variables with the nodes and their logins.
var Variables = []string{
	"REDLOCK_NODES", "REDLOCK_USERNAME", "REDLOCK_PASSWORD", "REDLOCK_PASSWORD_FILE",
	"REDLOCK_SENTINEL_USERNAME", "REDLOCK_SENTINEL_PASSWORD", "REDLOCK_SENTINEL_PASSWORD_FILE",
}

// passwordOrigin is where a password comes from.
type passwordOrigin struct {
	source string        // for messages: the path of a file, or the name of a variable
	latest func() string // reads that file again; nil if the password cannot change
}

// login points to the settings of the servers' login, or of the Sentinels'.
type login struct {
	prefix             string // of the names of its settings
	username, password *string
	origin             *passwordOrigin
}

func (s *Settings) logins() []login {
	return []login{
		{"", &s.Username, &s.Password, &s.passwordFrom},
		{"sentinel-", &s.SentinelUsername, &s.SentinelPassword, &s.sentinelPasswordFrom},
	}
}

// variableOf returns the environment variable that overrides a setting.
func variableOf(setting string) string {
	return "REDLOCK_" + strings.ToUpper(strings.ReplaceAll(setting, "-", "_"))
}

// takeLogin lets the environment override a login of the config file. It may also name a file with the password, which
// is how containers provide secrets.
func (from Sources) takeLogin(s *Settings, l login) (err error) {
	if name := from.Getenv(variableOf(l.prefix + "username")); name != "" {
		*l.username = name
	}
	setting := l.prefix + "password"
	variable := variableOf(setting)
	file, configFile := from.Getenv(variable+"_FILE"), s.file
	var read func() (string, error)
	switch text := from.Getenv(variable); {
	case text != "":
		*l.password, l.origin.source = text, variable
		return nil
	case file != "":
		read = func() (string, error) { return readPassword(variable+"_FILE", file) }
		if *l.password, err = read(); err != nil {
			return err
		}
	case *l.password != "":
		file = configFile
		read = func() (string, error) { return readSetting(configFile, setting) }
	default:
		return nil
	}
	l.origin.source = file
	if canReadAgain(file) {
		l.origin.latest = readAgain(*l.password, read, from.WarnLater)
	}
	return nil
}

// outerLines matches the last line ending, and blank lines before and after the text.
var outerLines = regexp.MustCompile(`^\s*[\r\n]|[\r\n]\s*$`)

func readPassword(variable, file string) (string, error) {
	content, err := readNamed(file)
	if err != nil {
		return "", fmt.Errorf("%s: %w", variable, err)
	}
	password := string(outerLines.ReplaceAll(textfile.UTF8(content), nil))
	if password == "" {
		return "", fmt.Errorf("%s: %s is empty", variable, file)
	}
	if strings.Contains(password, "\x00") {
		return "", fmt.Errorf("%s: %s has zero bytes, as in UTF-32 or in UTF-16 without a byte order mark; "+
			"save the file as plain text in UTF-8", variable, file)
	}
	return password, nil
}

// readSetting returns one password from a config file.
func readSetting(file, setting string) (string, error) {
	s, _, err := Sources{File: file, Warn: func(string) {}}.readFile() // Load has already given the warnings
	if err != nil {
		return "", err
	}
	password := *s.fields()[setting].(*string)
	if password == "" {
		return "", fmt.Errorf("config file %s: %s is missing", file, setting)
	}
	return password, nil
}

// hint says what is suspicious about a password that was refused, or returns "". Any of these can be part of a real
// password, so they are neither removed nor refused beforehand.
func (o passwordOrigin) hint(password string) string {
	if o.latest != nil {
		password = o.latest()
	}
	isQuoted := strings.TrimLeft(password, quotes) != password && strings.TrimRight(password, quotes) != password
	isDamaged := strings.ContainsRune(password, utf8.RuneError) // invalid bytes, or what is left of damaged UTF-16
	if !isQuoted && !isDamaged && !textfile.HasInvisible(password) && !anyVariable.MatchString(password) {
		return ""
	}
	return "the password in " + o.source + " is used literally, with any quotes, variables, line breaks and blanks, and as UTF-8"
}
