package config

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/redlock-go/redlock/internal/transport/address"
)

// PasswordVariables names the places for a password that was given on the command line.
const PasswordVariables = "REDLOCK_PASSWORD, or REDLOCK_SENTINEL_PASSWORD for the Sentinels' own"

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
	elements := elementsOf(list)
	for i, node := range elements {
		if bare, _, badMark := address.CutMark(node); !mayBeNode(bare) {
			return nil, fmt.Errorf("number %d: %w; separate nodes by commas, without quotes, brackets or blanks, and move any options into URLs",
				i+1, cmp.Or(badMark, address.Malformed()))
		}
	}
	return elements, nil
}

func elementsOf(list string) []string {
	elements := address.Split(list, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	return slices.DeleteFunc(elements, func(e string) bool { return e == "" })
}

const quotes = "\"'`“”‘’"

// mayBeNode reports whether the library can judge an element of a list. It would take the 6379 of "host: 6379" for a host, an
// empty host for localhost, and the end of "password=a@b" for a host, which errors would show.
func mayBeNode(node string) bool {
	if strings.Trim(node, quotes) != node || strings.HasPrefix(node, "-") || strings.Trim(node, "0123456789") == "" {
		return false
	}
	u, err := url.Parse("redis://" + node)
	return address.HasScheme(node) || err == nil && u.Hostname() != "" && !strings.ContainsAny(node, "?=;")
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
