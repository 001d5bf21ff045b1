// Package redlock holds distributed locks on Redis or Valkey with the Redlock algorithm: on one server, or on a majority of
// several.
//
// Make one [Locker] with [Open], or with [New] if you have a go-redis client. [Locker.Do] then waits for a lock, renews
// it while your function runs, and releases it:
//
//	locker, err := redlock.Open([]string{"127.0.0.1:6379"}) // or three servers
//	if err != nil {
//		return err
//	}
//	defer locker.Close()
//
//	return locker.Do(ctx, "lock:orders", 20*time.Second, func(ctx context.Context, _ *redlock.Lock) error {
//		return postOrders(ctx) // ctx ends if the lock is lost
//	})
//
// The lock's time to live (TTL) is 20 s here. It does not limit the work, but frees the key if the holder crashes.
//
// # Kinds of lock
//
//   - [Locker.Do] serves callers in order of arrival, and [Locker.TryDo] returns [ErrHeld] instead of waiting.
//   - [Scheduled] runs a job on one of the instances that start it, and [MinHold] keeps others from repeating it soon.
//   - [Locker.Lead] elects a leader.
//   - [Permits] makes a semaphore: up to n holders, each of which gets one of n numbered permits.
//   - [Shared] makes a read-write lock: many readers or one writer.
//   - [Locker.Acquire] and [Locker.TryAcquire] return a [Lock] that you renew and release yourself.
//   - [Locker.AcquireAll] locks several keys at once.
//   - [Lock.Detach] and [Locker.Resume] pass a lock to another process.
//   - [WithFencing] numbers the holders of a key, so that your database can reject a former holder's write.
//
// [Locker.Ping] tests the connection, [Locker.Inspect] tells who holds a key, and [Locker.Check] whether your servers are fit for
// locks. For monitoring, see [WithLogger], [WithTrace] and [Locker.Stats], and for tests [github.com/redlock-go/redlock/redlocktest].
//
// # Promise
//
// A node is one independent server, and a quorum is more than half of the configured nodes. A plain acquire sends
// "SET key token NX PX ttl" to all nodes at once, where the token is a random value. Each node that stores it votes for
// the caller, who holds the lock if a quorum has voted in time. The lock's validity is the time for which the holder may
// still act: the TTL, less the elapsed time and an allowance for clock drift. Lua scripts renew and release the key only
// while it holds the token.
//
// At most one client holds a lock, or each of its permits, at a time, even while a minority of the nodes is down, hung,
// slow or unreachable. A holder learns of its loss before anyone else can get the key. A node that has just started may have
// forgotten keys, so it has no vote until it has run for a TTL, and holders restore their keys meanwhile. New locks therefore
// pause for a TTL after a lone server has started. [GuardAuto] has the details, and tests avoid the pause with [GuardOff].
//
// Paused or very busy holders, wrong clocks, forced releases and nodes that lose keys, as in a failover, can break the
// promise. Start at [Which set-up?] to learn what can happen with your servers.
//
// [Which set-up?]: https://github.com/redlock-go/redlock/blob/main/docs/set-ups.md
package redlock
