package redlock

import "context"

// JoinTraces joins several traces into one, for example for metrics and spans together. Each
// function of the result calls the functions of all traces, in this order. If no trace has a
// function, it stays nil and costs nothing. Nil traces are ignored. If one function panics, the
// others are still called.
func JoinTraces(traces ...*Trace) *Trace {
	var j Trace
	for _, t := range traces {
		if t == nil {
			continue
		}
		j.AttemptDone = both(j.AttemptDone, t.AttemptDone)
		j.Waiting = both(j.Waiting, t.Waiting)
		j.Waited = both(j.Waited, t.Waited)
		j.Renewed = both(j.Renewed, t.Renewed)
		if a, b := j.Lost, t.Lost; a == nil {
			j.Lost = b
		} else if b != nil {
			j.Lost = func(ctx context.Context, key string, err error) { defer b(ctx, key, err); a(ctx, key, err) }
		}
		j.Released = both(j.Released, t.Released)
		if a, b := j.NodeDone, t.NodeDone; a == nil {
			j.NodeDone = b
		} else if b != nil {
			j.NodeDone = func(info NodeInfo) { defer b(info); a(info) }
		}
		j.NodeDown = both(j.NodeDown, t.NodeDown)
		j.NodeUp = both(j.NodeUp, t.NodeUp)
		if a, b := j.VoteWithheld, t.VoteWithheld; a == nil {
			j.VoteWithheld = b
		} else if b != nil {
			j.VoteWithheld = func(node, key string, err error) { defer b(node, key, err); a(node, key, err) }
		}
		j.DebtPaid = both(j.DebtPaid, t.DebtPaid)
	}
	return &j
}

// both returns a function that calls a and then b, even if a panics. If one is nil, it returns the
// other.
func both[A, B any](a, b func(A, B)) func(A, B) {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	return func(x A, y B) { defer b(x, y); a(x, y) }
}
