// Package nodeset is the fixed set of nodes behind a Locker. It stops the nodes' workers, notices restarts,
// and knows which nodes can vote and in which order the nodes are tried for a key. It knows nothing of the locks that
// are held on the nodes.
//
//	nodes := nodeset.New(config, endpoints)
//	for _, n := range nodes.All() {
//		nodes.Workers.Go(n.Run)
//	}
//	if nodes.Enter() { // a call that AwaitCalls should wait for
//		defer nodes.Leave()
//		contact := nodes.AwaitContact(ctx, request, nodes.Now(), ttl)
//		…
//	}
//
//	nodes.Shutdown()        // no new calls; those under way are cancelled
//	nodes.AwaitCalls(limit) // they queue their last commands
//	err := nodes.Stop(limit)
//
// All methods are safe for concurrent use.
//
// # Reading order
//
// set.go creates the set, and lifecycle.go stops it. node.go defines one member of the set, and tracks the
// member's identity across restarts. deadline.go has the timeouts, contact.go waits for new nodes, and gate.go orders
// the nodes for a key. The other files send queries that change no lock.
package nodeset
