// Package redsync has the API of github.com/go-redsync/redsync/v4, over redlock. A service moves by
// changing two imports:
//
//	github.com/go-redsync/redsync/v4                    github.com/redlock-go/redlock/contrib/redsync
//	github.com/go-redsync/redsync/v4/redis/goredis/v9   github.com/redlock-go/redlock/contrib/redsync/redis/goredis/v9
//
// It covers clients of go-redis v9, including those for Sentinel and Cluster. A program that uses redigo,
// go-redis v8 or older, rueidis, valkey-go or a Pool of its own needs a v9 client just for its locks. Both
// libraries use the same keys and exclude each other, so you can move one process after the other, as the
// [migration guide] shows.
//
// Like redsync, this package renews no lock by itself. New code should use [redlock.Locker.Do], which does, and tells you
// when the lock is lost.
//
// # After a restart of Redis
//
// A server that has just started or failed over may have forgotten locks that are still held. So it grants no lock
// until it has run for the expiry of that lock, which is 8 s by default. If that leaves no majority of the pools, Lock
// and TryLock wait, whatever their number of tries, and log one line through log/slog. This also happens on a new
// server, and after a clean restart. Holders can use Extend and Unlock meanwhile, and TryLock does not wait for a
// key that its holder has restored.
//
// A call waits only if the pause ends within 65 s of its start and before the deadline of its ctx, and if fewer than
// 1,000 calls are waiting. Otherwise it fails, unless its own tries outlast the pause and fewer than 2,000 calls are
// waiting. So keep the expiry at a minute or less, and call Extend during longer work. With an expiry of an hour, Lock
// fails for an hour after each restart.
//
// All processes that lock a name need the same expiry, because each waits only for its own.
//
// The environment variable REDSYNC_RESTART_GUARD gives up some of this safety:
//
//	brief   The pause is 2 s, in which holders restore their keys. A holder that is paused or cut off can get a rival.
//	off     There is no pause, and any held lock can be granted again after a restart. Use this only in tests,
//	        or for locks that only save work.
//
// From ignores the variable, and behaves as the [redlock.GuardMode] of your Locker says: by default, calls fail after a
// restart that the Locker has seen.
//
// # Differences
//
// Results, error types and stored keys are those of redsync v4.18, apart from this list.
//
//   - Waiting: Lock waits in a queue, and a release wakes it. It adds up all delays of its tries in advance and
//     waits that long, and then queues again for the time that their round trips would take. LockContext stays in
//     the queue for half of the time up to its deadline, and then tries at its delays, so that a busy key does
//     not go to callers whose time is nearly over.
//   - Quick hand-over: the next holder can start before Unlock returns, whereas redsync's waiters usually come much
//     later. So commit your transaction, and delete the Mutex from any map, before you call Unlock. A wrapper that
//     does so afterwards can lose an update, or delete the next holder's Mutex, whose key then stays locked.
//   - Cost: each Lock and Extend sends an INFO too, and the first call after ten idle seconds loads 10 kB of
//     scripts. With several pools, a Lock that takes over 10 ms takes a second round trip. [From] is cheaper,
//     even with a Locker from [redlock.New] over the same clients. The [benchmark] has the figures.
//   - Rights: Extend and waiting need the right to PTTL. The manual lists [all commands].
//   - Traces: while a lock is held, each client gets two INFOs a second, which redisotel exports as traces of
//     their own. From makes none, if its Locker has URLs or plain clients.
//   - Cancelled Unlock: it frees the lock even if its ctx has ended.
//   - Simultaneous Unlocks: if one process unlocks the same value twice at once, both calls can return true, whereas
//     redsync returns true only once. So do not let the result choose which goroutine cleans up.
//   - Same value: Lock leaves a key alone that already has the value of your WithGenValueFunc. redsync deletes
//     it after a failed try, so that its next try takes the lock from the holder.
//   - Until: it leaves out 9 % of the expiry instead of 1 %, because chrony can run a clock that fast. The key still
//     stays for the whole expiry.
//   - Longer expiry: Extend may leave a longer expiry that another Mutex with the same value has set.
//   - Repair: Lock and Extend store the key again on a minority of the nodes that lacks it.
//   - WithSetNXOnExtend: it has no effect. Extend fails if a majority lacks the key, because somebody else may
//     have had the lock.
//   - Majority: with several pools, a call returns once a majority has decided, so its error may name fewer
//     nodes. It waits for a quarter of the expiry at most, unless the process is busy. WithFailFast and
//     WithShufflePools have no effect.
//   - Outages: a command is not repeated after a timeout. Calls to a node that is down fail at once, for up to
//     two seconds after it is back, or longer if dials to it have timed out. It then gets the Unlock that it
//     has missed, unless the value is your own.
//   - Stalls: if too few nodes answer, Extend tries again like [redlock.Lock.Renew], until 3 s after its start at most.
//     The first Extend of a Mutex with WithValue tries once.
//   - Eviction: a server that may evict keys grants no lock while it is 90 % full. log/slog gets one warning of it beforehand.
//   - Restarts: new locks pause for one expiry, as described above. Holders restore their keys on a node that has
//     restarted or failed over. Processes with redsync do neither.
//   - Late restores: if a holder restores its key more than two seconds after the only node or a majority has
//     restarted, a client with a shorter expiry or with redsync may have had the lock. So its Unlock and Extend fail.
//     The value is on the nodes again, so Valid still finds it, and so does another Mutex with WithValue.
//   - Errors while Redis answers: a call that may not wait for the pause after a restart fails. A service that goes on
//     without the lock after an error has no exclusion for that long, so make it retry or fail instead.
//   - Unlock by another process: the process that has locked does not learn of it, so a restart within the
//     expiry can [bring the key back]. If the reply to such an Unlock is lost, it reports that the lock had expired.
//   - Hooks: commands go through your clients, but as pipelines, and with INFO, SUBSCRIBE and other scripts
//     than redsync's. So ProcessPipelineHook sees them and ProcessHook does not, and a mock that expects redsync's
//     commands fails. A hook that renames keys must do so in both, and in SET, EVAL and EVALSHA alike, or every Lock
//     fails at once, as it does if a wrapper renames keys in its SetNX. To check that, the first Lock over a client
//     shows its hooks two SETs and a pipeline, which are cancelled unsent. Calls at the same moment may
//     share a pipeline, whose ctx then has the values of none of them. So if a hook names keys by a value in the
//     ctx, every Lock fails: put that value into the name. If a hook refuses a key, other keys are not affected,
//     except that with your own value, an Unlock in the same pipeline may fail if the hook panics or blocks.
//     The manual has the [limits of hooks]. A Cluster's locks use their own connections, and its hooks see only
//     [one question for each Lock].
//   - Pooled contexts: hooks may read the values of a ctx after the call has returned. So pass the request's own
//     context, and not a *gin.Context or a *fasthttp.RequestCtx, which the framework reuses.
//   - Pipes: no lock is granted over a net.Pipe, which has no buffer, as with the Dial of miniredis. In
//     testing/synctest, use the clients of package redlocktest.
//   - Limits: the expiry is 10 ms to 366 days. A name must not be empty or end like a key of redlock's own,
//     such as ":redlock-fence". A MultiDBClient, a Ring of several servers and an address given twice
//     are refused.
//   - Goroutines: all Redsyncs over the same clients share a few, which end ten seconds after the last lock,
//     or with Close.
//
// # Tests
//
// Tests with redismock fail, because they expect redsync's commands, so use miniredis or
// [github.com/redlock-go/redlock/redlocktest]. The first lock on miniredis is slow, because it compiles the scripts,
// so take a lock before any timed part. A test that starts a real server should set REDSYNC_RESTART_GUARD=off, or its
// first lock waits for one expiry, and fails if that is much more than a minute.
// With goleak, call Close on the Redsync.
//
// [migration guide]: https://github.com/redlock-go/redlock/blob/main/docs/migration/redsync.md
// [benchmark]: https://github.com/redlock-go/redlock/blob/main/docs/benchmark.md#through-your-own-client
// [all commands]: https://github.com/redlock-go/redlock/blob/main/docs/nodes.md#narrower-rights
// [limits of hooks]: https://github.com/redlock-go/redlock/blob/main/docs/sentinel-cluster.md#through-a-client
// [one question for each Lock]: https://github.com/redlock-go/redlock/blob/main/docs/sentinel-cluster.md#hooks-of-a-clusterclient
// [bring the key back]: https://github.com/redlock-go/redlock/blob/main/docs/limits.md#passing-locks-on
package redsync
