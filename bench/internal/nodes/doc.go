// Package nodes provides the nodes of a run: given by URL, spawned as redis-server processes, or embedded
// in this process. It also lists the primaries of a Cluster, and pings nodes and primaries while the load runs.
//
// [Set.Stop] leaves no process and no proxy behind, also when it is called twice. A [Spawned] node can be
// paused, killed, cut off and slowed down; package faults decides when. The package does not know the
// load.
package nodes
