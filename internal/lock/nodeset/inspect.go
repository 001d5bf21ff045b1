package nodeset

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/lock/count"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// MaxOwner is the longest owner, because scripts return only the first 1,024 bytes of a token.
const MaxOwner = 1_000

// IsToken reports whether this library may have stored a value. A text or a long blob that only ends like a token is not
// one. A link can still have the whole shape.
func IsToken(value string) bool {
	owner := wire.OwnerOf(value)
	return owner != "" && len(owner) <= MaxOwner && !strings.ContainsFunc(owner, wire.NotInOwner)
}

// Readings is what the nodes have said about one key.
type Readings struct {
	ByNode []wire.Reading // one reading for each node; its Err is a TimeoutError if the node has not answered
}

// OnQuorum returns a Reading with the token that a quorum of the nodes holds. Its TTL and its fence are each the
// largest value that a quorum of these nodes reaches. OnQuorum returns the zero Reading if no token is on a quorum.
func (r Readings) OnQuorum(quorum int) wire.Reading {
	// A quorum is a majority, so the readings that are left all have the same token.
	holders := slices.DeleteFunc(slices.Clone(r.ByNode), func(other wire.Reading) bool { return r.agreeingWith(other) < quorum })
	if len(holders) == 0 {
		return wire.Reading{}
	}
	slices.SortFunc(holders, func(a, b wire.Reading) int {
		return cmp.Compare(uint64(b.Left), uint64(a.Left)) // -1 (no expiry) sorts as the longest TTL
	})
	holder := holders[quorum-1]
	slices.SortFunc(holders, func(a, b wire.Reading) int { return cmp.Compare(b.Fence, a.Fence) })
	holder.Fence = holders[quorum-1].Fence
	return holder
}

// agreeingWith returns how many nodes hold the token of a reading, and 0 if that has none.
func (r Readings) agreeingWith(a wire.Reading) int {
	return count.Where(r.ByNode, func(b wire.Reading) bool { return a.Holds && b.Holds && a.Token == b.Token })
}

// As returns the readings as the given reader sees them: on each node that has the reader, its token replaces the marker.
func (r Readings) As(reader string) Readings {
	own := make([]wire.Reading, len(r.ByNode))
	for i, reading := range r.ByNode {
		own[i] = reading.As(reader)
	}
	return Readings{ByNode: own}
}

// Answered returns how many nodes have reported what the key holds.
func (r Readings) Answered() int {
	return count.Where(r.ByNode, func(reading wire.Reading) bool { return reading.Answered })
}

// Inspect asks all nodes who holds the keys, and waits for the answers until the timeout. It returns one Readings for
// each key, or ctx.Err() if ctx ends first.
//
// The callback enough may be nil. Otherwise Inspect calls it after each answer, with latest set to the index of the answer's
// key, and returns as soon as the callback returns true. With a callback, Shutdown also ends the wait, with ErrClosed.
func (s *Set) Inspect(
	ctx context.Context, keys []string, timeout time.Duration, enough func(all []Readings, latest int) bool,
) ([]Readings, error) {
	return s.inspect(ctx, len(keys), func(k int) (key, token string) { return keys[k], "" }, timeout, enough, false)
}

// InspectAs is like Inspect for one key, and returns the key as the holder of token sees it: a reader finds its own token where
// other clients find the marker of all readers. The holder may still be working under a lost lock until InspectAs returns. So once
// a quorum has answered, the timeout runs in real time, and a busy process does not stretch the wait for the remaining nodes.
func (s *Set) InspectAs(ctx context.Context, key, token string) (Readings, error) {
	all, err := s.inspect(ctx, 1, func(int) (string, string) { return key, token }, s.TimeToVerify(), nil, true)
	if err != nil {
		return Readings{}, err
	}
	if wire.IsReader(token) {
		return all[0].As(token), nil
	}
	return all[0], nil
}

// InspectEach asks for n keys, each for the holder of a token. After each answer it calls heed with all readings of that key. It returns
// when heed returns true, at a short timeout, or after Shutdown. A replica counts as silent, because it may lack what its primary has.
func (s *Set) InspectEach(n int, keyOf func(i int) (key, token string), heed func(i int, readings []wire.Reading) (enough bool)) {
	_, _ = s.inspect(s.ctx, n, keyOf, s.TimeToVerify(), func(all []Readings, i int) bool {
		for _, n := range s.nodes {
			if n.IsReplica() {
				all[i].ByNode[n.Index] = wire.Reading{}
			}
		}
		return heed(i, all[i].ByNode)
	}, false)
}

func (s *Set) inspect(
	ctx context.Context, n int, keyOf func(k int) (key, token string),
	timeout time.Duration, enough func(all []Readings, latest int) bool, isUrgent bool,
) ([]Readings, error) {
	all, commands := make([]Readings, n), make([][]any, n)
	for k := range all {
		key, token := keyOf(k)
		commands[k] = wire.InspectArgs(s.cfg.Scripts.Inspect, key, token)
		all[k].ByNode = slices.Repeat([]wire.Reading{{Err: TimeoutError(timeout)}}, len(s.nodes))
	}
	q := questions[wire.Reading]{
		count: n, command: func(k, _ int) []any { return commands[k] },
		timeout: timeout, endsWithShutdown: enough != nil,
		read: func(reply wire.Value, err error) (wire.Reading, error) { return wire.ReadInspection(reply, err), nil },
		record: func(k, node int, reading wire.Reading, _ error) bool {
			all[k].ByNode[node] = reading
			return enough != nil && enough(all, k)
		},
	}
	if isUrgent {
		q.mayHurry = func() bool { return all[0].Answered() >= s.Quorum }
	}
	if err := q.ask(ctx, s); err != nil {
		return nil, err
	}
	return all, nil
}

// questions holds commands that may safely run twice, each of which is sent to all nodes.
type questions[T any] struct {
	count            int
	command          func(i, node int) []any
	silent           []error // see [Ask]; may be nil
	timeout          time.Duration
	endsWithShutdown bool
	read             func(reply wire.Value, err error) (T, error)               // parses a reply, on the node's goroutine
	record           func(command, node int, answer T, err error) (enough bool) // stores an answer, on the caller's goroutine
	mayHurry         func() bool                                                // whether the timeout runs in real time now; may be nil
}

// ask sends the commands, and returns nil when all answers are recorded, when q.record returns true, or at the timeout.
// It returns ctx.Err() if ctx ends first, and ErrClosed if q.endsWithShutdown is set and Shutdown comes first.
func (q questions[T]) ask(ctx context.Context, s *Set) error {
	type arrival struct {
		command, node int
		answer        T
		err           error
	}
	arrivals := make(chan arrival, q.count*len(s.nodes))
	for c := range q.count {
		for i, n := range s.nodes {
			onReply := func(reply wire.Value, _ bool, err error) {
				answer, err := q.read(reply, err)
				arrivals <- arrival{c, i, answer, err}
			}
			if q.silent != nil && q.silent[i] != nil {
				onReply(wire.Value{}, false, q.silent[i])
				continue
			}
			n.Query(q.command(c, i), s.Pulse.Now(), onReply)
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
			if q.record(a.command, a.node, a.answer, a.err) {
				return nil
			}
		case <-limit.C:
			if limit.Over() || q.mayHurry != nil && q.mayHurry() && limit.OverInRealTime() {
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

// Query queues a question, and reports whether the node accepted it. It calls onReply once, with the reply or an error.
//
// If the connection breaks, Query sends the question again, unless a node timeout has passed since the given pulse reading.
// onReply is then called with repeated set, because the node may also run an earlier copy of the question, before or after
// the copy that it has answered.
func (n *Node) Query(
	args []any, since time.Duration, onReply func(reply wire.Value, repeated bool, err error),
) (taken bool) {
	err := n.Ask(args, n.Clock(), func(reply wire.Value, err error) {
		err = cmp.Or(err, reply.Err())
		switch {
		case err == nil:
			onReply(reply, false, nil)
		case errors.Is(err, node.ErrBroken) && n.Pulse.Now()-since < n.Timeout:
			n.Query(args, since, func(reply wire.Value, _ bool, err error) { onReply(reply, true, err) })
		default:
			onReply(wire.Value{}, false, wire.Explain(err))
		}
	})
	if err != nil {
		onReply(wire.Value{}, false, err)
	}
	return err == nil
}
