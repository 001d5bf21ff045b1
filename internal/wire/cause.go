package wire

import "strings"

// causes sorts errors by their text, because neither servers nor all layers below keep types. The
// first match decides.
var causes = []struct {
	name    string
	phrases []string
}{
	{"auth", []string{"noauth", "wrongpass", "password", "credentials provider", "'auth'", "`auth`"}},
	{"permission", []string{"noperm", "acl failure", "user executing the script"}},
	{"replica", []string{"readonly ", "masterdown "}},
	{"full", []string{"out of memory", "nearly full", "max number of clients"}},
	{"loading", []string{"still loading"}},
	{"duplicate", []string{"the same server as"}},
	{"tls", []string{"tls: ", "x509: ", ": the node speaks tls"}},
	{"timeout", []string{"no answer", "not connected within", "timed out", "i/o timeout"}},
	{"unreachable", []string{"dial ", "connection ", "eof", "broken pipe", "closed pipe"}},
}

// Cause names the reason for a node's error in one word: that of one of the causes, or "other". It returns "" for nil.
func Cause(err error) string {
	if err == nil {
		return ""
	}
	text := strings.ToLower(err.Error())
	for _, cause := range causes {
		for _, phrase := range cause.phrases {
			if strings.Contains(text, phrase) {
				return cause.name
			}
		}
	}
	return "other"
}
