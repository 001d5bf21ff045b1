// Package node sends calls to one Redis server and brings back the answers. It knows no vote, no
// lock and no other node.
//
// [Open] makes a node with a connection of its own. Writing and reading do not wait for each other,
// so a call costs one round trip however many others are under way. [Over] makes a node over a
// client that hides its connections, which gets each batch as a pipeline; the primaries of a cluster count as
// one server then. [Beside] is Open for a client that shows its settings, and tracks it to other servers.
//
// With Open, go-redis only logs in, because it would repeat a SET NX, which then meets its own key and looks like a
// refusal. Renewals and releases go before acquires, so that overload costs no held lock. Releases are merged into one
// script call to save the server's CPU, but acquires are not, because a plain SET is cheaper.
//
// # Promises
//
//   - Calls reach the server in the order in which they left the queue, except that releases go
//     first within a batch. Renewals and releases leave the queue before other calls. With Over, calls
//     with different Keys may overtake each other.
//   - A connection begins with the scripts to renew and release. Any other is loaded ahead of its first call.
//   - A command runs at most once. When a connection ends or times out, its open calls fail, with [ErrBroken]
//     unless the node has timed out or was stopped. They may still reach the server later, but a socket is reset if their
//     [wire.Late] asks for that. Otherwise it outlasts a timeout by 4 s, and so do its restores and owed releases.
//   - A command that the server turns away for its form (NOSCRIPT, or releases that it does not take
//     together) is rewritten on the same connection, unless its call was dropped. Only then can later
//     calls overtake it.
//   - A connection ends when it turns out to lead to another run of the server.
//   - A reply is Known only after Hooks.Met has accepted the server behind its connection. With Over
//     that is checked for each batch, and one that only Deletes is not Known.
//   - A server that has said that it is a replica grants no acquire or renewal.
//   - A node refuses acquires while an older call has had no answer for a node timeout.
//   - A server is blamed only for its own silence: timeouts count by a [pulse.Pulse], which stands still
//     while this process is stopped or busy. Ages and pauses blame no server, and count in real time.
//   - A [Debt] is sent until the server has confirmed it, or until the key has expired and no delayed
//     command can set it again. It is sent once more two node timeouts later, and for up to a minute if a SET
//     was given up. A SET that arrives after that blocks the node for a TTL. A server that refuses debts gets only a few at a
//     time, however many there are.
//   - A panic in a dialer, connection or provider is an error of the node.
//   - If a hook of the client refuses a call, panics on it or holds it up, only calls for that key fail for good. The
//     others in its pipeline are sent again, or fail with [ErrBroken] if they may have run. That takes at most
//     six more pipelines at a time, or twelve with those that are stuck, however many keys there are.
//   - Errors are redacted where they enter, so that none quotes credentials: see [wire.Redact].
//   - Submit, Owe, Watch and Stop never wait for the server.
//
// # Reading order
//
// A call (call.go) waits in the queue (queue.go) until the worker (worker.go) puts it into a batch
// (batch.go) and writes that to the connection, whose reader delivers the answer (conn.go).
// dialer.go makes connections with package handshake, and silence.go, stall.go and breaker.go decide when a connection or
// the node is given up. identity.go keeps asking the server who it is, debt.go repeats releases, and late.go
// is about commands that outlive their connection. health.go says whether the node is up, and reports that.
//
// The rest can wait. rewrite.go sends a command again in another form. bridge.go sends a batch through package opaque as
// a pipeline, and overlap.go keeps several pipelines open at a time. lane.go and suspects.go are about the client's hooks.
// track.go follows a client or a host name to another server.
package node
