// Package topology is the part of the simulator in which a node is a Cluster or a Sentinel set (package fakesite). A third set-up
// has one or three plain servers, so that flushes with their notices meet other faults there too.
//
// A run draws its size and its events from the seed. Most events begin within 3 s of a step of another, and each takes its own course,
// so they overlap. Meanwhile three running processes and a series of short jobs compete for three keys. Some jobs exit with their
// lock, as redlock acquire does, so that nobody restores it. The processes also hold one lock in each range of slots throughout.
// The checker demands that:
//
//  1. a key has one holder at a time ([OneHolder]);
//  2. Do and Release report no success after a rival has had the key ([ResultIsTrue]);
//  3. no lock is lost, unless its key was, or its shard was away for 45 % of the TTL. A key that a restart has freed must be
//     restored ([LocksLive]);
//  4. a TTL after the last event, each free key can be had, and Stats tells how many primaries are down ([FreeIsGranted]).
//
// A holder whose key is flushed is judged as if a rival had got it ([FlushIsNoticed]).
//
// The exceptions are those of the manual, and exceptions.go names the entry for each. Locks are plain or fenced. Readers, permits,
// MinHold and clocks that drift are simulated only on plain servers, by package sim. Lockers here have URLs and the default guard.
//
// run.go has the course of a run, actors.go the processes, checker.go what is seen, and rules.go the verdicts. events.go draws the
// events and has those of all set-ups, and cluster.go and sentinel.go have the others. loans.go adds a lone caller and TLS.
package topology
