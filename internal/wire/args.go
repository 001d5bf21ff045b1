package wire

import (
	"crypto/fips140"
	"crypto/sha1"
	"encoding/hex"
	"strings"
	"time"
)

// Script is a Lua script, and the name under which a node caches it.
type Script struct {
	Body string
	SHA  string // SHA-1 in hex, for EVALSHA; security does not depend on it
}

// ScriptOf names a script.
func ScriptOf(body string) Script {
	var sum [sha1.Size]byte
	fips140.WithoutEnforcement(func() { sum = sha1.Sum([]byte(body)) }) // GODEBUG=fips140=only would panic
	return Script{Body: body, SHA: hex.EncodeToString(sum[:])}
}

// OnKeys calls the script with the keys and no other arguments.
func (s Script) OnKeys(keys []string) []any {
	args := append(make([]any, 0, 3+len(keys)), "evalsha", s.SHA, len(keys))
	for _, key := range keys {
		args = append(args, key)
	}
	return args
}

// Trial returns the arguments of a call that declares a key and has no arguments. It shows whether the script may be
// called.
func (s Script) Trial(key string) []any { return []any{"evalsha", s.SHA, 1, key} }

// Load returns the arguments of SCRIPT LOAD for the script.
func (s Script) Load() []any { return []any{"script", "load", s.Body} }

// Command is the command of one call: Args, or a Set, or a Release. The last two are the most
// frequent and need no list of arguments. A release of one key may share a command with others.
type Command struct {
	Args    []any
	Set     Set
	Release Release
	Late    Late
}

// Late says what a command does if it arrives long after it was given up. The commands that are open on a connection
// arrive or vanish together, so the one with the largest value decides for all.
type Late uint8

const (
	Harmless  Late = iota
	Blocking       // it can lock a free key, which matters less than a release or a hold
	Useful         // it should arrive, even after the program has exited
	Revocable      // it locks a free key, so it may arrive only ahead of its rollback
	Harmful        // it must not arrive
)

// Own reports whether the command is sent by itself. A Release is not: it may share a command with
// others.
func (c *Command) Own() bool { return c.Args != nil || c.Set.Key != nil }

// Set takes one key if it is free.
type Set struct {
	Key, Token any // strings; no Key: there is no Set
	TTL        time.Duration
}

// Args returns the arguments of the command.
func (s Set) Args() []any {
	return []any{"set", s.Key, s.Token, "nx", "px", s.TTL.Milliseconds()}
}

// Append appends the command to b.
func (s Set) Append(b []byte) []byte {
	b = append(b, "*6\r\n$3\r\nset\r\n"...)
	b = appendArg(appendArg(b, s.Key), s.Token)
	b = append(b, "$2\r\nnx\r\n$2\r\npx\r\n"...)
	return appendInt(b, s.TTL.Milliseconds())
}

// Release deletes a key if it holds the token.
type Release struct {
	Key, Token any    // strings
	Listed     bool   // it also concerns the waiting list of the key
	Channel    string // is taken off this list; "" for none
	Wake       Wake
}

// ReleasesCommonValue reports whether args call the script release for one key, with a value that a later holder may
// store again.
func ReleasesCommonValue(release Script, args []any) bool {
	const sha, keys, value = 1, 2, 4 // positions in args
	if len(args) <= value || args[sha] != release.SHA || args[keys] != 1 {
		return false
	}
	token, _ := args[value].(string)
	return !IsUnique(token)
}

// RenewArgs returns the arguments to renew a lock. fence is "" for a lock without a fence, and "0"
// to learn the stored one.
func RenewArgs(s Script, keys []any, token any, ttl time.Duration, mode Mode, fence string,
	fenceLife time.Duration) []any {
	args := scriptArgs(s, keys, fence != "", 6)
	return append(args, token, ttl.Milliseconds(), string(mode), fence, fenceLife.Milliseconds())
}

// Mode says what a renewal does on a node.
type Mode string

const (
	Extends Mode = "extend" // it sets the TTL of keys that would expire sooner
	Heals   Mode = "heal"   // … and stores missing keys again; see also Shown
	Resets  Mode = "reset"  // it sets the TTL, even to less
	Holds   Mode = "hold"   // … and stores missing keys again
)

// AcquireArgs returns the arguments to acquire by script. A script is needed for several keys, for
// a fence, and to go through the gate of a key. With a ttl of 0 it only enters the list.
func AcquireArgs(s Script, keys []any, token any, ttl time.Duration, proposal string, fenceLife time.Duration,
	at Listing) []any {
	args := scriptArgs(s, keys, proposal != "", 12+2*len(at.Others))
	return at.appendTo(append(args, token, ttl.Milliseconds(), proposal, fenceLife.Milliseconds()))
}

// appendTo appends the arguments for a gate, unless the Listing is zero.
func (at Listing) appendTo(args []any) []any {
	if at.Name == "" {
		return args
	}
	polls := ""
	if at.Polls {
		polls = "polls"
	}
	args = append(args, at.Name, at.Caller.Entry, at.Caller.arrival(), polls, string(at.Claim), at.Width, at.Index, at.Time)
	for _, w := range at.Others {
		args = append(args, w.arrival(), w.Entry)
	}
	return args
}

// scriptArgs begins the call of a script with the keys of one lock. If fenced, the keys of their
// fences follow. more is the room for further arguments.
func scriptArgs(s Script, keys []any, fenced bool, more int) []any {
	n := len(keys)
	if fenced {
		n *= 2
	}
	args := make([]any, 0, 3+n+more)
	args = append(append(args, "evalsha", s.SHA, n), keys...)
	if fenced {
		for _, key := range keys {
			args = append(args, FenceName(key.(string)))
		}
	}
	return args
}

// ReleaseAllArgs returns the arguments to release all keys of one lock.
func ReleaseAllArgs(s Script, keys []any, token any) []any {
	args := scriptArgs(s, keys, false, len(keys))
	for range keys {
		args = append(args, token)
	}
	return args
}

// ReleaseArgs puts many releases into one command, because a script call costs a server about as
// much as the two or three commands inside it. Releases with a waiting list must come last.
func ReleaseArgs(s Script, releases []Release) []any {
	listed, n := listedOf(releases), len(releases)
	args := make([]any, 3+2*n+3*listed)
	args[0], args[1], args[2] = "evalsha", s.SHA, n
	for i, r := range releases {
		args[3+i], args[3+n+i] = r.Key, r.Token
	}
	lists := args[3+2*n:]
	for i, r := range releases[n-listed:] {
		lists[i], lists[listed+i], lists[2*listed+i] = ListName(r.Key.(string)), r.Channel, int64(r.Wake)
	}
	return args
}

// AppendReleases appends the command of ReleaseArgs to b.
func AppendReleases(b []byte, s Script, releases []Release) []byte {
	listed, n := listedOf(releases), len(releases)
	b = appendHead(b, '*', int64(3+2*n+3*listed))
	b = appendInt(appendText(appendText(b, "evalsha"), s.SHA), int64(n))
	for i := range releases {
		b = appendArg(b, releases[i].Key)
	}
	for i := range releases {
		b = appendArg(b, releases[i].Token)
	}
	for _, r := range releases[n-listed:] {
		b = appendBeside(b, KeyOf(r.Key.(string)), ListSuffix)
	}
	for _, r := range releases[n-listed:] {
		b = appendText(b, r.Channel)
	}
	for _, r := range releases[n-listed:] {
		b = appendInt(b, int64(r.Wake))
	}
	return b
}

func listedOf(releases []Release) (n int) {
	for i := range releases {
		if releases[i].Listed {
			n++
		}
	}
	return n
}

// ReplyToRelease returns the reply to release i of n in one command. It returns false if the reply
// has another shape.
func ReplyToRelease(v Value, i, n int) (Value, bool) {
	switch {
	case isOK(v): // every key was deleted
		return Value{Kind: Int, Int: 1}, true
	case v.Kind == List && len(v.List) == n:
		return v.List[i], true
	}
	return Value{}, false
}

// RefusedTogether reports whether a server may have refused a command only because it has several
// keys. They may belong to different slots, or the user may lack the right to one of them.
func RefusedTogether(v Value) bool {
	return v.Kind == Failure && (hasPrefix(v.Text, "CROSSSLOT") || hasPrefix(v.Text, "NOPERM") || hasPrefix(v.Text,
		"ERR"))
}

// UnknownScript reports whether the server lacks the script of a command. Then it has done nothing.
func UnknownScript(v Value) bool { return v.Kind == Failure && hasPrefix(v.Text, "NOSCRIPT") }

func hasPrefix(text, code string) bool {
	rest, found := strings.CutPrefix(text, code)
	return found && (rest == "" || rest[0] == ' ')
}

// Endings of the keys beside a lock. No lock's key may end in them.
const (
	ListSuffix  = ":redlock-waiters"
	FenceSuffix = ":redlock-fence"
)

// ListName returns the name of the waiting list of a key, which all its permits share.
func ListName(key string) string { return beside(KeyOf(key), ListSuffix) }

// FenceName returns the name under which the latest fence of a key is stored.
func FenceName(key string) string { return beside(key, FenceSuffix) }

// beside names a key in the cluster slot of another key. The first {tag} in the other key decides
// the slot.
func beside(key, suffix string) string {
	if HasTag(key) {
		return key + suffix
	}
	return "{" + key + "}" + suffix
}

// besideOnly is beside for a name that x and {x} must not share: a key with a hash tag gets one more colon.
func besideOnly(key, suffix string) string {
	if HasTag(key) {
		key += ":"
	}
	return beside(key, suffix)
}

// appendBeside appends the result of [beside] to b as an argument, without allocating it.
func appendBeside(b []byte, key, suffix string) []byte {
	if HasTag(key) {
		b = appendHead(b, '$', int64(len(key)+len(suffix)))
		b = append(append(b, key...), suffix...)
	} else {
		b = appendHead(b, '$', int64(len(key)+len(suffix)+2))
		b = append(append(append(append(b, '{'), key...), '}'), suffix...)
	}
	return append(b, "\r\n"...)
}

// HasTag reports whether a key has a {tag}. If a prefix has one, all keys with that prefix are in one slot.
func HasTag(key string) bool {
	_, after, found := strings.Cut(key, "{")
	return found && strings.Index(after, "}") > 0
}
