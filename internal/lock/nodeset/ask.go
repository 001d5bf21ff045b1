package nodeset

import (
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/lock/count"
	"github.com/redlock-go/redlock/internal/wire"
)

// askTimeouts limits [Ask], in node timeouts. A silent node fails after one timeout, but many commands may take a node longer.
const askTimeouts = 10

// Answers is what the nodes have said to one command. Both slices have an element for each node.
type Answers[T any] struct {
	Values []T
	Errs   []error // nil for a node that has answered
}

// Count returns how many nodes have answered.
func (a Answers[T]) Count() int {
	return count.Where(a.Errs, func(err error) bool { return err == nil })
}

// Ask sends n commands to each node, outside any lock. If silent[i] is not nil, node i is not asked, and its answers have that
// error. read runs on the node's goroutine. A command may run twice, or after Ask has returned. Ask fails only if ctx ends.
func Ask[T any](
	ctx context.Context, s *Set, silent []error,
	n int, command func(i, node int) []any, read func(reply wire.Value, err error) (T, error),
) ([]Answers[T], error) {
	all, timeout := make([]Answers[T], n), askTimeouts*s.Timeout()
	for i := range all {
		all[i] = Answers[T]{make([]T, s.Len()), slices.Repeat([]error{TimeoutError(timeout)}, s.Len())}
	}
	q := questions[T]{
		count: n, command: command, silent: silent, timeout: timeout, read: read,
		record: func(i, node int, value T, err error) bool {
			all[i].Values[node], all[i].Errs[node] = value, err
			return false
		},
	}
	return all, q.ask(ctx, s)
}

// CountPermits asks for the smallest n that includes every permit of a key that is in use, which is at least 1. The nodes
// do not store n, so it looks for all permits below most. It treats silent like [Ask].
func (s *Set) CountPermits(ctx context.Context, key string, most int, silent []error) (Answers[int], error) {
	read := func(reply wire.Value, err error) (int, error) {
		if wire.DeniesKey(err) || wire.CrossesSlots(err) { // a user who cannot read the permits' names cannot lock them either
			return 1, nil
		}
		if err != nil || reply.Kind == wire.Int {
			return int(min(max(reply.Int, 1), int64(most))), err
		}
		holders, err := wire.ReadSurvey(reply, most)
		n := len(holders)
		for n > 1 && holders[n-1] == wire.Free {
			n--
		}
		return n, err
	}
	args := []any{"evalsha", s.cfg.Scripts.Permits.SHA, 2, wire.PermitName(key, 1), wire.PermitName(key, most-1), most - 1}
	command := func(int, int) []any { return args }
	all, err := Ask(ctx, s, silent, 1, command, read)
	if err == nil && slices.ContainsFunc(all[0].Errs, wire.IsReply) { // the script makes up names, which some servers forbid
		args = s.cfg.Scripts.Survey.OnKeys(wire.PermitNames(key, most))
		all, err = Ask(ctx, s, silent, 1, command, read)
	}
	return all[0], err
}
