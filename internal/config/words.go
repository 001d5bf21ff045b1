package config

import (
	"regexp"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/wire"
)

// LibraryAdvice has pairs for [NewWording]: advice of the library that is the same for all tools, and their words for it.
var LibraryAdvice = slices.Concat(sentinelAdvice, []string{
	wire.CheckPassword, CheckPassword,
	" (" + wire.TrustCertificate + ")", "", // Settings.Explain names the setting
	", or give a failover client to New", "",
	", or give a ClusterClient to New", "",
	"New takes no mark; ", "",
	wire.ReloadCertificate, "replace its file, which new connections read again",
	"Lockers that are never closed", "programs that never close them",
	"a nested call of Do needs Reentrant; otherwise that lock's work is slow, or its Release is missing", "that lock's work is slow",
})

const (
	quotedText = `"(?:[^"\\]|\\.)*"`

	// othersText matches what the library's messages have from users and servers: keys, owners and replies.
	othersText = quotedText + `|held by [^\s;]+|ERR [^;(]*`

	// wholeWord takes all of a path or a node's name, so that no part of it counts as a word.
	wholeWord = `[^\s(),;"]+`
)

var (
	quoted     = regexp.MustCompile(quotedText)
	optionCall = regexp.MustCompile(`^(With\w+)\(([^()]*)\)$`)

	// roundTime matches durations as Go prints them, with parts that are zero: 2m0s, 8784h0m0s.
	roundTime = regexp.MustCompile(`^-?\d+(h0m|h\d+m|m)0s$`)
)

// WithoutQuoted returns a message without its quoted parts, so that a search in it does not find the words of a key.
func WithoutQuoted(text string) string { return quoted.ReplaceAllString(text, `""`) }

// Wording says the library's messages in the words of a tool. It is safe for concurrent use.
type Wording struct {
	ours  map[string]string
	parts *regexp.Regexp
}

// NewWording takes pairs: a word or a phrase of the library, and what the tool says in its place.
func NewWording(pairs ...string) Wording {
	ours := make(map[string]string)
	var parts []string
	for pair := range slices.Chunk(pairs, 2) {
		ours[pair[0]] = pair[1]
		if strings.ContainsAny(pair[0], " (") {
			parts = append(parts, regexp.QuoteMeta(pair[0]))
		}
	}
	parts = append(parts, othersText, `With\w+\([^()]*\)`, wholeWord)
	return Wording{ours, regexp.MustCompile(strings.Join(parts, "|"))}
}

// Of rewords a message, and shortens its round durations. It replaces only whole words, and none in the text of others.
func (w Wording) Of(message string) string { return w.parts.ReplaceAllStringFunc(message, w.ofPart) }

func (w Wording) ofPart(part string) string {
	if ours, found := w.ours[part]; found {
		return ours
	}
	if call := optionCall.FindStringSubmatch(part); call != nil && w.ours[call[1]] != "" {
		return w.ours[call[1]] + " " + w.Of(call[2])
	}
	if word := strings.TrimRight(part, ":."); word != part {
		return w.ofPart(word) + part[len(word):]
	}
	if roundTime.MatchString(part) {
		return strings.Replace(strings.TrimSuffix(part, "0s"), "h0m", "h", 1)
	}
	return part
}
