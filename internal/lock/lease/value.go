package lease

import (
	"context"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/wire"
)

// The redsync adapter lets its caller choose the token, so a later lock may have the same token (Terms.Repeats). A
// late release could free the later lock. So the release of such a token is not repeated, is not entered in a ledger,
// and is not sent after its timeout. A late rollback could do the same, so an attempt uses a fresh token at first.

// Replace is used instead of Acquire for a lease whose token the caller has chosen. The parameter won is another lease,
// whose Acquire has succeeded. Replace swaps that lease's token for value on the nodes, and takes over its places. While
// connections break, it repeats its round for up to a node timeout.
//
// The caller must call Begin after a success. After a failure the nodes may keep the value for the TTL.
func (l *Lease) Replace(ctx context.Context, won *Lease, value string) (Grants, *Failure) {
	l.token, l.former, l.keepsToken = value, won.token, true
	l.places = won.places
	won.mu.Lock()
	// Cancel won's unsent SETs. On a distant node, one could otherwise store the old token after l has been released.
	won.withdraw()
	won.mu.Unlock()
	by := l.nodes.Deadline(l.nodes.Now(), l.nodes.TimeoutFor(l.ttl))
	for {
		l.mu.Lock()
		e := l.newExtension(resumeCmd, l.nodes.Now(), l.ttl, wire.Extends)
		l.mu.Unlock()
		e.caller = ctx
		e.round.Run(ctx, by)
		if e.round.Won() {
			return Grants{operation: &e.operation}, nil
		}
		if !e.shouldRepeat(by) {
			return Grants{}, e.failure()
		}
	}
}

// isReplacement reports whether the lease comes from Replace. Such a lease must begin by healing the nodes that lack its
// token: Replace cancels the acquire's unsent SETs, so a slow node may have had no token to swap.
func (l *Lease) isReplacement() bool { return l.former != nil && l.keepsToken }

// Adopt makes the lease a handle for a token that any node may have, without asking the nodes. Only Release may be
// called afterwards. It succeeds only if a quorum answers that it had the token. If a connection breaks after the node has deleted
// the token, the repeat cannot tell that from a key that had expired, and the node counts as a refusal.
func (l *Lease) Adopt(token string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keepToken(token)
	l.adopted, l.defers = true, true
	l.table.hasCopies.Store(true)
	l.longest = max(l.ttl, UnknownTTL)
	l.stage, l.until = held, l.start.Add(l.longest)
	l.startTimer(l.start)
}

// oweDeferred enters the debts that the release of an adopted lease has held back. Entered earlier, a debt would be the first
// command on the next connection and delete the token, and the repeated round would report a lock that had expired.
func (l *Lease) oweDeferred(gate int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.defers = false
	for i, p := range l.on {
		if p.defers && p.mayHold() {
			l.owe(i, releaseNow, listDuty{wakes: i == gate})
		}
	}
}

// tooLate returns why a release that began at start must not be sent any more, or nil if it may still be sent.
func (l *Lease) tooLate(start clock.Instant) error {
	if timeout := l.nodes.TimeoutFor(l.ttl); l.repeats && l.nodes.Now().Since(start) > timeout {
		return nodeset.TimeoutError(timeout)
	}
	return nil
}
