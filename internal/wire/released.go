package wire

import (
	"crypto/sha256"
	"encoding/base64"
	"strings"
)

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

// IsReleased reports whether a token was made by Released.
func IsReleased(token string) bool {
	return strings.HasSuffix(token[:max(0, len(token)-releasedDigest)], releasedMark)
}
