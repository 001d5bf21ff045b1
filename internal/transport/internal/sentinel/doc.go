// Package sentinel connects to the primary of a Sentinel set, and ends the connection when the Sentinels name another
// primary. It knows nothing of locks: to package node, a failover looks like any other replacement of its server. The
// failover client of go-redis would hide who has refused a login, and whether it still hears of failovers.
//
// # When the Sentinels are asked
//
// A write to the primary makes the [Set] ask every Sentinel, unless it has done so within [askPeriod], so an idle
// connection causes no questions. If the previous answers are older than [trustPeriod], the primary's reply is held
// back until the new answers are in, or for a quarter of the node timeout. A subscription to +switch-master only makes
// the Set ask sooner, so nothing depends on it. A reply fails its connection if most Sentinels have been out of touch for
// [maxSilence], because they may have promoted another primary. A URL that lists only a part of the set learns that from the
// peers of its Sentinels.
//
// # Whom the Set believes
//
// The only command that it needs, SENTINEL get-master-addr-by-name, does not tell how recent an answer is.
//
//   - Sentinels lag. The one that leads a failover knows of it seconds before the others. So if a Sentinel changes
//     its answer from the present primary to another server, the Set follows at once, and ignores other opinions
//     for [maxLag].
//   - Sentinels disagree. Otherwise the Set follows the majority of those that answer. Without a majority it keeps
//     its primary, and if it has none yet, it refuses to connect. It also refuses while one Sentinel tells of a later failover
//     in the last [maxLag]. While there are several addresses, it asks each server for its role and run_id, because two
//     addresses may be one server.
//   - Sentinels restart with an old configuration, so the first answer on a connection is not a change. The Set follows
//     such a majority at once if its config epoch is higher, or if its server says that it is a primary. But Sentinels
//     with a lower epoch, or that have lost touch with all others, must insist for [maxLag], and for [maxDissent] if
//     they are a minority of the whole set and the primary works. That wait does not apply if only their server is a
//     working primary, or if the Set has seen an operator remove the former primary from a Sentinel. Held locks are
//     lost if a set is rebuilt while the former primary's address drops packets.
//   - A failover is undone. The Set sees another changed answer, or a majority against the Sentinel that it followed.
//   - They name a replica. The Set keeps a primary that works, unless there was a failover. Otherwise it connects to
//     the replica, where the node grants nothing and keeps dialing.
//   - No Sentinel in the URL answers. Until one is back, the Set asks the other Sentinels that they had listed.
//     It believes one only if that names the present primary, or has a peer that is in the URL or has a known ID.
//   - None answers at all. Connections fail, and [Set.Err] tells why.
//
// # Rights and traffic
//
// Without the subscription, a failover is noticed up to 0.7 s later. SENTINEL sentinels finds the Sentinels that the URL lacks.
// SENTINEL master gives the time of the latest failover, and the epoch, which exposes a Sentinel that has lost its state.
//
// The Set opens two connections to each Sentinel. It asks each once in 10 s while its Locker is idle, twice a second
// while the Locker holds a lock, and never more than 2.5 times a second. The two commands above are sent once a minute,
// and in a further question whenever a reply is held back because most Sentinels are slow or down. A short URL sends them
// with each question.
//
// set.go collects the answers, choice.go decides whom to believe, member.go asks one Sentinel, servers.go asks the
// servers, conn.go has the connections to the primary, majority.go notices a partition, trial.go serves checks, and
// errors.go says what is wrong.
package sentinel
