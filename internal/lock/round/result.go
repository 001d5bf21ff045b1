package round

import "github.com/redlock-go/redlock/internal/clock"

// Start returns when the round began. It needs no mutex.
func (r *Round) Start() clock.Instant { return r.start }

// Tally returns the votes counted so far.
func (r *Round) Tally() Tally { return r.tally }

// Cause returns the error with which the round was cancelled, or declared lost by [Round.Overrule]. Otherwise it returns nil.
func (r *Round) Cause() error { return r.cause }

// Won reports whether a quorum has granted, and the round was neither cancelled nor declared lost by [Round.Overrule].
func (r *Round) Won() bool { return r.cause == nil && r.tally.Won() }

// IsClosed reports whether the counting has ended.
func (r *Round) IsClosed() bool { return r.closed }

// IsComplete reports whether every call has ended, so that no node refers to the round any more.
func (r *Round) IsComplete() bool { return r.unanswered == 0 }

// IsWorthRepeating reports whether a closed round was lost for a reason that is unlikely to recur in the next round.
func (r *Round) IsWorthRepeating() bool {
	if r.cause != nil {
		return r.cause == ErrStale
	}
	return r.tally.Retry > 0 && !r.tally.Won() && !r.tally.Blocked()
}

// Stands reports whether a quorum of the grants still counts. A node forgets its vote when it restarts, and a restart
// ends the node's connections, so a vote counts only while the connection that brought it is open. A node that sends through
// a go-redis client (Opaque) may lose connections unnoticed, so its grant counts only if trustOpaque is true.
func (r *Round) Stands(trustOpaque bool) bool {
	count := 0
	for i, n := range r.runner.nodes.All() {
		trusted := trustOpaque || !n.Opaque()
		if r.calls[i].vote == Granted && !r.IsStale(i) && trusted {
			count++
		}
	}
	return count >= r.tally.Quorum
}

// IsStale reports whether node i has lost its connection or restarted since the round's command was sent to it. The round's
// owner may call IsStale without the mutex while it handles the Answer from node i.
func (r *Round) IsStale(i int) bool {
	return r.calls[i].epoch != r.runner.nodes.Node(i).Epoch() || r.calls[i].link.HasEnded()
}

// HasDeparted reports whether the command for node i was handed over for sending, so that the node may have run it.
func (r *Round) HasDeparted(i int) bool { return r.calls[i].departed }

// Vote returns how node i was counted.
func (r *Round) Vote(i int) Vote { return r.calls[i].vote }

// Reason returns why node i did not grant, and nil if it did.
func (r *Round) Reason(i int) error {
	switch c := &r.calls[i]; {
	case c.vote == Granted:
		return nil
	case c.vote != Pending:
		return r.reasons[i]
	case c.asked:
		return ErrNotHeard
	}
	return ErrNotAsked
}
