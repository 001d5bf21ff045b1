package wire

import (
	"regexp"
	"slices"
)

// WriteProbe tries the commands with which scripts acquire and renew, and changes nothing.
var WriteProbe = ScriptOf(expand(luaFile("writeprobe")))

// WriteProbeArgs returns a command that changes nothing, but needs the same rights and the same state of the server as an
// acquire or a renewal that was refused. Its TTL is invalid, which a server notices only after it has allowed the write.
// That lets it use the same keys, whereas an ACL may deny any other name, or a Cluster keep it on another shard.
func WriteProbeArgs(refused Command) []any {
	if refused.Args == nil {
		return []any{"set", refused.Set.Key, "", "nx", "px", "never"}
	}
	return WriteProbe.OnKeys(KeysOf(refused.Args))
}

// wrongArgument matches the errors of a healthy server. Kvrocks says "not started as an integer".
var wrongArgument = regexp.MustCompile(`an integer|WRONGTYPE|CROSSSLOT`)

// PassesWriteProbe reports whether the reply to [WriteProbeArgs] shows that the server accepts locks.
func PassesWriteProbe(reply Value) bool {
	if reply.Kind != List {
		return wrongArgument.MatchString(reply.Text)
	}
	return !slices.ContainsFunc(reply.List, func(v Value) bool { return !wrongArgument.MatchString(v.Text) })
}
