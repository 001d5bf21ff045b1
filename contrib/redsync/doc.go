// Package redsync has the API of github.com/go-redsync/redsync/v4, over redlock. A service moves by
// changing two imports:
//
//	github.com/go-redsync/redsync/v4                    github.com/redlock-go/redlock/contrib/redsync
//	github.com/go-redsync/redsync/v4/redis/goredis/v9   github.com/redlock-go/redlock/contrib/redsync/redis/goredis/v9
//
// The clients must be those of go-redis v9. Both libraries use the same keys and exclude each
// other, so you can move one process after the other.
//
// # Differences
//
//   - Lock waits in a queue, and a release wakes it. It waits as long as all tries and delays of redsync
//     would take.
//   - Unlock ignores the end of its ctx. A node that is down gets the release later.
//   - Extend fails after Until, also with WithSetNXOnExtend: somebody else may have had the lock. Before
//     that it repairs a minority of the nodes, even without the option.
//   - After a restart a node has no vote for one expiry, since it may have forgotten a lock, and holders
//     restore their keys on it. If all nodes start together, or there is only one, Lock and TryLock wait
//     up to two seconds instead. Processes that still use redsync restore nothing. To change this, give
//     From a Locker with redlock.WithRestartGuard.
//   - ErrTaken may name fewer nodes than have the key.
//   - Valid and Until are local. They allow 1 % and 2 ms for the clocks of the nodes.
//   - redlock makes the values. WithGenValueFunc gives their first part.
//   - WithDriftFactor, WithTimeoutFactor, WithFailFast, WithShufflePools and WithSetNXOnExtend have no
//     effect, because redlock always does their work. To change its own settings, use From.
//   - A Redsync has goroutines. Close ends them.
//
// New code should use redlock itself: its handle tells you when the lock is lost.
package redsync
