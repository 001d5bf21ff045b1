package config

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/redlock-go/redlock/internal/transport/address"
)

// PasswordAdvice says where the tools want a password that was given with the nodes.
const PasswordAdvice = "put the password in REDLOCK_PASSWORD"

// ListAdvice says how to write a list of nodes so that no shell splits it.
const ListAdvice = "give all nodes in one list, without blanks or a final comma"

// UsualNodes is the smallest number of nodes that survives a failure. A shorter list is more likely to be a part of one.
const UsualNodes = 3

// CutList follows the name of a setting that has what a shell, or Environment= in a systemd unit, leaves of "a, b, c".
const CutList = "ends in a comma, so further nodes may have been cut off at a blank; " + ListAdvice

// Split takes a list apart. It may come from a file of variables: commas, spaces and line ends
// separate elements, and some are empty. Errors give an element's number and not its text, which
// may hold a password.
func Split(list string) ([]string, error) {
	if err := address.RefuseConnectionString(list, PasswordAdvice); err != nil {
		return nil, err
	}
	elements := elementsOf(list)
	for i, e := range elements {
		if problem := misspelt(e); problem != "" {
			return nil, fmt.Errorf("number %d %s", i+1, problem)
		}
	}
	return elements, nil
}

func elementsOf(list string) []string {
	elements := address.Split(list, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	return slices.DeleteFunc(elements, func(e string) bool { return e == "" })
}

const quotes = "\"'`“”‘’"

// misspelt says how the name of a node is wrong; "" if nothing is, or if the library has to
// judge a URL.
func misspelt(node string) string {
	first, _ := utf8.DecodeRuneInString(node)
	last, _ := utf8.DecodeLastRuneInString(node)
	bare, _, badMark := address.CutMark(node)
	switch {
	case strings.ContainsRune(quotes, first):
		return "begins with a quotation mark; give the list without quotes"
	case strings.ContainsRune(quotes, last):
		return "ends with a quotation mark; give the list without quotes"
	case first == '-':
		return "begins with a dash; in a YAML list, align the dashes and put a space after each"
	case strings.Trim(node, "0123456789") == "":
		return "is a bare number; write host:port, without a space after the colon"
	case address.HasScheme(node):
		return ""
	case badMark != nil:
		return "is not host:port; " + badMark.Error()
	case strings.Contains(node, ";"):
		return "has a semicolon; separate the nodes by commas"
	case strings.Count(node, "[") != strings.Count(node, "]"):
		return "has a single bracket; give the list without brackets"
	case strings.Contains(bare, "?"):
		return "has parameters but no scheme, such as redis://, or rediss:// for TLS; a URL has one host, " +
			"and takes those of further Sentinels or servers of a Cluster as ?addr=host:port&addr=host:port"
	case strings.Contains(bare, "="):
		return "is not host:port; REDLOCK_PASSWORD is for the password"
	}
	u, err := url.Parse("redis://" + node)
	if err != nil || !isPlainHost(u) {
		return "is not host:port"
	}
	if u.Port() != "" && !isPort(u.Port()) {
		return "has no port from 1 to 65535"
	}
	return ""
}

// isPlainHost reports whether a URL has a host, and no other path than the number of a database.
func isPlainHost(u *url.URL) bool {
	return u.Hostname() != "" && strings.Trim(u.Path, "/0123456789") == ""
}

func isPort(text string) bool {
	port, err := strconv.Atoi(text)
	return err == nil && 1 <= port && port <= 65535
}

// url completes the name of a node to a URL, and tells which of its passwords can change. A name that cannot be parsed
// is left to the library, whose errors do not show it.
func (s Settings) url(node string) (full string, secrets address.Secrets) {
	switch {
	case address.HasScheme(node):
	case s.wantsTLS():
		node = "rediss://" + node
	default:
		node = "redis://" + node
	}
	u, err := url.Parse(node)
	if err != nil {
		return node, secrets
	}
	if s.Password != "" && !hasDataPassword(u) {
		setDataPassword(u, s.Username, s.Password)
		node, secrets.Password = u.String(), s.passwordFrom.latest
	}
	if s.SentinelPassword != "" && address.IsSentinelSet(u) && !hasSentinelPassword(u) {
		setLogin(u, s.SentinelUsername, s.SentinelPassword)
		node, secrets.SentinelPassword = u.String(), s.sentinelPasswordFrom.latest
	}
	return node, secrets
}
