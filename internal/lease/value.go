package lease

import (
	"context"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/nodeset"
	"github.com/redlock-go/redlock/internal/wire"
)

// The redsync adapter lets its caller choose the token, so a later lock may have the same one (Terms.Repeats). A
// release that is late could free that lock. It is therefore neither repeated nor owed, and is not sent after its
// timeout.

// Replace is Acquire for a lease with the caller's value: it puts that in place of the token of won, whose Acquire has
// succeeded, and takes over its places. It repeats its round for a node timeout while connections break.
//
// Begin must follow a success. After a failure the nodes may keep the value for the TTL.
func (l *Lease) Replace(ctx context.Context, won *Lease, value string) (Grants, *Failure) {
	l.token, l.former, l.keepsToken = value, won.token, true
	l.places = won.places
	won.mu.Lock()
	won.withdraw() // a SET that is still queued for a distant node could otherwise follow the release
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

// isReplacement reports whether the lease comes from Replace. It then heals the nodes that lack its value, as after any
// acquire: a node that lags behind has never got the withdrawn SET.
func (l *Lease) isReplacement() bool { return l.former != nil && l.keepsToken }

// Adopt makes the lease a handle for a token that any node may have, without asking them. Only Release may follow.
func (l *Lease) Adopt(token string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keepToken(token)
	l.table.hasCopies.Store(true)
	l.longest = l.table.cfg.MaxTTL // the TTL of the holder is unknown
	l.stage, l.until = held, l.start.Add(l.longest)
	l.startTimer(l.start)
}

// tooLate returns why a release that began at start must not be sent any more, or nil if it may.
func (l *Lease) tooLate(start clock.Instant) error {
	if timeout := l.nodes.TimeoutFor(l.ttl); l.repeats && l.nodes.Now().Since(start) > timeout {
		return nodeset.TimeoutError(timeout)
	}
	return nil
}
