package redlock

import (
	"strings"
	"sync"
)

// Fence returns the fence of this lock. It is larger than the fence of every grant given before
// this acquire began. With several keys, that includes earlier grants of any of them. The fence
// does not change, and is 0 for a reader or without WithFencing.
//
// If nodes restart without their keys, they forget the fences too. Once a quorum has forgotten them,
// the next fence is the time of day. Then it is larger only if the clients' clocks differ by less
// than the time since the last grant.
//
// Send it to the guarded resource with every write. The resource must refuse a fence below the
// largest it has seen. With Permits, each permit has fences of its own, so compare them by Permit.
func (k *Lock) Fence() int64 { return k.state().Fence() }

// FenceGuard keeps stale holders away from a resource inside one process. Ask it before each write,
// under a mutex that you keep until the write is done, and allow no other way to the resource. A
// resource outside the process must compare fences itself, in the same step as the write. The zero
// value is ready to use. It is safe for concurrent use.
type FenceGuard struct {
	mu      sync.Mutex
	largest map[string]int64
}

// String returns the name of the type, so that printing reads no field that may be changing.
func (*FenceGuard) String() string { return "redlock.FenceGuard" }

// Admit reports whether a holder with this fence (Lock.Fence) may act on key. A holder is admitted
// until a larger fence has been admitted. Fences below 1 are invalid and refused. The guard keeps
// one number for every key ever admitted.
func (g *FenceGuard) Admit(key string, fence int64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if fence < 1 || fence < g.largest[key] {
		return false
	}
	if g.largest == nil {
		g.largest = make(map[string]int64)
	}
	if fence > g.largest[key] {
		g.largest[strings.Clone(key)] = fence // each assignment stores the key anew, and the caller may reuse its bytes
	}
	return true
}
