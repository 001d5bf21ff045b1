package lease

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// UnknownTTL is the least time for which a node is owed the release of a token that another holder has stored. The node may
// have a longer TTL than the others, but the debts to a dead node must end.
const UnknownTTL = time.Hour

// Takeover says which held token a lease should continue.
type Takeover struct {
	Token     string
	KeepToken bool // become another handle for Token, instead of replacing Token with the lease's fresh token
	GateFirst bool // ask the gate first, so that callers who resume Token at the same time do not split the votes
}

// Swap is the counterpart of Acquire for a key that is held: it replaces the holder's token on every node that has
// the token, and shortens no TTL. It returns as soon as a quorum has replaced the token. It fails when a quorum is
// out of reach, after the node timeout, or when ctx ends.
//
// The caller must call Begin after a success, and SwapBack after any failure.
func (l *Lease) Swap(ctx context.Context, from Takeover) (Grants, *Failure) {
	l.resumed, l.longest = true, max(l.ttl, min(UnknownTTL, l.table.cfg.MaxTTL))
	if from.KeepToken {
		l.keepToken(from.Token)
	} else {
		l.former = from.Token
	}

	start, timeout := l.nodes.Now(), l.nodes.TimeoutFor(l.ttl)
	e := l.newExtension(resumeCmd, start, l.ttl, wire.Extends) // needs no l.mu: no other goroutine knows the lease yet
	e.caller = ctx
	if from.GateFirst && l.nodes.Len() > 1 {
		gate := l.nodes.ConnectedGate(l.storedKey(0), start)
		// If the gate refuses, another caller is probably resuming the token, so give that caller two round trips to finish.
		// Then ask the other nodes anyway, because the gate may be the only node that lacks the token.
		if !e.askFirst(ctx, gate, l.nodes.Deadline(start, timeout/4)) {
			_ = l.nodes.Sleep(ctx, 2*l.nodes.Now().Since(start)) // if the sleep is cut short, Run below fails for the same reason
		}
	}
	e.round.Run(ctx, l.nodes.Deadline(l.nodes.Now(), timeout))
	if !e.round.Won() {
		return Grants{}, e.failure()
	}
	return Grants{operation: &e.operation, Outlast: e.outlasts}, nil
}

// keepToken makes the lease another handle for a token that any node may have.
func (l *Lease) keepToken(token string) {
	l.token = token
	l.keepsToken = true
	l.repeats = l.repeats || token == wire.Readers // all readers store this marker, so later leases will have the same token
	for i := range l.on {
		l.on[i].token = maybe
	}
}

// SwapBack ends a failed takeover. Every node that may have the new token is owed a command that puts the former
// token back. SwapBack does not wait.
func (l *Lease) SwapBack() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stage = dropped
	l.withdraw()
	for i, p := range l.on {
		if l.former != nil && p.mayHold() {
			args := l.renewArgs(l.former, l.token, time.Millisecond, wire.Extends)
			l.nodes.Node(i).Owe(node.Debt{Key: l.keys[0], Token: l.token, Args: args, Late: true, MayStore: true, Expires: l.expiry()})
		}
	}
}

// EndFormer ends this table's handles of the token that a takeover has replaced. Call it after Begin has succeeded.
func (l *Lease) EndFormer() {
	if l.former != nil {
		l.endOthers(l.former.(string), "Resume has taken it over")
	}
}

// releaseFormer deletes the former token on the nodes that may have missed the swap. The caller holds l.mu.
func (l *Lease) releaseFormer() {
	for i, p := range l.on {
		if l.former != nil && p.token != present {
			l.nodes.Node(i).Owe(node.Debt{Key: l.keys[0], Token: l.former, Expires: l.expiry()})
		}
	}
}

// endOthers ends the other handles of a token that l has replaced or is releasing.
func (l *Lease) endOthers(token, why string) { l.table.endHandles(l.keys, token, why, l) }

// EndHandles ends the handles of a token under a stored key as lost. If the token belongs to a hold, it ends the hold.
func (t *Table) EndHandles(key, token, why string) { t.endHandles([]any{key}, token, why, nil) }

func (t *Table) endHandles(keys []any, token, why string, except *Lease) {
	for _, other := range t.handlesOf(token, keys) {
		// Resume takes over one key at a time, so two handles with the same token may have no key in common.
		if other == except || !other.hasAnyOf(keys) {
			continue
		}
		other.mu.Lock()
		other.lose(why)
		if wire.IsReleased(token) {
			other.endHold() // otherwise that handle could store the hold on the nodes again
		}
		other.mu.Unlock()
	}
}

func (t *Table) handlesOf(token string, keys []any) (handles []*Lease) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, key := range keys {
		handles = append(handles, t.copies[entry{key.(string), token}]...)
	}
	if l := t.leases[token]; l != nil {
		handles = append(handles, l)
	}
	if wire.IsReleased(token) {
		for _, l := range t.list() {
			if l.minHold > 0 && l.hasAnyOf(keys) && l.holdToken() == token { // the token costs a hash
				handles = append(handles, l)
			}
		}
	}
	return handles
}

func (l *Lease) hasAnyOf(keys []any) bool {
	return slices.ContainsFunc(l.keys, func(key any) bool { return slices.Contains(keys, key) })
}
