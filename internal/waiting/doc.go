// Package waiting decides which caller of this process may ask the nodes for a key next, and when
// it tries again.
//
// Each key has a line. Callers stand in it in the order of their arrival. A caller makes an
// attempt when it is at the head of the lines of all its keys. The other callers of the process
// cost the nodes nothing.
//
//	if !lines.Seat(caller) {
//		<-caller.Turn // with places in all lines
//	}
//	…                                          // one attempt
//	delay, over := pace.Next(loss, now, random) // when it was lost
//	lines.Keep(caller)                         // sleep with one place at most
//
// The package does no I/O. It knows a node only by its number, and a lock only by its places.
package waiting
