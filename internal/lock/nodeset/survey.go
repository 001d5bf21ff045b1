package nodeset

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/lock/count"
	"github.com/redlock-go/redlock/internal/wire"
)

// Survey records, for several keys, who holds each key on each node.
type Survey struct {
	Holders [][]wire.Holder // indexed by node and then by key; nil for a node that has not answered
	Errs    []error         // why each node has failed; nil for a node that has answered or was not waited for
}

// IsPending reports whether node i has neither answered nor failed.
func (v *Survey) IsPending(i int) bool { return v.Holders[i] == nil && v.Errs[i] == nil }

// Count returns on how many nodes key k has this holder.
func (v *Survey) Count(k int, holder wire.Holder) int {
	return count.Where(v.Holders, func(holders []wire.Holder) bool { return holders != nil && holders[k] == holder })
}

// Survey asks all nodes who holds the keys, with one command for each node. After each answer it runs the given callback,
// and returns when the callback returns true, when all nodes have answered, or at the timeout. It returns ctx.Err() if ctx
// ends the wait, and ErrClosed if Shutdown does. The callback does not run at the timeout, so it never runs if all nodes are silent.
func (s *Set) Survey(
	ctx context.Context, keys []string, timeout time.Duration, enough func(*Survey) bool,
) (*Survey, error) {
	v := &Survey{Holders: make([][]wire.Holder, len(s.nodes)), Errs: make([]error, len(s.nodes))}
	stopped := false
	args := s.cfg.Scripts.Survey.OnKeys(keys)
	q := questions[[]wire.Holder]{
		count: 1, command: func(int, int) []any { return args }, timeout: timeout, endsWithShutdown: true,
		read: func(reply wire.Value, err error) ([]wire.Holder, error) {
			if err != nil {
				return nil, err
			}
			return wire.ReadSurvey(reply, len(keys))
		},
		record: func(_, node int, holders []wire.Holder, err error) bool {
			v.Holders[node], v.Errs[node] = holders, err
			stopped = enough(v)
			return stopped
		},
	}
	if err := q.ask(ctx, s); err != nil {
		return nil, err
	}
	for i := range s.nodes {
		if !stopped && v.IsPending(i) {
			v.Errs[i] = TimeoutError(timeout)
		}
	}
	return v, nil
}

// AreHeld surveys the nodes, and reports whether the answers that arrive within the timeout show that each key has one
// token on a quorum. The holder given as except is ignored.
func (s *Set) AreHeld(ctx context.Context, keys []string, except wire.Holder, timeout time.Duration) (held bool) {
	_, _ = s.Survey(ctx, keys, timeout, func(v *Survey) bool {
		fewest := len(s.nodes) // the smallest number of nodes that agree on a key's token, over all keys
		for k := range keys {
			fewest = min(fewest, v.agreeing(k, except))
		}
		held = fewest >= s.Quorum
		pending := count.Where(s.nodes, func(n *Node) bool { return v.IsPending(n.Index) })
		return held || fewest+pending < s.Quorum
	})
	return held
}

// agreeing returns how many nodes have the most common token of key k. The holder given as except is ignored.
func (v *Survey) agreeing(k int, except wire.Holder) (most int) {
	for _, holders := range v.Holders {
		if holders != nil && holders[k] != wire.Free && holders[k] != except {
			most = max(most, v.Count(k, holders[k]))
		}
	}
	return most
}
