package wire

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"strings"
	"unicode"
)

// randomLength is the length of 16 bytes in base64url.
const randomLength = 22

// NewToken returns owner/random with 128 random bits.
func NewToken(owner string) string {
	var random [16]byte
	_, _ = rand.Read(random[:]) // never fails: it ends the process instead
	token := append(make([]byte, 0, 128), owner...)
	token = append(token, '/')
	return string(base64.RawURLEncoding.AppendEncode(token, random[:]))
}

// OwnerOf returns the owner in a token of this library, or "" for other values.
func OwnerOf(token string) string {
	token = strings.TrimSuffix(token, readerMark)
	i := strings.LastIndexByte(token, '/')
	if i < 0 || !isRandomPart(token[i+1:]) {
		return ""
	}
	return token[:i]
}

// isRandomPart reports whether text has the shape of what [NewToken] puts after the owner.
func isRandomPart(text string) bool {
	return len(text) == randomLength && !strings.ContainsFunc(text, notBase64URL)
}

func notBase64URL(r rune) bool {
	switch {
	case 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z', '0' <= r && r <= '9', r == '-', r == '_':
		return false
	}
	return true
}

// NotInOwner reports whether the owner part of a token must not have this character.
func NotInOwner(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }

// CleanOwner replaces the characters that an owner must not have.
func CleanOwner(s string) string {
	return strings.Map(func(r rune) rune {
		if NotInOwner(r) {
			return '-'
		}
		return r
	}, s)
}

// The mark and the digest together have the shape of a token's random part, so every version shows
// the owner of a released key, and waits for it as for any other.
const (
	releasedMark   = "/released"
	releasedDigest = 14
)

// Released returns the token that replaces token when a lock is released within its MinHold.
func Released(owner, token string) string {
	sum := sha256.Sum256([]byte(token))
	return owner + releasedMark + base64.RawURLEncoding.EncodeToString(sum[:])[:releasedDigest]
}

// IsReleased reports whether a token was made by [Released].
func IsReleased(token string) bool {
	return strings.HasSuffix(token[:max(0, len(token)-releasedDigest)], releasedMark)
}
