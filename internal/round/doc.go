// Package round sends one call to each node of a set and counts the votes. It does not know what the calls
// ask, or what follows from the result.
//
// A round is won at the quorum-th grant, without waiting for the other nodes. It is lost when a quorum is out
// of reach, at its deadline, or when it is cancelled. The operation that starts it owns the calls: as their
// [node.Owner] it writes each command, reads each reply, and tells the round how that node voted.
//
//	caller                          node i, through the owner
//
//	runner.Begin(&r, spec)
//	r.SendAll()                     Take:    r.Depart(i), and return the command
//	r.AwaitVerdict(…)               Answer:  r.Record(i, vote, reason)
//	r.Close(deadline)
//	r.Won()
//
// [Round.Run] does the three steps in the middle.
//
// # Locking
//
// A round has no mutex of its own. It borrows that of its owner, so that the owner can change its state and
// the round's in one step. The methods that send or wait (Run, Send…, Await…) must be called without it. The
// others need it held, unless they say otherwise, or only read the result of a closed round.
package round
