package config

import (
	"slices"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/config/textfile"
)

// Origin names the keys as the nodes store them, and says where the prefix and the nodes were set:
//
//	full key "app1:job", prefix and nodes from /etc/redlock/config.yaml
//
// Without keys it shows the prefix itself. It returns "" if there is no prefix, the nodes do not
// come from a file, and the keys have no invisible parts.
func (s Settings) Origin(keys ...string) string {
	if s.source == "" {
		return ""
	}
	nodesFromFile := s.source == s.file
	maySurprise := s.Prefix != "" || nodesFromFile || slices.ContainsFunc(keys, textfile.HasInvisible)
	if !maySurprise {
		return ""
	}
	full := make([]string, len(keys))
	for i, key := range keys {
		full[i] = strconv.Quote(s.Prefix + key)
	}
	var text string
	prefix := "prefix"
	switch len(keys) {
	case 0:
		prefix += " " + strconv.Quote(s.Prefix)
	case 1:
		text = "full key " + full[0] + ", "
	default:
		text = "full keys " + strings.Join(full, " ") + ", "
	}
	switch {
	case s.Prefix == "":
		text += "no prefix, "
	case s.prefixSource == s.source:
		text += prefix + " and "
	default:
		text += prefix + " from " + s.prefixSource + ", "
	}
	return text + "nodes from " + s.source
}
