package nodeset

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// Readings is what the nodes have said about one key.
type Readings struct {
	ByNode  []wire.Reading // a node that has not answered has a TimeoutError
	pending int
}

// OnQuorum returns the token that a quorum holds, with the quorum-th largest TTL and fence of the nodes that
// have it. It returns the zero Reading if there is no such token.
func (r Readings) OnQuorum(quorum int) wire.Reading {
	holders := r.holders()
	if len(holders) < quorum {
		return wire.Reading{}
	}
	slices.SortFunc(holders, func(a, b wire.Reading) int {
		return cmp.Compare(uint64(b.Left), uint64(a.Left)) // -1 is the longest
	})
	holder := holders[quorum-1]
	slices.SortFunc(holders, func(a, b wire.Reading) int { return cmp.Compare(b.Fence, a.Fence) })
	holder.Fence = holders[quorum-1].Fence
	return holder
}

// holders returns the readings with the most common token.
func (r Readings) holders() (most []wire.Reading) {
	byToken := make(map[string][]wire.Reading)
	for _, reading := range r.ByNode {
		if !reading.Holds {
			continue
		}
		same := append(byToken[reading.Token], reading)
		byToken[reading.Token] = same
		if len(same) > len(most) {
			most = same
		}
	}
	return most
}

// Answered counts the nodes that have told what the key holds.
func (r Readings) Answered() (n int) {
	for _, reading := range r.ByNode {
		if reading.Answered {
			n++
		}
	}
	return n
}

// Inspect asks all nodes who holds the keys, and waits for them until the timeout. If enough is not nil, it
// is asked after each answer about keys[latest] whether to stop, and Shutdown ends the wait too. The error is
// that of ctx, or ErrClosed.
func (s *Set) Inspect(
	ctx context.Context, keys []string, timeout time.Duration, enough func(all []Readings, latest int) bool,
) ([]Readings, error) {
	type arrival struct {
		key, node int
		reading   wire.Reading
	}
	all := make([]Readings, len(keys))
	arrivals := make(chan arrival, len(keys)*len(s.nodes))
	for k, key := range keys {
		all[k].ByNode = slices.Repeat([]wire.Reading{{Err: TimeoutError(timeout)}}, len(s.nodes))
		all[k].pending = len(s.nodes)
		args := wire.InspectArgs(s.cfg.Scripts.Inspect, key)
		for i, n := range s.nodes {
			n.query(args, s.Now(), func(reply wire.Value, err error) {
				arrivals <- arrival{k, i, wire.ReadInspection(reply, err)}
			})
		}
	}
	var closed <-chan struct{}
	if enough != nil {
		closed = s.ctx.Done()
	}
	limit := s.Pulse.Timer(timeout)
	defer limit.Stop()
	for pending := cap(arrivals); pending > 0; {
		select {
		case a := <-arrivals:
			all[a.key].ByNode[a.node] = a.reading
			all[a.key].pending--
			pending--
			if enough != nil && enough(all, a.key) {
				return all, nil
			}
		case <-limit.C:
			if limit.Over() {
				return all, nil
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-closed:
			return nil, ErrClosed
		}
	}
	return all, nil
}

// AreHeld reports whether each key is seen to have one token on a quorum within the timeout.
func (s *Set) AreHeld(ctx context.Context, keys []string, timeout time.Duration) bool {
	held := make(map[int]bool)
	_, _ = s.Inspect(ctx, keys, timeout, func(all []Readings, k int) bool {
		most := len(all[k].holders())
		if most >= s.Quorum {
			held[k] = true
		}
		return len(held) == len(keys) || most+all[k].pending < s.Quorum
	})
	return len(held) == len(keys)
}

// query queues a question, and repeats it for a node timeout while connections break. It calls onReply once,
// with the reply or an error, and reports whether the node took the question.
func (n *Node) query(args []any, since clock.Instant, onReply func(reply wire.Value, err error)) (taken bool) {
	err := n.Ask(args, n.Clock(), func(reply wire.Value, err error) {
		err = cmp.Or(err, reply.Err())
		switch {
		case err == nil:
			onReply(reply, nil)
		case errors.Is(err, node.ErrBroken) && n.Clock().Since(since) < n.Timeout:
			n.query(args, since, onReply)
		default:
			onReply(wire.Value{}, wire.Explain(err))
		}
	})
	if err != nil {
		onReply(wire.Value{}, err)
	}
	return err == nil
}
