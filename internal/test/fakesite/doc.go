// Package fakesite imitates servers that work together: independent primaries with their replicas, a Sentinel set, or a Cluster.
// The servers are those of package fakenode, so they store keys and run scripts, and they live in virtual time.
//
// Nothing happens by itself. A test makes each step of an event, such as [Site.Promote] and [Site.Demote] for a failover, and so
// chooses what comes between the steps. A replica has only the keys that [Site.Replicate] has given it.
//
// site.go has the shards and their failovers, network.go the connections, server.go the commands of one server, and info.go its
// INFO. cluster.go and sentinel.go have what servers do together. The tests compare the replies with those of real servers.
package fakesite
