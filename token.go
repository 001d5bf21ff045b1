package redlock

import (
	"crypto/rand"
	"encoding/base64"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// token is one value for some keys, and what is known of it on the nodes. Its rounds and its Lock
// share its mutex. Methods that say nothing else need mu to be held.
type token struct {
	*nodeSet
	keys    []any         // as stored, sorted; strings that are boxed once, like value
	value   any           // owner/random
	former  any           // after Resume: the value that this one replaces wherever it is found; else nil
	begun   clock.Instant // before the first command was sent
	minHold time.Duration // 0 without MinHold
	fence   int64         // 0 without WithFencing; set before the lock begins

	mu      sync.Mutex
	stage   stage
	shared  bool // with KeepToken, other handles may have this value too; it does not change
	until   clock.Instant
	longest time.Duration // of the TTLs that the keys may have been given
	on      []presence    // by node
	latest  *round        // its latest round but a release, while that has calls open
}

// stage is how far a token has come. From dropped on, no round stores or extends it.
type stage uint8

const (
	asking  stage = iota
	holding       // it is a lock
	dropped       // lost, or not resumed: the keys are left to expire
	kept          // released within MinHold: the keys stay, and are restored
	freed         // released or undone: the nodes must delete it
)

// learn records the end of a command on node i, and returns what the node is owed for it.
func (t *token) learn(i int, e *event) debt {
	e.several, e.run = len(t.keys) > 1, t.guard.Identity(i).Runs
	t.on[i] = t.on[i].after(e)
	return t.on[i].owed(e, t.stage == freed)
}

// owe enters a debt for each key in the ledger of node i. If the release must also serve a waiting
// list, d says so.
func (t *token) owe(i int, owed debt, d remote.Debt) {
	if owed == holdNow || owed == holdAgain {
		t.oweHold(i, owed)
		return
	}
	n := t.nodes[i]
	t.on[i].owes = true
	for _, key := range t.keys {
		d.Key, d.Token, d.Expires, d.Late = key, t.value, t.expiry(), t.on[i].late
		switch owed {
		case releaseNow:
			n.Owe(d)
		case releaseAgain:
			n.OweAgain(d)
		}
	}
}

// expiry returns when the keys have expired on every node, even by a slow clock, if nothing more is
// sent.
func (t *token) expiry() clock.Instant {
	return t.clock().Add(t.longest + t.drift.allowance(t.longest))
}

// holders counts the nodes that are known to hold the token.
func (t *token) holders() (n int) {
	for _, p := range t.on {
		if p.place == present {
			n++
		}
	}
	return n
}

// forgot reports whether node i has restarted since it last had the token.
func (t *token) forgot(i int) bool {
	return t.on[i].run != t.guard.Identity(i).Runs && t.guard.StartedSince(i, t.begun)
}

// script returns a call of the renew script for the keys and their fence. If former is not nil, value
// takes its place.
func (t *token) script(value, former any, ttl time.Duration, mode wire.Mode) []any {
	fence := ""
	if t.cfg.fencing && t.stage != dropped { // a failed Resume raises no fence
		fence = strconv.FormatInt(t.fence, 10) // 0 only reads the numbers
	}
	args := wire.RenewArgs(renewScript, t.keys, value, ttl, mode, fence, t.cfg.fenceLife)
	if former != nil {
		args = append(args, former)
	}
	return args
}

// randomLength is the length of 16 bytes in base64url.
const randomLength = 22

// newToken returns owner/random with 128 random bits.
func newToken(owner string) string {
	var random [16]byte
	_, _ = rand.Read(random[:]) // never fails: it ends the process instead
	token := append(make([]byte, 0, 128), owner...)
	token = append(token, '/')
	return string(base64.RawURLEncoding.AppendEncode(token, random[:]))
}

// ownerOf returns the owner in a token of this library, or "" for other values.
func ownerOf(token string) string {
	i := strings.LastIndexByte(token, '/')
	if i < 0 || len(token)-i-1 != randomLength || strings.ContainsFunc(token[i+1:], notBase64URL) {
		return ""
	}
	return token[:i]
}

func notBase64URL(r rune) bool {
	return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_'
}
