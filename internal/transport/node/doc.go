// Package node sends calls to one Redis server and brings back the answers. It knows no vote, no lock and no other node.
//
// [Open] makes a node with a socket of its own. Writing and reading do not wait for each other, so a call costs one round trip
// however many others are under way. [Over] makes a node over a client that hides its connections. A bridge then replaces the
// socket, and gives each batch to the client as a pipeline. [Beside] is Open for a
// client that shows its settings, and follows that client to other servers. With a [Router], a node is a member of a Cluster.
//
// With Open, go-redis only logs in, because it would repeat a SET NX, which then meets its own key and looks like a
// refusal. Renewals and releases go before acquires, so that overload costs no held lock. Releases are merged into one
// script call to save the server's CPU, but acquires are not, because a plain SET is cheaper.
//
// # The life of an acquire
//
// One goroutine, the worker, is in one of three states. It is dialing while it has no connection, serving while it sends on a
// connection, and stalled while it keeps a socket that has timed out. The table in worker.go lists each change of state.
//
// An acquire waits in the queue until the serving worker writes it in a batch. The connection's reader gives the reply to the
// call's [Owner]. Suppose now that the node timeout is 300 ms, no lock is held, and the acquire is written to a socket at time 0.
//
// One packet is lost. At 75 ms the worker dials beside the silent socket. The new connection is answered first, so the worker
// resets the old socket, which discards the acquire's bytes. The acquire fails with [ErrBroken], but the node stays up, and the owner
// rolls back and can ask again at once. If a recent dial in vain forbids this dial, Linux repeats the packet at 205 ms, in time.
//
// The server stalls for 1 s. The dial at 75 ms gets no answer either. At 300 ms the acquire fails with a timeout, and the node goes
// down, so new calls fail at once. The worker is stalled: it goes on dialing, but keeps the socket, and writes the acquire's rollback
// to it. At 1 s the server runs the acquire and then the rollback, which leaves the key free. The first reply is dropped, but brings
// the node up on the same socket. INFO precedes the next call, because a proxy may have hidden a restart. A bridge does not stall:
// it is closed at 300 ms, and the rollback waits for a new bridge.
//
// The server stalls for 10 s. All goes as above until 4 s after the timeout, when the worker resets the socket and only dials. Calls
// still fail at once. At 10 s a dial is answered, and the node is up. The server may have run the acquire, so its rollback, which is
// a [Debt], goes first. In case a proxy still has the acquire, the rollback is repeated every 600 ms for twice the outage, 20 s.
//
// The server restarts. The socket breaks, the acquire fails with ErrBroken, and the worker dials at once. New calls wait for that
// dial. If it is refused, the node goes down until a later dial succeeds. Hooks.Met gets the new run_id before any call is sent, so
// the layers above can withhold the server's votes and restore their keys.
//
// # When the worker dials
//
//	the worker dials                                                without that rule
//	beside a connection that has been silent for 75 ms              a connection that a middlebox has forgotten fails a call
//	not for 2 s after such a dial in vain, or if the node is slow   a slow node gets 26 dials a second instead of under 5
//	for a member, a second time before that pause of 2 s            at 1 % loss, 2.7 % of a crowd's calls fail
//	if watched, after 50 ms of silence, and then every 250 ms       a busy holder restores its keys after more than 2 s
//	that early only if watched                                      a shard's pauses of 250 ms fail three times as many calls
//	after a longer silence if large debts or restores time out      a narrow link costs 46 connections in 15 s instead of 5
//	after a longer silence if a pipeline has many restores          800 locks do not outlast a failover to a slow primary
//	but keeps the old bridge if this busy process caused the delay  a busy process keeps giving up pipelines that were about to end
//	again if a SYN early in an outage is unanswered for 250 ms      a hiccup of 700 ms fails a call under a timeout of 1 s
//	while stalled too, and an answered dial replaces the socket     the Locker stays on a server that has been replaced
//	at once when a connection breaks, even if a dial is open        a reset of the connection and that dial takes the node down
//	while down, after pauses that double from 50 ms to 0.9 s        a dead server's address is flooded with dials
//	after this process was frozen, and calls wait for that dial     a cloud function's first call fails with an old fault
//
// # Promises
//
//   - Calls reach the server in the order in which they left the queue, except that releases go first within a batch. With
//     Over, calls with different Keys may overtake each other.
//   - A connection begins with the scripts to renew and release. Any other is loaded ahead of its first call.
//   - A command runs at most once. When a connection ends or times out, its open calls fail. They may still reach the server
//     later, unless their [wire.Late] makes the node reset the socket.
//   - A command that the server turns away for its form (NOSCRIPT, or releases that it does not take together) is rewritten on
//     the same connection, unless its call was dropped. Only then can later calls overtake it.
//   - A connection ends when it turns out to lead to another run of the server.
//   - A server that has said that it is a replica grants no acquire or renewal.
//   - Timeouts count by a [pulse.Pulse], which stands still while this process is stopped or busy, so that only the server's own
//     silence takes a node down. Ages and pauses count in real time.
//   - A [Debt] is sent until the server has confirmed it, or until the key has expired and no delayed command can set it again.
//     It is repeated two node timeouts later, and at that pace for up to a minute after a failed SET. A SET that arrives after that
//     blocks the node for a TTL. A server that refuses debts gets only a few at a time, however many there are.
//   - If a hook of the client refuses a call, panics on it or holds it up, only calls for that key fail for good. The
//     others in its pipeline are sent again, or fail with [ErrBroken] if they may have run. That takes at most
//     six more pipelines at a time, or twelve with those that are stuck, however many keys there are.
//   - A panic in a dialer, connection or provider is an error of the node. No error quotes credentials: see [wire.Redact].
//   - Submit, Owe, Watch and Stop never wait for the server.
//
// # Words
//
// CONTRIBUTING.md explains the words that other packages share, such as run, greeting, debt, gate and pulse.
//
//	down         the node rejects calls, or its breaker is open; its fault is the error that says why
//	stale        said of a fault that the worker could not confirm because this process was frozen, as between a function's requests
//	contact      the first contact is the node's first dial and greeting, which may take five node timeouts
//	watched      the Locker holds locks, so a restart must be noticed at once
//	beside       a dial or pipeline that begins while the connection, or another pipeline, still awaits a reply
//	overdue      a call has had no answer for a node timeout, so the node refuses further acquires
//	late         an answer that took a node timeout, which makes the node slow; a command that arrives after its call has failed,
//	             or the Debt for it (to disarm a connection is to stop such commands)
//	Known        said of a reply once Hooks.Met has accepted its server; a bridge checks that in each batch that does not only delete
//	unfit        Hooks.Met has found that the server cannot vote
//	refusing     the server answers every acquire and renewal with an error, as when it is full
//	probe        a dial, an INFO or a harmless write that only finds out whether the server has recovered or restarted
//	payment      the call that sends a debt; a courtesy is sent only once and may get lost, as a command for a waiting list is
//	room         how many debts the next batch may have, or in overlap.go, whether another pipeline may be opened
//	urgent       renewals and releases, which leave the queue first; UrgentTimeout is the shorter timeout that watched nodes dial by
//	intercepted  a hook of the client has refused a call or held it up
//	misnamed     the client renames keys in only some commands, or by the ctx, which a shared pipeline lacks, so no acquire is safe
//	loan         the worker lends its socket to a lone caller, who then carries a call: it writes it and reads its reply
//	bridge       stands in for a socket if commands go through a go-redis client; a carrier takes one batch at a time across it
//	suspect      a key in a pipeline that a hook has refused or held up; a lane sends suspects in smaller pipelines, to find the culprit
//	tracker      asks the application's client which server it reaches
//
// # Reading order
//
// Follow a call through call.go, queue.go, worker.go, batch.go, write.go and read.go. dialer.go makes connections, conn.go has their
// state, and silence.go, stall.go and breaker.go decide when a connection or the node is given up. identity.go keeps asking the server
// who it is, debt.go repeats releases, late.go is about commands that outlive their connection, and health.go says if the node is up.
//
// The rest can wait. loan.go lets a lone caller write and read for itself, and rewrite.go sends a command again in another form.
// flushes.go has the server tell of FLUSHDB and FLUSHALL.
// bridge.go and overlap.go send pipelines, lane.go and suspects.go are about the client's hooks, track.go follows a client or a
// host name to another server, member.go serves a Cluster, and ping.go serves Ping.
package node
