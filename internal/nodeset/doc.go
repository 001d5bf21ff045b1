// Package nodeset is the fixed set of nodes behind a Locker. It starts and stops their workers, notices
// restarts, and knows which nodes can vote and in which order a key tries them. It knows nothing of the
// locks that are held on them.
//
//	nodes := nodeset.New(config, endpoints)
//	nodes.Start()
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
// set.go makes the set and lifecycle.go ends it. node.go is one member, with its identity across
// restarts. deadline.go has the timeouts, contact.go the wait for new nodes, and gate.go the order of
// the nodes for a key. The other files ask questions that change no lock.
package nodeset
