// Package slotdate tells which slots of a Redis Cluster may lack keys, so that a change of one primary need not pause
// the whole Cluster. It talks to no server: its caller reports each look, which is one discovery of the primaries.
//
// Each slot has an owner, which is one run of one primary, and a date. The promise is this: the owner has every lock
// of the slot that was acquired or renewed after the date. Once the date is a TTL ago, the restart guard may therefore
// count the owner's votes on that slot, whatever has happened to other primaries. And a lock that was stored after
// the date needs no restore. A date only ever spares a pause or a restore, so in any doubt it is set to the present.
//
// A lock can be missing on the owner for three reasons:
//
//  1. Another run owned the slot. So a slot gets a new date whenever it gets a new owner. The date belongs to the slot
//     and not to the primary, because a slot can move from a primary that has restarted to an old one.
//  2. The lock went to a primary that was importing the slot, and then either primary was replaced. The lock got there
//     by MIGRATE or by an ASK redirection, as did each of its renewals. Both are exports, which the owner's statistics count.
//     So when any primary is missing, no date stays earlier than its owner's latest export. A Locker cannot tell when the
//     exports before its first look took place, and assumes the worst.
//  3. A primary restarted before the first look at the Cluster. So the first date is the latest start of any primary.
//
// A failover is an exception to the first rule if it has provably lost nothing (failover.go).
//
// [dates.next] has the rules as a pure function, and a [Book] keeps its latest result. docs/limits.md lists the losses
// that leave no trace, and that the promise does not cover.
package slotdate
