// Package redlock holds locks on a quorum of independent Redis or Valkey nodes.
//
// # Model
//
// Make one Locker for a set of nodes, with Open or New; one node is enough to begin with. An acquire
// sends SET key token NX PX ttl to all nodes at once. It succeeds when a quorum has stored the token and
// enough of the TTL is left. A quorum is more than half of the configured nodes.
//
// The grant is a Lock: a handle that is held until the lock is lost or released. Done, Err and
// Context tell you when that happens.
//
// A failed attempt deletes its keys in the background. If a holder crashes, its key expires after
// the TTL. Callers waiting in Acquire get the key in order of arrival, about one round trip after
// it is free.
//
// # Results
//
// Do acquires a lock, renews it while a function runs, and releases it. Each outcome has one class
// of error, so these cases, from a service that charges orders, may stand in any order. If the function
// takes further locks, it must do so before it begins its work:
//
//	func answer(err error) (status int, text string) {
//		switch {
//		case err == nil:
//			return 200, "charged"
//		case errors.Is(err, redlock.ErrHeld): // the function did not run
//			return 409, "the account is busy: try again"
//		case errors.Is(err, redlock.ErrNoQuorum): // the function did not run
//			return 503, "not charged: try again"
//		case errors.Is(err, redlock.ErrLost): // the function has run, at least in part
//			return 500, "may have been charged: check before you retry"
//		default: // the function has failed, or the call ended before it asked the nodes
//			return 500, "failed"
//		}
//	}
//
// # Promise
//
// At most one client holds a lock at a time, even while a minority of the nodes is down, hung, slow
// or unreachable. A holder learns of its loss before anyone else can get the key. After the first
// contact, a round waits for no node longer than the node timeout, plus the scheduling delays of a busy process.
//
// With Permits(n), a key has up to n holders, and the promise applies to each permit. With Shared,
// it has any number of readers or else one writer.
//
// When nodes restart without their keys, holders restore them, and the restart guard keeps other
// clients out meanwhile (WithRestartGuard).
//
// # Limits
//
// Paused or very busy holders, wrong clocks, forced releases and nodes that lose keys, as in a failover, can
// break the promise. Start at https://github.com/redlock-go/redlock/blob/main/docs/set-ups.md.
//
// # Words
//
// A node is one independent server. A round is one command to all nodes. The TTL is how long the
// nodes are asked to keep a key. Until is the last instant at which the holder may act, and the
// validity is the time left to it. The drift is the allowance for clocks that run at different
// rates. It is taken off the TTL: the validity is TTL − elapsed time − drift.
package redlock
