// Package listener hears the wake-ups that one node publishes for waiters, and samples new connections for Check.
//
// # Promises
//
//   - A [Listener] is subscribed while there are waiters. Without any, it disconnects after a silent [ListenPeriod].
//   - It calls [Listener.Missed] whenever wake-ups may have been lost: when a subscription ends, and when one begins.
//   - It follows its node to another server.
//   - If waiters cannot be woken although the node is up, it reports that once.
//   - No lock depends on it for safety, and Join and Quit never wait for the server.
package listener
