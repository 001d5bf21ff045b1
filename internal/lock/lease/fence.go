package lease

import (
	"cmp"
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/wire"
)

type fenceTally struct {
	largest  int64
	stored   int   // how many nodes have stored the largest fence
	smallest int64 // the smallest fence, not counting nodes that have no fence
}

func (t *fenceTally) add(fence int64) {
	if fence > t.largest {
		t.largest, t.stored = fence, 0
	}
	if fence > 0 {
		t.smallest = min(fence, cmp.Or(t.smallest, fence))
	}
	if fence == t.largest {
		t.stored++
	}
}

// proposeFence returns the time of day in µs. Proposing the time keeps fences growing even after the nodes have lost
// their stored fences.
func (l *Lease) proposeFence() int64 { return max(1, l.table.cfg.WallClock().UnixMicro()) }

// chooseFence sets the fence of the lease, normally to the largest fence among the grants of the first round. It
// reports whether the fence is final, which it is once a quorum has stored it: every later quorum shares a node with
// that quorum, so later fences are larger. If the fence is not final, another round must raise the stored fences.
func (l *Lease) chooseFence(ctx context.Context, grants fenceTally) (final bool) {
	switch {
	case !l.fenced:
		return true
	case grants.largest == 0 || l.former != nil:
		// The round has made no new fence: the nodes have none, or a takeover has only read the former holder's fence.
		l.fence = max(grants.largest+1, l.proposeFence())
		return false
	case l.keepsToken && grants.stored < l.nodes.Quorum:
		l.fence = cmp.Or(l.findFence(ctx), grants.smallest)
		return false
	}
	l.fence = grants.largest
	return grants.stored >= l.nodes.Quorum
}

// findFence asks all nodes for the fence that the lease's token was granted with. It returns 0 if they cannot tell.
func (l *Lease) findFence(ctx context.Context) int64 {
	readings, err := l.nodes.Inspect(ctx, []string{l.storedKey(0)}, l.nodes.TimeoutFor(l.ttl), nil)
	if err != nil { // no need to report it: if ctx has ended, the round that follows fails too
		return 0
	}
	lacksToken := func(r wire.Reading) bool { return r.Token != l.Token() }
	holders := slices.DeleteFunc(readings[0].ByNode, lacksToken)
	if len(holders) < l.nodes.Quorum {
		return 0
	}
	return fenceOf(holders, l.nodes.Quorum)
}

// fenceOf returns a holder's fence, given the readings of the nodes that have the holder's token. The result is the
// fence that a quorum has stored, or else the smallest fence. The smallest is the best choice because renewals raise
// fences that are too small, whereas a node that once lacked the token keeps the larger fence of a rival's failed
// attempt.
func fenceOf(holders []wire.Reading, quorum int) int64 {
	var all fenceTally
	nodes := make(map[int64]int)
	for _, r := range holders {
		all.add(r.Fence)
		nodes[r.Fence]++
		if nodes[r.Fence] == quorum {
			return r.Fence
		}
	}
	return all.smallest
}
