package wire

import (
	"regexp"
	"strings"
)

// causes sorts errors by their text, because neither servers nor all layers below keep types. The
// first match decides.
var causes = []struct {
	name    string
	phrases []string
}{
	{"duplicate", []string{"the same server as"}}, // first, because the name of a node follows
	{"auth", []string{"noauth", "wrongpass", "password", "credentials provider", "'auth'", "`auth`"}},
	{"permission", []string{"noperm", "acl failure", "user executing the script"}},
	{"replica", []string{"readonly ", "masterdown "}},
	{"full", []string{"out of memory", "nearly full", "is evicting", "max number of clients"}},
	{"loading", []string{"still loading"}},
	{"tls", []string{"tls: ", "x509: ", ": the node speaks tls"}},
	{"timeout", []string{"no answer", "not connected within", "timed out", "i/o timeout"}},
	{"unreachable", []string{"dial ", "connection ", "eof", "broken pipe", "closed pipe"}},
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
	text := chosenText.ReplaceAllString(strings.ToLower(err.Error()), " ")
	for _, cause := range causes {
		for _, phrase := range cause.phrases {
			if strings.Contains(text, phrase) {
				return cause.name
			}
		}
	}
	return "other"
}
