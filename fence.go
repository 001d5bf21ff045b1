package redlock

import (
	"strconv"
	"sync"
	"time"
)

// defaultFenceLife is how long the nodes remember the fence of a key after its last grant or
// renewal. A fence ahead of the node's clock lives longer by that lead. After that, the next fence
// is the time of day, and it is larger. So the nodes need not keep fences for ever.
const defaultFenceLife = 7 * 24 * time.Hour

// Fence returns the fence of this lock. It is larger than the fence of every grant given before
// this acquire began. With several keys, that includes earlier grants of any of them. The fence
// does not change, and is 0 without WithFencing.
//
// If nodes restart without their keys, they forget the fences too. Once a quorum has forgotten them,
// the next fence is the time of day. Then it is larger only if the clients' clocks differ by less
// than the time since the last grant.
//
// Send it to the guarded resource with every write. The resource must refuse a fence below the
// largest it has seen.
func (k *Lock) Fence() int64 {
	if k.isZero() {
		return 0
	}
	return k.fence
}

// proposal is the time of day in µs. It keeps fences growing after the nodes have lost theirs.
func (k *Lock) proposal() int64 { return max(1, k.today().UnixMicro()) }

// settleFence reports whether the fence is final: a quorum has stored the same number, the largest
// among the grants. Every later quorum shares a node with this one, so later fences are larger. If
// the fence is not final, a second round must raise it on the nodes. The caller holds k.mu.
func (k *Lock) settleFence(r *round) bool {
	if k.fence > 0 { // every node that grants the second round stores this fence
		return true
	}
	largest, stored := int64(0), 0
	for i, fence := range k.fences {
		switch {
		case r.calls[i].vote != granted:
		case fence > largest:
			largest, stored = fence, 1
		case fence == largest:
			stored++
		}
	}
	if largest == 0 || k.former != nil { // Resume has only read the numbers
		largest, stored = max(largest+1, k.proposal()), 0
	}
	k.fence = largest
	return stored >= k.quorum
}

// fenceText is the fence for renewals, or "" for none. Renewals restore it on nodes with a smaller
// number.
func (k *Lock) fenceText() string {
	if k.fence == 0 {
		return ""
	}
	return strconv.FormatInt(k.fence, 10)
}

// FenceGuard keeps stale holders away from a resource inside one process. Ask it before each write,
// and allow no other way to the resource. A resource outside the process must compare fences
// itself, in the same step as the write. The zero value is ready to use. It is safe for concurrent
// use.
type FenceGuard struct {
	mu      sync.Mutex
	largest map[string]int64
}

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
	g.largest[key] = fence
	return true
}
