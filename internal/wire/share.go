package wire

import (
	"strings"
	"time"
)

// lua/share.lua describes how a node stores readers, and has these values too. Both have the
// shape of a token, so every version waits for them as for any other holder.
const (
	// Readers is stored under a key in place of a token for as long as readers hold it.
	Readers = "readers/redlock-shared-holders"

	// WritersTurn is the Holder with which a gate refuses a reader because a writer has waited for longer.
	WritersTurn = "redlock/promised-to-the-writer"
)

// readerMark ends the token of a reader.
const readerMark = ".shared"

// ReaderToken turns a new token into that of a reader.
func ReaderToken(token string) string { return token + readerMark }

// IsReader reports whether a token was made by ReaderToken.
func IsReader(token string) bool { return strings.HasSuffix(token, readerMark) && OwnerOf(token) != "" }

// ReadersName returns the name of the set of a key's readers.
func ReadersName(key string) string { return besideOnly(key, ":redlock-readers") }

// Share is the part of one reader in a shared lock. All its commands call the share script.
type Share struct {
	Script     Script
	Key, Token string
}

// AcquireArgs returns the arguments to join the readers; ReadAcquire reads the reply. With a ttl of 0 the reader
// only asks a gate whose turn it is.
func (s Share) AcquireArgs(ttl time.Duration, at Listing) []any {
	return at.appendTo(append(s.args(ttl, "acquire"), ""))
}

// RenewArgs returns the arguments to renew or heal the reader; ReadRenewal reads the reply.
func (s Share) RenewArgs(ttl time.Duration, mode Mode) []any { return s.args(ttl, string(mode)) }

// ReleaseArgs returns the arguments to end the reader; ReadRelease reads the reply. At the gate, the release
// also wakes the first waiter.
func (s Share) ReleaseArgs(atGate bool) []any {
	args := s.args(0, "release")
	if atGate {
		args = append(args, "", ListName(s.Key))
	}
	return args
}

// AdmitArgs returns the arguments with which a reader that has the key takes its entry off the list at the gate,
// and wakes the readers whose turn it is too.
func (s Share) AdmitArgs(entry string) []any {
	return append(s.args(0, "admit"), "", ListName(s.Key), entry)
}

func (s Share) args(ttl time.Duration, action string) []any {
	return []any{"evalsha", s.Script.SHA, 2, s.Key, ReadersName(s.Key), s.Token, ttl.Milliseconds(), action}
}
