package address

import (
	"cmp"
	"net/url"
	"strings"
	"unicode/utf8"
)

// HasScheme reports whether a node is given as a URL, and not as host:port.
func HasScheme(node string) bool {
	return strings.Contains(node, "://") || strings.HasPrefix(node, "unix:/")
}

// SetPassword puts a password into a URL, and the username unless the URL has one.
func SetPassword(u *url.URL, username, password string) {
	if u.User == nil && u.Host == "" { // after credentials, Parse would suspect an @ of ending the password
		u.RawPath = strings.ReplaceAll(u.EscapedPath(), "@", "%40")
	}
	u.User = url.UserPassword(cmp.Or(u.User.Username(), username), password)
}

// Split cuts a list of nodes at each separator, except within the password of a URL. Elements may be empty. A
// separator counts as part of a password if the URL before it is incomplete, and an @ follows before the next URL.
func Split(list string, isSeparator func(rune) bool) (nodes []string) {
	for {
		end := endOfFirst(list, isSeparator)
		nodes = append(nodes, list[:end])
		if end == len(list) {
			return nodes
		}
		_, size := utf8.DecodeRuneInString(list[end:])
		list = list[end+size:]
	}
}

func endOfFirst(list string, isSeparator func(rune) bool) int {
	nextSeparator := func(from int) int {
		if i := strings.IndexFunc(list[from:], isSeparator); i >= 0 {
			return from + i
		}
		return len(list)
	}
	end := nextSeparator(0)
	if first := strings.TrimSpace(list[:end]); !HasScheme(first) || isComplete(first) {
		return end
	}
	beforeNextURL, _, _ := strings.Cut(list[end:], "://")
	if at := strings.LastIndex(beforeNextURL, "@"); at >= 0 {
		return nextSeparator(end + at)
	}
	return end
}

// isComplete reports whether a URL is valid, and unlikely to be the start of a longer one.
func isComplete(raw string) bool {
	_, err := parse(raw)
	return err == nil && !strings.Contains(raw, "#") && !strings.HasSuffix(raw, "@")
}
