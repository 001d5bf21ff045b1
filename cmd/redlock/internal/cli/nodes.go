package cli

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/config"
)

// nodeList is the value of --nodes. The last one that is given counts.
type nodeList struct {
	text     string
	replaced bool // an earlier --nodes had another value
}

func (l *nodeList) String() string { return l.text }
func (l *nodeList) Type() string   { return "string" }

func (l *nodeList) Set(text string) error {
	l.replaced = l.replaced || l.text != "" && l.text != text
	l.text = text
	return nil
}

// parse returns the nodes. A shell tears a list at its blanks, and all parts but the first then arrive as keys. A lock on
// that first part would not exclude clients with the whole list, so parse refuses a torn list, and warns if it may be one.
// It quotes no key, because a part may have a password.
func (l *nodeList) parse(keys []string, warn func(text string)) ([]string, error) {
	nodes, err := config.Split(l.text)
	if err != nil || len(nodes) == 0 {
		return nodes, err
	}
	if i := slices.IndexFunc(nodes, config.HasPassword); i >= 0 {
		return nil, fmt.Errorf("number %d: every user of this machine can read a password on the command line; "+
			"set %s, or use a config file", i+1, config.PasswordVariable(nodes[i]))
	}
	isPart := func(key string) bool { return hasLooseComma(key) || looksLikeNode(key, nodes[0]) }
	hasPart := len(keys) > 1 && slices.ContainsFunc(keys, isPart)
	switch {
	case hasPart && (strings.HasSuffix(l.text, ",") || strings.HasPrefix(keys[0], ",")):
		return nil, errors.New("the list is torn at a blank, so its other nodes would be taken for keys; " + config.ListAdvice)
	case len(nodes) > 1:
	case l.replaced:
		warn("only the last --nodes counts, so one node is used; " + config.ListAdvice)
	case hasPart:
		warn("--nodes has only one node, and a key looks like another; " + config.ListAdvice)
	case strings.HasSuffix(l.text, ","):
		warn("--nodes " + config.CutListWarning)
	}
	return nodes, nil
}

func hasLooseComma(text string) bool { return strings.Trim(text, ",") != text }

var nodeURL = regexp.MustCompile(`^(redis|valkey|unix)[a-z+]*:/`)

// looksLikeNode reports whether a key is a node's URL or an IP address, or has the host or the port of this node. Keys such
// as order:42 have the form host:port too.
func looksLikeNode(key, node string) bool {
	host, port, err := net.SplitHostPort(strings.TrimSuffix(key, "?gate=last"))
	if err != nil {
		return nodeURL.MatchString(key) || net.ParseIP(key) != nil
	}
	return nodeURL.MatchString(key) || net.ParseIP(host) != nil ||
		strings.HasPrefix(node, host+":") || strings.HasSuffix(node, ":"+port)
}
