package wire

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/phrase"
)

// causes sorts errors by the facts that we have put into them, and by the words of servers, of go-redis and of the standard
// library, which keep no types. The first match decides.
var causes = []struct {
	name  string
	facts []error
	words []string
}{
	{"duplicate", []error{ErrDuplicate}, nil},
	{"auth", []error{ErrProvider, phrase.DropSentinelPassword}, []string{"noauth", "wrongpass", "password", "'auth'", "`auth`"}},
	{"permission", nil, []string{"noperm", "acl failure", "user executing the script"}},
	{"replica", nil, []string{"readonly ", "masterdown "}},
	{"full", []error{ErrFull}, []string{": oom ", "max number of clients"}},
	{"loading", []error{ErrLoading}, []string{": loading "}},
	{"tls", []error{ErrSpeaksTLS}, []string{"tls: ", "x509: "}},
	{"timeout", []error{ErrNoAnswer, ErrTimedOut}, []string{"i/o timeout", string(ErrNoAnswer), string(ErrTimedOut)}},
	{"unreachable", nil, []string{"dial ", "connection ", "eof", "broken pipe", "closed pipe"}},
}

// chosenText matches the parts of an error, in lower case, that users have chosen. They must not decide its cause: a node
// at /run/password-reset/redis.sock that is down has not refused a password.
var chosenText = regexp.MustCompile(strings.Join([]string{
	`\bunix (.*: (connect|read|write): |.*?: )`,      // the path of a socket
	`\b(lookup|look-up of) \S+|\S+:\d+\S*`,           // a host
	`certificate is (not )?valid for .*`,             // the hosts in a certificate
	`"(\\.|[^"\\])*"|\(it knows .*?\)`,               // a quoted name or reply, and the names that a Sentinel knows
	`to access the '.*' key|args beginning with: .*`, // a key
}, "|"))

// Cause names the reason for a node's error in one word: that of one of the causes, or "other". It returns "" for nil.
func Cause(err error) string {
	if err == nil {
		return ""
	}
	text := ": " + chosenText.ReplaceAllString(strings.ToLower(err.Error()), " ")
	for _, cause := range causes {
		if slices.ContainsFunc(cause.facts, func(fact error) bool { return errors.Is(err, fact) }) ||
			slices.ContainsFunc(cause.words, func(word string) bool { return strings.Contains(text, word) }) {
			return cause.name
		}
	}
	return "other"
}
