// Package cluster makes the primaries behind a cluster client pose as one server. It does not depend on package node.
// [Cluster.Greet] discovers the primaries, and returns a [Link] that lasts for as long as they stay the same.
//
// # The rule for votes
//
// If a pipeline includes INFO, and the servers permit the commands of the discovery, [Link.Send] returns a vote only if both
// of these hold:
//
//  1. The server that gave it is a primary of the Link, with the same run. A successful renewal counts from any server.
//  2. A check of all primaries that are up has passed, which began less than CheckPeriod (250 ms) before the vote was sent.
//     Otherwise primary A could restart empty unseen and pass its slots to B, whose votes would satisfy the first condition.
//     That danger remains for a primary that is down (docs/limits.md), because awaiting it would stop all other shards.
//     A check that has only begun proves nothing, and after a check has failed, no earlier check covers further votes.
//     If a pipeline outlasts the node timeout in real time, its votes count as sent at its end.
//
// Each kind of client meets the first condition in its own way:
//
//   - With the application's client, each acquire and renewal is followed by a script that names its server.
//   - The client of a URL knows the run behind its connections to a nearby server, and stamps each reply with that run. Once
//     stamp and script have named the same run for a primary, the Link omits the script there. A stamp does not tell the server's
//     role, but a URL lets no replica answer. If a proxy keeps a connection while the server behind it changes, the stamp is wrong.
//     Only the next check notices the change, and the next Link then sends the script again.
//   - If a primary refuses the script, the primaries are asked directly after the votes, which takes another round trip.
//
// # Other promises
//
//   - The run of the single server changes when any primary restarts, fails over, joins or leaves. If a second primary is silent
//     at that time, it may have restarted too, so its holders lose their locks unless it answers within about 2 s.
//   - If the greeting has found a primary down or paused, commands for its keys fail at once, and the other keys are served.
//   - Whatever fails, a slot's date (the time since which it has lost no key) is never earlier than package slotdate allows.
//
// # Traffic
//
// A URL's client asks each new connection who it is, which takes a round trip. A busy Link asks every primary up
// to eight times a second, and sends about ten requests a second to each while another primary is down. Every 30 s it
// asks for the slots and for each primary's statistics. INFO goes straight to the servers of a ClusterClient, so its
// hooks do not see that. To find the successor of a dead primary, the client's map of slots is reloaded, which opens up to
// five connections a second, and at most 128 at a time. If all primaries were up in the previous discovery, and one stays
// silent after another has answered, the silent primary is asked a second time.
//
// # Reading order
//
// topology.go has the primaries as values, and discovery.go and names.go find them. cluster.go greets them, and link.go and
// check.go apply the rule for votes. route.go reaches a single primary, reload.go renews the client's map of slots, and dates.go
// gathers the facts about which slots may lack keys. rejoin.go and pause.go find out whether a primary takes writes.
package cluster
