// Package wire has the messages between redlock and a server: the protocol, the arguments of each
// command, and the meaning of each reply. It is pure: it keeps no connection, no time and no lock.
//
//   - Codec: [AppendCommand] writes a command, and [Reader] reads the replies of a server.
//   - Commands: [Set], [AcquireArgs], [RenewArgs], [ReleaseArgs] and others make the arguments.
//     Many releases become one command; [ReplyToRelease] is the part of one. [Share] makes
//     the commands of a reader.
//   - Replies: [ReadSet], [ReadAcquire], [ReadRenewal] and [ReadRelease] return the effect of a
//     command.
//   - Clusters: [Slot] places a key, and [Colocated] keeps its side keys beside it.
//   - Values: [NewDatedToken] makes a token, and [MakeScripts] the scripts.
//
// Side keys use the lock's key as a hash tag, so x and {x} share a fence and a waiting list. Scripts receive the list's
// name outside KEYS, since a user without rights to it would otherwise be refused the whole release.
//
// # Promises
//
// The package reads strictly. It returns [Unknown] for a reply of an unknown shape, an index out of
// range or a number too large. This is never a vote, and nothing is computed from it.
//
// No bytes from a server make the package panic. It allocates memory only for bytes it has
// received, up to fixed bounds. It reads "+OK", a null and an integer without an allocation.
//
// It knows no lock, no quorum and no node, and does not know which commands wait for a reply.
//
//	b := wire.Set{Key: "orders", Token: "me/x", TTL: time.Second}.Append(nil)
//	_, _ = conn.Write(b)
//	reply, err := wire.NewReader(conn).Read()
//	if err == nil && wire.ReadSet(reply).Outcome == wire.Done {
//		// the key is ours
//	}
package wire
