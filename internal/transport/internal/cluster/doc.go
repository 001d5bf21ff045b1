// Package cluster makes the primaries of a Redis Cluster pose as one server. A [Cluster] routes each call to a member: an ordinary
// [node.Node] with a socket to one primary. So a shard that stalls delays no other, and the socket proves who has answered.
//
// # The three rules
//
// One goroutine runs all discoveries. Each asks every primary for INFO and for its own map of slots, and tells the restart guard
// the result before any call goes on.
//
//  1. A socket gets calls only while the guard knows its run, as a primary. Each reply is compared with that run. A member asks
//     for run and role whenever it connects, and as often as a plain node does. It also asks ahead of its acquires, every 250 ms,
//     because a proxy may keep a socket while the server behind it changes.
//  2. A call goes to its slot's owner by the latest discovery. After MOVED it waits for a discovery. Otherwise primary A could
//     restart empty unseen and pass its slots to B, whose votes would satisfy the first rule. A slot can also return without MOVED,
//     as after a cancelled move. So if a member has exported keys since the latest discovery, its votes wait for the next.
//  3. After ASK a call follows at once, and its slot loses its date. A server without slots gets no acquire.
//
// A primary that does not answer a discovery may have restarted unseen (docs/limits.md), but awaiting it would stop all other shards.
//
// # Other promises
//
//   - The run of the single server changes when any primary restarts, fails over, joins or leaves. If a second primary is silent
//     at that time, it may have restarted too, so its holders lose their locks unless it answers within about 2 s.
//   - Whatever fails, a slot's date (the time since which it has lost no key) is never earlier than package slotdate allows.
//   - Calls for one key keep their order, unless their slot moves or they wait for a hook. A call that was dropped is not
//     written after a later one even then, and a command runs at most once.
//   - A former primary's queued calls and debts go to its successor. Its open calls fail with [node.ErrBroken].
//
// # Traffic
//
// There is one connection to each primary. A second, the spare, lasts for 10 s after a primary has been slow to answer a discovery.
// A discovery sends each primary three commands: every 30 s, and at once after a sign of change. While a primary is unreachable, one
// other is asked for its map four times a second, which is a glance.
//
// # Reading order
//
// Follow a call through route.go, trust.go and detour.go. cluster.go has the goroutine of the discoveries, which ask in query.go,
// decide in slots.go and topology.go, explain their failures in query_errors.go, and publish in discovery.go. member.go starts and
// stops the nodes, redial.go follows an address to another server, and health.go says if the nodes are up. dates.go, promotions.go
// and rejoin.go gather further facts for the guard. The application's client is the subject of client.go, names.go and inquiry.go.
package cluster
