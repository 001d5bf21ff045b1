// Package redlocktest tests how your code behaves when a lock is lost, held by somebody else or out
// of reach. It runs Redis nodes in memory and breaks them on request. It needs no server.
//
//	func TestImportStopsWhenTheLockIsLost(t *testing.T) {
//		synctest.Test(t, func(t *testing.T) {
//			nodes := redlocktest.Nodes(t, 3)
//			time.AfterFunc(time.Minute, nodes[:2].Hang) // a majority
//			err := Import(t.Context(), nodes.Locker())  // your code: locker.Do(ctx, "import", 20*time.Second, …)
//			if !errors.Is(err, redlock.ErrLost) {
//				t.Error("the import went on without its lock:", err)
//			}
//		})
//	}
//
// # Time
//
// Inside a testing/synctest bubble all time is virtual, also the TTLs on the nodes. The test above
// takes milliseconds and always has the same result. Make nodes and lockers inside the bubble.
//
// The nodes work in real time too. There a busy machine can delay an answer beyond the node
// timeout, so wait for conditions instead of exact moments.
//
// Where an int has 32 bits, these nodes know no fences.
//
// # Faults
//
// Stop, Start, Restart and RestartEmpty act on the process of a node; Hang, Resume and Delay on its
// network; Fail, Forget and FastForward on its answers, keys and clock. Call them on one node or on
// several: nodes[0].Stop(), nodes[:2].Stop(), nodes.Stop().
//
// CutOff and Rejoin act on the network of one Locker, so that a rival can take over while the holder
// still runs. The package's example shows that, and how a fence stops the holder's late write.
//
// # Permits
//
// Faults act on all permits of a key (redlock.Permits), and Locker.InspectPermits reports their
// holders. Value and TTL read one key as the node stores it: permit 0 of "exports" is "exports", and
// permit 1 is "{exports}:redlock-permit-1". Permits are chosen at random, so do not expect the first
// caller to get permit 0.
//
// # Readers
//
// Faults and time act on readers (redlock.Shared) as on any other holder, and Locker.Inspect lists
// them. Value returns one marker for all readers of a key, and TTL the time of the last to expire.
//
// # What is real
//
// The lock is the real one. A node is a miniredis, a Redis server written in Go, behind connections
// in memory. It says that it was started 30 days ago, so its votes count at once. After a restart
// they do not count for one TTL. If that leaves no quorum, the calls of a Locker that has known the
// nodes fail meanwhile, and those of a new Locker wait: see redlock.GuardAuto. Holders restore their
// keys after a restart, so use Hang, Stop or Forget to make them lose a lock.
//
// Locker uses redlock.New. To test code that calls redlock.Open, or another program, use URLs: then
// each node has a port on 127.0.0.1.
//
// # Mocks, and a miniredis of your own
//
// Only a Locker can make a held *redlock.Lock, so a mock that must return one takes it from these nodes.
//
// Close a Locker before its miniredis, because redlock.New connects at once, and a miniredis that is closed meanwhile
// can panic. The Dial of miniredis uses net.Pipe, over which New gets no lock unless the client's ReadTimeout and
// WriteTimeout are -2.
package redlocktest
