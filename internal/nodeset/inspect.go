package nodeset

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// Readings is what the nodes have said about one key.
type Readings struct {
	ByNode []wire.Reading // a node that has not answered has a TimeoutError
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

// As returns the readings as one reader sees them.
func (r Readings) As(reader string) Readings {
	own := make([]wire.Reading, len(r.ByNode))
	for i, reading := range r.ByNode {
		own[i] = reading.As(reader)
	}
	return Readings{ByNode: own}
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
	commands := make([][]any, len(keys))
	for k, key := range keys {
		commands[k] = wire.InspectArgs(s.cfg.Scripts.Inspect, key, "")
	}
	return s.inspect(ctx, commands, timeout, enough)
}

// InspectAs is Inspect for one key, as the holder of token sees it: a reader finds its own token where other
// clients find the marker of all readers.
func (s *Set) InspectAs(ctx context.Context, key, token string) (Readings, error) {
	all, err := s.inspect(ctx, [][]any{wire.InspectArgs(s.cfg.Scripts.Inspect, key, token)}, s.Timeout(), nil)
	if err != nil {
		return Readings{}, err
	}
	if wire.IsReader(token) {
		return all[0].As(token), nil
	}
	return all[0], nil
}

func (s *Set) inspect(
	ctx context.Context, commands [][]any, timeout time.Duration, enough func(all []Readings, latest int) bool,
) ([]Readings, error) {
	all := make([]Readings, len(commands))
	for k := range all {
		all[k].ByNode = slices.Repeat([]wire.Reading{{Err: TimeoutError(timeout)}}, len(s.nodes))
	}
	q := questions[wire.Reading]{
		commands: commands, timeout: timeout, endsWithShutdown: enough != nil, read: wire.ReadInspection,
		record: func(k, node int, reading wire.Reading) bool {
			all[k].ByNode[node] = reading
			return enough != nil && enough(all, k)
		},
	}
	if err := q.ask(ctx, s); err != nil {
		return nil, err
	}
	return all, nil
}

// questions are commands that change nothing, each for all nodes.
type questions[T any] struct {
	commands         [][]any
	timeout          time.Duration
	endsWithShutdown bool
	read             func(reply wire.Value, err error) T             // on a goroutine of the node
	record           func(command, node int, answer T) (enough bool) // on that of the caller
}

// ask returns when all answers are recorded, when they are enough, or at the timeout. The error is that of ctx,
// or ErrClosed.
func (q questions[T]) ask(ctx context.Context, s *Set) error {
	type arrival struct {
		command, node int
		answer        T
	}
	arrivals := make(chan arrival, len(q.commands)*len(s.nodes))
	for c, args := range q.commands {
		for i, n := range s.nodes {
			n.query(args, s.Pulse.Now(), func(reply wire.Value, _ bool, err error) {
				arrivals <- arrival{c, i, q.read(reply, err)}
			})
		}
	}
	var closed <-chan struct{}
	if q.endsWithShutdown {
		closed = s.ctx.Done()
	}
	limit := s.Pulse.Timer(q.timeout)
	defer limit.Stop()
	for pending := cap(arrivals); pending > 0; {
		select {
		case a := <-arrivals:
			pending--
			if q.record(a.command, a.node, a.answer) {
				return nil
			}
		case <-limit.C:
			if limit.Over() {
				return nil
			}
		case <-ctx.Done():
			return ctx.Err()
		case <-closed:
			return ErrClosed
		}
	}
	return nil
}

// query queues a question, and repeats it for a node timeout while connections break. It calls onReply once,
// with the reply or an error, and reports whether the node took the question. If the question was repeated, the node
// may run an earlier copy too, before or after the one that it has answered. since is by the pulse.
func (n *Node) query(
	args []any, since time.Duration, onReply func(reply wire.Value, repeated bool, err error),
) (taken bool) {
	err := n.Ask(args, n.Clock(), func(reply wire.Value, err error) {
		err = cmp.Or(err, reply.Err())
		switch {
		case err == nil:
			onReply(reply, false, nil)
		case errors.Is(err, node.ErrBroken) && n.Pulse.Now()-since < n.Timeout:
			n.query(args, since, func(reply wire.Value, _ bool, err error) { onReply(reply, true, err) })
		default:
			onReply(wire.Value{}, false, wire.Explain(err))
		}
	})
	if err != nil {
		onReply(wire.Value{}, false, err)
	}
	return err == nil
}
