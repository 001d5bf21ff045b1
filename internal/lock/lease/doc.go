// Package lease follows one token from its first command to its last: it stores the token on the nodes,
// renews it, restores it after restarts and deletes it. A [Lease] is the state behind a redlock.Lock, and a
// [Table] holds the leases of one Locker.
//
// The caller takes the steps of an acquire, and decides how long the lease is valid:
//
//	l.Init(ctx, table, terms, nil, start)          // a fresh token
//	grants, failure := l.Acquire(ctx, via, &by)    // SET NX PX on all nodes
//	if failure == nil {
//		failure = l.Begin(ctx, grants, until)
//	}
//	if failure != nil {
//		l.Rollback(via)
//	}
//
// Resume has the same steps with [Lease.Swap] and [Lease.SwapBack]. From Begin on, the lease is safe for concurrent
// use, and looks after itself until [Lease.Release] is called or the lease is lost.
//
// # Locking
//
// One mutex guards a lease and its rounds, so a release either sees a call to a node or stops the call. Table.mu is
// locked after the mutex of a lease, never before.
//
// # Reading order
//
// lease.go has the state of a lease, and presence.go records which nodes may have the token. acquire.go, renew.go and
// release.go are the three operations. operation.go has the code that their rounds share, which reads the replies
// (command.go) and updates the state. begin.go makes a lease held, and end.go ends it.
//
// The rest can wait: restarts (restore.go, gap.go, backlog.go, heal.go, runcheck.go), clocks (losttime.go, verify.go),
// waiters (route.go, handover.go), and the options (timer.go, autorenew.go, fence.go, minhold.go, resume.go,
// reader.go).
package lease
