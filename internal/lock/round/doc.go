// Package round sends one call to each node of a set and counts the votes. It does not know what the calls
// ask, or what follows from the result.
//
// A round is won as soon as a quorum has granted, without waiting for the other nodes. It is lost when a quorum is out
// of reach, at its deadline, or when it is cancelled. The operation that starts a round owns the calls: as their
// [node.Owner], it writes each command, reads each reply, and tells the round how each node voted.
//
//	caller                          node i, through the owner
//
//	runner.Begin(&r, spec)
//	r.SendAll()                     Take:    r.Depart(i), and return the command
//	r.AwaitVerdict(…)               Answer:  r.Record(i, vote, reason)
//	r.Close(deadline)
//	r.Won()
//
// [Round.Run] combines SendAll, AwaitVerdict and Close.
//
// # Locking
//
// A round has no mutex of its own. It uses its owner's mutex, so that the owner can change its own state and the
// round's state in one step. The methods that send or wait (Run, Send…, Await…) must be called without the mutex. All
// other methods need the mutex held, unless their comment says otherwise or they only read the result of a closed
// round.
package round
