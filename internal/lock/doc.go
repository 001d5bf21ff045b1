// Package lock has no code. It is the map of the layer that decides who holds a key.
//
// These packages keep a lock exclusive. Each imports only those below it:
//
//	lease    one token: store, renew, restore and delete it
//	round    one call to each node, and the count of their votes (tally.go)
//	nodeset  the nodes together: restarts, timeouts, their order for a key
//	guard    which votes must not count, because a node may have lost keys
//	count    how many elements of a slice meet a condition
//
// These only decide who asks, and when:
//
//	contend    when and how to ask again for a key that others want too
//	waiting    which local caller asks next
//	pacer      how many automatic renewals are in flight
//	jobretry   how long a scheduled job retries
//	deadtoken  tokens that a Locker has given up, but that the nodes may still have
//
// These are the main paths. Names before the bar are in the root package or nodeset, and the others in lease:
//
//	acquire   TryAcquire → attempt → runRound  │ Acquire → [round] → Begin, or Rollback
//	renewal   Renew                            │ renew → [round] → applyRenewal → healMissing
//	          (automatic)                      │ planRenewal → onTimer → pacer → autoRenew → renew
//	release   Release                          │ endByRelease → [round]; a node that misses it gets it later
//	restart   identify → Hooks.Started         │ Restore → healing → checkGaps; meanwhile, acquires ignore the node's vote
//
// model/README.md names the test and the function for each rule and argument of docs/safety.md.
package lock
