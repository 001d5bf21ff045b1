package cli

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock/internal/config"
)

// nodeList is the value of --nodes. The last one that is given counts.
type nodeList struct {
	root       *cobra.Command
	text       string
	replaced   bool // an earlier --nodes had another value
	keysBefore int  // how many keys precede the last --nodes
}

func (l *nodeList) String() string { return l.text }
func (l *nodeList) Type() string   { return "string" }

func (l *nodeList) Set(text string) error {
	l.replaced = l.replaced || l.text != "" && l.text != text
	l.text, l.keysBefore = text, 0
	for _, c := range l.root.Commands() { // only the command that is being parsed has arguments
		l.keysBefore += c.Flags().NArg()
	}
	return nil
}

// parse returns the nodes. A shell splits a list at its blanks, and all parts but the first then arrive as keys. A lock on
// that first part may not exclude clients with the whole list. So parse refuses a list that seems to be a part, and says
// how to write the line if it is intended. It quotes no key, because a part may have a password.
func (l *nodeList) parse(keys []string) ([]string, error) {
	nodes, err := config.Split(l.text)
	if err != nil || len(nodes) == 0 {
		return nodes, err
	}
	if i := slices.IndexFunc(nodes, config.HasPassword); i >= 0 {
		return nil, fmt.Errorf("number %d: every user of this machine can read a password on the command line; "+
			"set %s, or use a config file", i+1, config.PasswordVariables)
	}
	var next string // the key at the place where a shell may have cut the list
	following := l.following(keys)
	if len(following) > 0 {
		next = following[0]
	}
	parts := partsAmong(following, nodes[0])
	endsInComma, areFew := strings.HasSuffix(l.text, ","), len(nodes) < config.UsualNodes
	isNextAList := strings.Contains(next, ",")
	isCut := slices.Contains(parts, next) && (endsInComma || strings.HasPrefix(next, ","))
	hasListAsKey := slices.ContainsFunc(parts, func(key string) bool { return strings.Contains(key, ",") })
	switch {
	case isCut, endsInComma && isNextAList, hasListAsKey, parts != nil && areFew:
		return nil, errors.New("the list seems to be split at a blank, so its other nodes would be taken for keys; " +
			config.ListAdvice + "; if they are keys, put them before --nodes")
	case areFew && l.replaced:
		return nil, errors.New("is given more than once, but only the last would count; " + config.ListAdvice)
	case areFew && endsInComma:
		return nil, errors.New(config.CutList)
	}
	return nodes, nil
}

// following returns the keys after --nodes, but not the last one if the line would then have no key.
func (l *nodeList) following(keys []string) []string {
	if l.keysBefore == 0 && len(keys) > 0 {
		return keys[:len(keys)-1]
	}
	return keys[min(l.keysBefore, len(keys)):]
}

// partsAmong returns the keys that look like parts of a list with this node. After a plain word, such as "deploy" in
// "--nodes a:6379 deploy 10.0.0.5 10.0.0.6", an IP address without a port is an ordinary key.
func partsAmong(keys []string, node string) (parts []string) {
	isAfterWord := false
	for _, key := range keys {
		switch {
		case isAfterWord && net.ParseIP(key) != nil:
		case hasLooseComma(key) || beginsWithNode(key, node):
			parts = append(parts, key)
		case !hostAndPort.MatchString(key) && !strings.Contains(key, ",") && strings.Contains(node, ":"):
			isAfterWord = true
		}
	}
	return parts
}

func hasLooseComma(text string) bool { return strings.Trim(text, ",") != text }

var (
	nodeURL     = regexp.MustCompile(`^(redis|valkey|unix)[a-z+]*:/`)
	hostAndPort = regexp.MustCompile(`:([0-9]+)([/?;\s]|$)`)
)

// beginsWithNode reports whether a list's first entry is a node's URL or an IP address, or has the host of this node or a
// port near its port. Keys such as order:42 have the form host:port too.
func beginsWithNode(list, node string) bool {
	first, _, _ := strings.Cut(list, ",")
	host, _, err := net.SplitHostPort(strings.TrimSuffix(first, "?gate=last"))
	if err != nil {
		return nodeURL.MatchString(first) || net.ParseIP(first) != nil
	}
	return nodeURL.MatchString(first) || net.ParseIP(host) != nil ||
		hostAndPort.MatchString(first) && (strings.HasPrefix(node, host+":") || havePortsNearby(first, node))
}

// havePortsNearby reports whether two addresses have ports like those of servers that are numbered 6379, 6380 and so on.
func havePortsNearby(a, b string) bool {
	const most = 9
	portA, portB := portOf(a), portOf(b)
	return portA != 0 && portB != 0 && max(portA, portB)-min(portA, portB) <= most
}

// portOf returns the first port in an address or URL, or 0.
func portOf(address string) int {
	found := hostAndPort.FindStringSubmatch(address)
	if found == nil {
		return 0
	}
	port, _ := strconv.Atoi(found[1]) // too large a number yields the largest int, which is near no port
	return port
}
