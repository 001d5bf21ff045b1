// Package handshake dials one server, logs in and greets it. The greeting finds out who the server is and how it takes
// scripts. A [Dialer] does all of that and returns a [Socket], whereas a [Greeter] only greets, through a client that
// has its own connections.
//
// # Promises
//
//   - A dial fails unless the login has finished, and the server has answered INFO or has refused it permanently.
//     With [Greeter.Trusted], an error reply to INFO fails the dial only if the error is known to be temporary.
//   - A greeting fails if there is no way to call scripts.
//   - A Socket logs in as a go-redis client with the same options would, and follows credentials that change.
//   - A panic in a dialer, connection or provider is an error.
//   - No error quotes credentials: see [wire.Redact].
package handshake
