package address

import (
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"
)

// HasScheme reports whether a node is given as a URL, and not as host:port.
func HasScheme(node string) bool {
	return strings.Contains(node, "://") || strings.HasPrefix(node, "unix:/")
}

// IsSentinelSet reports whether a URL names a Sentinel set.
func IsSentinelSet(u *url.URL) bool {
	_, k := splitScheme(u.Scheme)
	return k == sentinelSet
}

// HasParameter reports whether a URL has a parameter with this name, even if its value is invalid.
func HasParameter(u *url.URL, name string) bool {
	return slices.ContainsFunc(parametersOf(u.RawQuery), func(p parameter) bool { return p.name == name })
}

// Split cuts a list of nodes at each separator, except within the password of a URL. Elements may be empty. A
// separator counts as part of a password if the URL before it is incomplete, and an @ follows before the next URL.
// A Sentinel URL extends at least to its parameters, so that a list of hosts in it stays together and gets one error.
// If its last parameter is the password, it extends to the next URL.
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

// endOfFirst returns the length of the first element of a list, by the rules of [Split].
func endOfFirst(list string, isSeparator func(rune) bool) int {
	nextSeparator := func(from int) int {
		if i := strings.IndexFunc(list[from:], isSeparator); i >= 0 {
			return from + i
		}
		return len(list)
	}
	end := nextSeparator(0)
	if isSentinelURL(strings.TrimSpace(list[:end])) {
		scheme, rest, _ := strings.Cut(list, "://")
		rest, _, _ = strings.Cut(rest, "://")
		if query := strings.Index(rest, "?"); query >= 0 {
			end = nextSeparator(len(scheme+"://") + query)
		}
	}
	first := strings.TrimSpace(list[:end])
	// Only a URL may search for the next URL, or each host:port of a long list would read the whole rest.
	if !strings.Contains(first, "://") || !isOpenEnded(first) && isComplete(first) {
		return end
	}
	beforeNextURL, _, urlFollows := strings.Cut(list[end:], "://")
	if isOpenEnded(first) {
		if !urlFollows {
			return len(strings.TrimRightFunc(list, isSeparator))
		}
		return end + len(trimLastElement(beforeNextURL, isSeparator))
	}
	if at := strings.LastIndex(beforeNextURL, "@"); at >= 0 {
		return nextSeparator(end + at)
	}
	return end
}

func isSentinelURL(raw string) bool {
	scheme, _, isURL := strings.Cut(raw, "://")
	_, k := splitScheme(scheme)
	return isURL && k == sentinelSet
}

// isOpenEnded reports whether raw is a Sentinel URL that may go on after a separator: it has no parameters, or password is last.
func isOpenEnded(raw string) bool {
	endsWithPassword := strings.HasPrefix(raw[strings.LastIndexAny(raw, "?&")+1:], "password=")
	return isSentinelURL(raw) && (endsWithPassword || !strings.Contains(raw, "?"))
}

func trimLastElement(list string, isSeparator func(rune) bool) string {
	list = strings.TrimRightFunc(list, func(r rune) bool { return !isSeparator(r) })
	return strings.TrimRightFunc(list, isSeparator)
}

// isComplete reports whether a URL is valid, and unlikely to be the start of a longer one.
func isComplete(raw string) bool {
	if _, err := parse(raw); err != nil {
		return false
	}
	return !strings.Contains(raw, "#") && !strings.HasSuffix(raw, "@")
}
