package cli

import (
	"fmt"
	"strings"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/wire"
)

// maxForeignToken is the longest value, in bytes, that passes for the lock of another library.
const maxForeignToken = 128

// WhyData returns why the value of a key on a node may be data and not a lock, such as "it never expires". It returns ""
// for what passes for a lock, and if the node has no value or has not answered.
func WhyData(key string, n redlock.NodeState) string {
	switch {
	case n.Token == "" && n.TTL == 0:
		return ""
	case n.Token == wire.Readers: // even without an expiry, because --token cannot release this marker
		return ""
	case n.TTL < 0:
		return "it never expires"
	case nodeset.IsToken(n.Token):
		return ""
	case n.Token == "":
		return "it is not a token"
	case strings.Contains(n.Token, `"`):
		return "it has a double quote"
	case len(n.Token) > maxForeignToken:
		return fmt.Sprintf("it has over %d bytes", maxForeignToken)
	case strings.Contains(key, wire.GreetingKey):
		return "redlock keeps its own records under this name"
	}
	return ""
}
