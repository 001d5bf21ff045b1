// Package opaque makes a go-redis client that hides its connections look like one server. That may be a wrapper, a
// Ring or a failover client. The package does not depend on package node.
//
// [Client.Connect] greets whatever is behind the client, and [Client.Send] sends pipelines to it.
//
// # Promises
//
//   - The server may restart between any two pipelines, so [Client.Send] asks who it is after the other commands.
//   - Connect does not blame the server for dead idle connections in the client's pool.
//   - Hooks see the values of a caller's ctx only in a pipeline for that caller alone, and never its deadline or cancellation.
//   - No acquire is sent before the client has passed [pipeline.Sender.CheckNames].
//   - A hook that names keys by a value in the ctx is reported before the replies count. docs/limits.md lists the hooks
//     that cannot be noticed.
//
// A fault lingers in the client's pool. A hung server can fill it, and after connections die, calls can fail for about 6 s.
// After PoolSize refused dials, go-redis dials only once a second, so a server
// can stay down for 2 s after its return.
package opaque
