package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// To every other client, the readers of a key are a single holder: while a node has any of them, the key holds
// the marker wire.Readers. So a node has either readers or one writer, and since any two quorums share a node,
// a writer never holds the key beside a reader.

// Shared makes the caller a reader of the key. Any number of readers can hold a key together, but none while a
// writer holds it. A writer is any call without this option, and any other Redlock client. Each reader has its
// own token and TTL, so one that crashes is gone after its TTL even while others renew.
//
// Readers and writers take turns like all callers of Acquire, and readers that are next in line get the key together.
// Once a writer waits, later readers wait behind it, or get ErrHeld from TryAcquire and TryDo. A writer that does not
// wait, or belongs to another library, has no turn, and gets the key only if it finds no reader. A writer with several
// keys has a turn at only one key at a time, so readers of its other keys can starve it. Besides a quorum, a reader
// needs an answer from the node that keeps track of waiting writers; see the [time limits].
//
// Turns have these further limits, none of which admits a reader beside a writer:
//
//   - If readers and a writer are woken within one round trip, either may win. A reader also loses its turn if it
//     reaches a node that it needs before the holder's release does.
//   - A writer can lose its turn if it stalls for a second, or if the node that keeps track of it restarts or does not
//     answer a reader in time.
//   - A writer that freezes or crashes while it waits keeps readers out for about 2.3 s, and each further such writer
//     adds a second. A writer whose connection has closed is skipped, unless it was polling or the node is a Cluster.
//   - A refused reader occupies a node for a moment if the writer's key is missing there. If many processes try all the
//     time instead of waiting, the writer never finds that node free, and loses its lock when another node fails.
//
// Do, TryDo and Lock.Context give a reader a ctx. A second reader of the key whose ctx descends from that ctx does not
// wait for writers while the first reader holds the key. With any other ctx, a reader that acquires its key a second
// time may wait behind a writer that is itself waiting for the reader.
//
// A reader cannot become a writer: it would wait for itself. Its Fence is 0, even with WithFencing. MinHold, Permits,
// several keys and Lead are refused with this option, and Resume takes the token of a reader only with KeepToken.
//
// [time limits]: https://github.com/redlock-go/redlock/blob/main/docs/use.md#time-limits
func Shared() AcquireOption { return func(c *acquireConfig) { c.shared = true } }

// errWritersTurn is the error class of a reader's acquire that the gate has refused because it is a writer's turn.
var errWritersTurn error = &kind{"it is a writer's turn", ErrHeld}

// checkReader returns an error if the options, or the number of keys, are not allowed for a reader.
func (c *acquireConfig) checkReader(keys int) error {
	switch {
	case keys > 1:
		return errors.New("redlock: Shared: a reader has one key; acquire the keys one by one, in a fixed order")
	case c.minSet:
		return errors.New("redlock: Shared: MinHold keeps other callers out, which a reader cannot do")
	case c.permits != 1:
		return errors.New("redlock: Shared: Permits limits the holders, but readers are not counted; give one of them")
	case c.resumes && !c.keepToken:
		return errors.New("redlock: Shared: a reader cannot be taken over; pass KeepToken, or acquire the key anew")
	}
	return nil
}

// checkResumable returns an error if Resume cannot use token with the options of q. Resume calls it after newRequest.
// Only the token tells whether the lock is a reader's, so checkResumable also sets q.shared for a reader's token.
func (q *request) checkResumable(token string) error {
	switch {
	case wire.IsReader(token):
		q.shared = true
		return q.checkReader(len(q.keys))
	case q.shared:
		return errors.New("redlock: Shared: the token is not that of a reader")
	case token == wire.Readers && !q.keepToken:
		return errors.New("redlock: token: it stands for all readers of a key, who cannot be taken over")
	}
	return nil
}

// join acquires the key for a reader, and notes in the Locker's lines where a writer has caused a refusal. If the
// gate's refusal may be due to a dead token, and a survey finds no writer, join asks all nodes.
func (l *Locker) join(ctx context.Context, q *request, via route) (*Lock, *lease.Failure) {
	key := l.cfg.prefix + q.keys[0]
	via.Route = l.readersRoute(ctx, q, key, via.Route)
	k, failure := l.runRounds(ctx, q, via.Route)
	if failure != nil && mayBeDeadWriter(via, failure) && via.doubtsGate(failure) {
		held := l.isHeldByWriter(ctx, key, q.ttl)
		if err := l.nodes.Err(ctx); err != nil {
			failure = failure.WithCause(err)
		} else if !held {
			k, failure = l.runRounds(ctx, q, lease.Route{Way: lease.WithVeto, Gate: via.Gate})
		}
	}
	switch {
	case failure == nil:
	case failure.RefusedAtGate():
		l.lines.NoteWriter(key, waiting.WriterAtGate)
	case failure.Denied:
		l.lines.NoteWriter(key, waiting.WriterPastGate)
	}
	return k, failure
}

// readersRoute returns via, adapted to a reader. Readers do not compete with each other, so they normally ask all nodes
// at the same time, and the gate has a veto. But even a grant that is rolled back keeps a writer from storing its token
// on a node that lacks it. So a reader asks the gate first if it is waiting, or if readers of its Locker were refused
// recently. If that refusal came from a writer whose token the gate lacks, a survey checks for the writer before the
// gate is asked.
func (l *Locker) readersRoute(ctx context.Context, q *request, key string, via lease.Route) lease.Route {
	via.Places = nil // a reader's lock does not keep its place in the line, which the next readers need
	writer := l.lines.Writer(key)
	if via.Way == lease.Direct {
		// Not ConnectedGate, or a process that has just started would often miss the veto.
		via.Gate = l.nodes.Gate(key, l.nodes.Now())
		via.Way = lease.GateFirst
		if writer == waiting.NoWriter {
			via.Way = lease.WithVeto
		}
	}
	switch {
	case q.outer != nil && q.outer.Err() == nil:
		via.Way = lease.Nested
	case writer == waiting.WriterPastGate && l.isHeldByWriter(ctx, key, q.ttl):
		via.Way = lease.GateFirst
		via.KnownHeld = true
	}
	return via
}

// isHeldByWriter reports whether a survey shows a writer that holds the key on a quorum. It is called only after a
// refusal, so with a single node it returns true without asking again.
func (l *Locker) isHeldByWriter(ctx context.Context, key string, ttl time.Duration) bool {
	return l.nodes.Len() == 1 || l.nodes.AreHeld(ctx, []string{key}, wire.HolderOf(wire.Readers), l.nodes.TimeoutFor(ttl))
}

// mayBeDeadWriter reports whether a token at the gate has kept a reader from asking the other nodes, and the attempt is
// allowed to check whether that token is dead (gate.go).
func mayBeDeadWriter(via route, f *lease.Failure) bool {
	if !via.Way.AsksGateFirst() || via.KnownHeld || via.doubtsGate == nil {
		return false
	}
	return f.Cause == nil && f.RefusedAtGate() && !f.IsWritersTurn()
}
