package wire

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"strings"
	"time"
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

// A dated token has 11 random bytes and 4 of Unix seconds in base64url, and then datedMark. That is as long as the random
// part of [NewToken], which never ends like this, because its last character holds only two bits.
const (
	datedRandom = 11
	datedMark   = "_t"
)

// NewDatedToken returns a token for a lock. Two can be equal only within one owner and second, with a chance of 2⁻⁸⁸.
func NewDatedToken(owner string, now time.Time) string {
	var part [datedRandom + 4]byte
	_, _ = rand.Read(part[:datedRandom])
	binary.BigEndian.PutUint32(part[datedRandom:], uint32(now.Unix()))
	token := append(make([]byte, 0, 128), owner...)
	token = base64.RawURLEncoding.AppendEncode(append(token, '/'), part[:])
	return string(append(token, datedMark...))
}

// AgeOf returns how long ago a dated token was made, and 0 for any other value. It returns at least 1 ms for a dated
// token, even if its maker's clock is ahead.
func AgeOf(token string, now time.Time) time.Duration {
	text, isDated := strings.CutSuffix(strings.TrimSuffix(token, readerMark), datedMark)
	if !isDated || OwnerOf(token) == "" || IsReleased(token) {
		return 0
	}
	part, _ := base64.RawURLEncoding.DecodeString(text[strings.LastIndexByte(text, '/')+1:]) // OwnerOf has checked it
	made := time.Unix(int64(binary.BigEndian.Uint32(part[datedRandom:])), 0)
	return max(now.Sub(made), time.Millisecond)
}

// OwnerOf returns the owner in a token of this library, or "" for other values.
func OwnerOf(token string) string {
	token = strings.TrimSuffix(token, readerMark)
	owner, random, found := strings.CutLast(token, "/")
	if !found || !IsRandomPart(random) {
		return ""
	}
	return owner
}

// IsRandomPart reports whether text has the shape of what [NewToken] puts after the owner.
func IsRandomPart(text string) bool {
	const base64URL = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	return len(text) == randomLength && strings.TrimLeft(text, base64URL) == ""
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

// IsUnique reports whether a stored value is a token of this library, which no later holder will have.
func IsUnique(value string) bool { return OwnerOf(value) != "" && value != Readers }
