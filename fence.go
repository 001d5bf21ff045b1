package redlock

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/redlock-go/redlock/internal/wire"
)

// Fence returns the fence of this lock. It is larger than the fence of every grant given before
// this acquire began. With several keys, that includes earlier grants of any of them. The fence
// does not change, and is 0 without WithFencing.
//
// If nodes restart without their keys, they forget the fences too. Once a quorum has forgotten them,
// the next fence is the time of day. Then it is larger only if the clients' clocks differ by less
// than the time since the last grant.
//
// Send it to the guarded resource with every write. The resource must refuse a fence below the
// largest it has seen. With Permits, each permit has fences of its own, so compare them by Permit.
func (k *Lock) Fence() int64 {
	if k.isZero() {
		return 0
	}
	return k.fence
}

// proposal is the time of day in µs. It keeps fences growing after the nodes have lost theirs.
func (k *Lock) proposal() int64 { return max(1, k.today().UnixMicro()) }

// chooseFence gives the lock the largest number among the grants of its first round. It reports whether
// a quorum has stored that: every later quorum shares a node with this one, so later fences are larger.
// If not, another round must raise the numbers.
func (k *Lock) chooseFence(ctx context.Context, grants fenceTally) (final bool) {
	switch {
	case !k.cfg.fencing:
		return true
	case grants.largest == 0 || k.former != nil: // Resume has only read the numbers
		k.fence = max(grants.largest+1, k.proposal())
		return false
	case k.shared && grants.stored < k.quorum:
		k.fence = cmp.Or(k.findFence(ctx), grants.smallest)
		return false
	}
	k.fence = grants.largest
	return grants.stored >= k.quorum
}

// findFence asks all nodes for the fence that a token was granted with. It returns 0 if they do not tell.
func (k *Lock) findFence(ctx context.Context) int64 {
	seen, err := k.look(ctx, []string{k.keys[0].(string)}, k.nodeTimeout(k.ttl), nil)
	if err != nil { // the next round notices the end of ctx
		return 0
	}
	lacksToken := func(r wire.Reading) bool { return r.Token != k.value }
	holders := slices.DeleteFunc(seen[0].readings, lacksToken)
	if len(holders) < k.quorum {
		return 0
	}
	return fenceOf(holders, k.quorum)
}

// fenceOf returns a holder's fence, given the nodes with its token. That is the number on a quorum, or else
// the smallest: renewals raise smaller numbers, but a node that once lacked the token keeps the larger one
// of a rival's failed attempt.
func fenceOf(holders []wire.Reading, quorum int) int64 {
	var all fenceTally
	nodes := make(map[int64]int)
	for _, r := range holders {
		all.count(r.Fence)
		nodes[r.Fence]++
		if nodes[r.Fence] == quorum {
			return r.Fence
		}
	}
	return all.smallest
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
