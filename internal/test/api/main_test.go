package api

import (
	"bytes"
	"crypto/rand"
	"runtime"
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// Limits and defaults, as the documentation gives them.
const (
	minTTL            = 10 * time.Millisecond
	maxTTL            = 366 * 24 * time.Hour
	defaultBackoffMax = 500 * time.Millisecond
	defaultFenceLife  = 7 * 24 * time.Hour
	askAllPeriod      = 2 * time.Second // a waiter that meets one token at the gate for so long asks all nodes
)

func TestMain(m *testing.M) { world.Main(m) }

// newToken returns a token that looks like one of the library: the owner, a slash and 22 random characters.
func newToken(owner string) string { return owner + "/" + rand.Text()[:22] }

// goroutinesInBubble counts the goroutines of the bubble: those of the process come and go as they
// like.
func goroutinesInBubble() int {
	stacks := make([]byte, 1<<22)
	return bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte(", synctest bubble"))
}

// released is the token that keeps the keys of k for the rest of its MinHold.
func released(k *redlock.Lock) string { return wire.Released(k.Owner(), k.Token()) }

// listName and fenceName are where the waiting list and the fence of a key stand.
func listName(key string) string  { return wire.ListName(key) }
func fenceName(key string) string { return wire.FenceName(key) }
