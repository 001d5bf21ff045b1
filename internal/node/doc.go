// Package node sends calls to one Redis server and brings back the answers. It keeps the queue, the
// connection, the breaker, and the releases still owed to the server.
//
// [Open] makes a node over one connection. Writing and reading do not wait for each other. So a
// call costs one round trip, at any distance and with any number of other calls under way. [Over]
// makes a node over a client that hides its connections. It sends one pipeline at a time.
//
// # Promises
//
//   - Calls about one key reach the server in the order in which they left the queue. Renewals and
//     releases leave it first. Only a release may overtake other calls of its batch.
//   - A call leaves the queue unsent if nobody wants it any more. A node refuses acquires while an
//     older call has had no answer for a node timeout.
//   - When a connection breaks, its calls are sent once more on the next one. The [Answer] to a
//     second copy says so (Twice), because the server may have executed the first copy too.
//   - A server is blamed only for its own silence. A [Pulse] measures all limits, and it stands
//     still while this process does.
//   - A [Debt] is sent until the server has paid it, or until the key has expired and no delayed
//     command can set it again. It is paid once more two node timeouts later.
//   - On every new connection the server is asked for its identity. Only then do answers count as
//     Known.
//   - A call whose script the server lacks is sent again, in the end by EVAL.
//   - A panic in a dialer, connection, provider or client is an error of the node.
//   - Submit, Owe and Stop never wait for the server.
//
// The package knows no vote, no lock and no other node.
//
//	n := node.Open(options, settings)
//	group.Go(n.Run)
//	err := n.Ask([]any{"time"}, clock.Now(), func(reply wire.Value, err error) { … })
//	n.Stop()
//	<-n.Exited()
package node
