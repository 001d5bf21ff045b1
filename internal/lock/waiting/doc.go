// Package waiting decides which caller of this process may ask the nodes for a key next, and when
// it tries again.
//
// Each key has a line, with a place at its head for each permit. Callers get the places in the order
// of their arrival, and a caller makes attempts only while it has a place in the lines of all its keys.
// The other callers of the process cost the nodes nothing.
//
//	if !lines.Seat(caller) {
//		<-caller.Seated // with places in all lines
//	}
//	notice := caller.List.TakeNotice()
//	…                                           // one attempt; if it is won, lines.Hold
//	delay := pace.Delay(loss, now, random)      // if it is lost
//	delay, over := pace.Fit(delay, now, random())
//	lines.Keep(caller)                          // sleep with one place, until the delay or a Notice is due
//
// The package does no I/O. It knows a node only by its number, and a lock only by its places and token.
//
// # Reading order
//
// lines.go has the local queues, and lists.go their places in the waiting lists at the gates. notice.go
// takes wake-ups, and pace.go times the attempts between them. With permits, one caller polls for its line
// (poller.go), and so it is with readers (readers.go). verify.go frees a line whose own lock has lost its key.
package waiting
