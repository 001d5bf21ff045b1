// Package guard decides which nodes may vote on an acquire. A node may have lost keys in a restart
// (the Redlock description calls for delayed restarts), or be a second name of another node's server.
//
// All evidence of lost keys feeds one formula:
//
//	since = min(max(start, promotion), the slot's date)
//
// A node votes once since is a window ago: the longest TTL that the key may have, plus the drift of two clocks. Only a promoted
// server has a promotion, and only a Cluster has dates. [Settings.votesIn] and [Settings.settlesIn] adjust the window.
//
// A Locker passes on who each node says that it is, and asks the one judge before it sends an acquire:
//
//	started := g.Met(node, identity, sent, now)
//	why := g.Judge(node, guard.Request{TTL: ttl, Key: key}, now).Err()
//
// Rounds, waiters, Stats and advice all ask [Guard.Judge]. So a further reason to withhold a vote takes a [Reason], a
// case there, and its text in [Standing.Err].
//
// The rules are the pure functions of age.go. A Cluster also has a vote on the slots that have lost no keys
// (cluster.go), and a flush pauses a node for a moment (flush.go). [Guard] keeps what the rules need, and is safe for
// concurrent use. The package does no I/O and reads no clock.
package guard
