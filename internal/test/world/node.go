package world

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/wire"
)

// The library's scripts. Tests recognise commands by their SHA.
var (
	RenewScript   = seam.Scripts.Renew
	ReleaseScript = seam.Scripts.Release
	AcquireScript = seam.Scripts.Acquire
	ShareScript   = seam.Scripts.Share
	InspectScript = seam.Scripts.Inspect
)

// Node is a node in memory that records commands, and knows where the library keeps things.
type Node struct{ *fakenode.Node }

// NewNode starts the node with the number i. Run does that for the nodes of a World; other callers must End it.
func NewNode(t testing.TB, i int) *Node {
	f := &Node{fakenode.New(t, i, seam.Scripts.All()...)}
	f.Record()
	return f
}

// Store puts a value on the node behind the library's back; without a ttl it has no expiry.
func (f *Node) Store(key, value string, ttl time.Duration) {
	if err := f.Server().Set(key, value); err != nil {
		panic(err)
	}
	if ttl > 0 {
		f.Server().SetTTL(key, ttl)
	}
}

// Fence returns what the node stores as the fence of key, 0 for nothing.
func (f *Node) Fence(key string) int64 {
	n, _ := strconv.ParseInt(f.Value(wire.FenceName(key)), 10, 64)
	return n
}

// SetFence stores n as the fence of key, without an expiry.
func (f *Node) SetFence(t *testing.T, key string, n int64) {
	t.Helper()
	require.NoError(t, f.Server().Set(wire.FenceName(key), strconv.FormatInt(n, 10)))
}

// Waiters returns how many channels wait for key at the node.
func (f *Node) Waiters(key string) int {
	members, err := f.Server().ZMembers(wire.ListName(key))
	if err != nil {
		return 0
	}
	return len(members)
}
