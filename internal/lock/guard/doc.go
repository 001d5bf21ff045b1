// Package guard decides which nodes may vote on an acquire. A node may have lost keys in a restart
// (the Redlock description calls for delayed restarts), or be a second name of another node's server.
//
// A Locker passes on each node's reply to INFO, and asks the guard before it sends an acquire:
//
//	started := g.Met(node, guard.ParseInfo(reply), sent, now)
//	why := g.Withheld(node, guard.Request{TTL: ttl, Key: key}, now)
//
// The rules are the pure functions of age.go. A Cluster also has a vote on the slots that have lost no keys
// (cluster.go). [Guard] keeps what the rules need, and is safe for concurrent use. The package does no I/O and reads
// no clock.
package guard
