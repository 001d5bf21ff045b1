// Package transport is a Redis client for locks. It brings a command to one node and the answer back, and knows nothing
// of votes or of other nodes. To check who may hold a key, you can skip this layer, and rely on the promises of [node]
// and of package slotdate.
//
// This package is the way into the layer. [FromURLs] and [FromClients] decide how each node is reached: as a server, a Sentinel
// set, a Cluster or a client that hides its connections. [Endpoint.NewNode] then assembles the node with its listener,
// and door.go has the contracts of both: [Commander] and [Listener].
//
// The layer above also uses these packages:
//
//	node      when a call is sent, when a node is down, and releases that it has missed
//	address   URLs, client options, TLS and secrets that change
//	slotdate  which slots of a Cluster may lack keys
//	eviction  which servers are about to evict keys
//
// The others are in internal, where only this layer can import them. Each imports only those below it:
//
//	listener   wake-ups for waiters
//	cluster    the primaries of a Cluster, as one server
//	opaque     a client that hides its connections, as one server
//	sentinel   the primary of a Sentinel set
//	handshake  dial, log in and greet
//	pipeline   commands through go-redis, and the errors and panics of hooks
//	lookup     slow name servers, and the name behind a connection
//
// internal/test/e2e/undocumented_test.go tests what the layer assumes of go-redis and the servers beyond their manuals.
package transport
