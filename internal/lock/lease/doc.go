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
// # Words
//
// CONTRIBUTING.md explains the words that other packages share, such as round, gate, debt, heal, restore and hold.
//
//	operation     a round with the lease's state for it: an acquisition, an extension or a deletion
//	extension     a round of the renew script: a renewal, a confirmation or a swap
//	deletion      the round of a release or a rollback, even if it leaves a hold
//	stands        said of a won round while a quorum of its grants counts; a grant stops counting when its connection ends
//	confirmation  a further round before a lease begins, if the first round does not stand or its fence is not final
//	swap          the round that replaces a former token with the lease's token, as in a takeover by Resume
//	adopt         to make a lease for a given token without asking the nodes, in order to release that token
//	route         whether an acquire asks the gate first, and what it tells the gate; its offer is the permits to choose from
//	handover      holds back this Locker's next caller after a release, until the gates have said whether others wait
//	presence      what a lease knows of its token on one node
//	cut off       said of a command that was sent but will get no reply, so it may have run or may still run
//	intercepted   said of a command that a go-redis hook or the server's ACL has stopped
//	forgot        said of a node that has restarted since it last had the token
//	gap           the time in which a restarted node has lacked the token while a client with GuardBrief could count its vote
//	backlog       the leases that still have to be restored on one node
//	lost time     how much sooner a key expires than our clock predicts, as after a pause of this machine
//	verify        to ask the nodes how long they keep a token, and shorten the validity to match; doubtClock verifies all leases
//
// A lease is dropped if it was lost or its takeover has failed, so that its keys are left to expire. It is kept if its release has
// left a hold, freed if the nodes must delete its token, and detached if its keys stay for another process to resume.
//
// A late command was cut off and may still reach its node. A late answer arrives after its round was decided. A late restore
// stores the token after rivals may have begun to count the node's vote; a restore that has failed by then is overdue.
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
// The rest can wait: restarts (restore.go, gap.go, backlog.go, heal.go, runcheck.go), flushes (flush.go), clocks
// (losttime.go, verify.go), waiters (route.go, handover.go), ages (age.go), and the options
// (timer.go, autorenew.go, fence.go, minhold.go, resume.go, reader.go).
package lease
