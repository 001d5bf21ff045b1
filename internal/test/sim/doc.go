// Package sim runs the real library in thousands of small simulated worlds full of faults. It
// checks the library's promises against true time.
//
// # A run
//
// Each seed is one run in virtual time (testing/synctest). Its first part has random faults:
//
//  1. In some runs a lock is held while the nodes restart one by one without data (service.go).
//  2. Actors acquire, renew, hand on, release and forget locks (actor.go), and in half of the runs
//     they also call Do, TryDo and Lead (recipes.go). Meanwhile faults come and go (fault.go), and
//     operators make mistakes (mistakes.go).
//  3. The faults end. After a while no key may be left over (run.go).
//  4. In the finale nothing goes wrong any more. Lockers wait for keys in a line, in a crowd and
//     for dozens of keys at once, and all of them must get their turn in time (finale.go).
//     In the line they must get the key in the order of arrival, also after an expiry or a MinHold.
//
// plan.go draws the size of the world, the settings of the lockers and the kinds of faults.
//
// In two runs of five each key has several permits, in both parts (permits.go). In some of these the
// actors disagree on their number, and plain locks compete with them. The checker treats each permit as
// a key of its own, and also counts the holders.
//
// In a third of the other runs, actors also take keys as readers, except in the finale (readers.go). Readers may
// hold a key together, but never beside a writer. The checker takes a reader to be on a node if the key has the
// marker and the set has its token, so the other rules apply as they do to writers. In these runs the holder is
// a reader in the episodes about restarts and clocks, and some of its rivals are too.
//
// The second part is an episode (episode.go): one staged event in a new world without other faults.
//
//	power cut            all nodes restart under a live holder, with rivals and calls in flight
//	busy power cuts      they do so again and again among actors
//	slow vote            … while the deciding vote for a renewal is on its way
//	absent holder        … while the holder is cut off, so that it restores late or never
//	stale snapshots      … and come back with the token of a former holder
//	rolling restart      the nodes restart one by one, as in the first part
//	first start          new processes wait for nodes that have just started
//	corrected clocks     the clock of the holder, or of some nodes, runs 8 % fast or slow
//	paused machine       the holder's machine stands still with its clock
//	competing resumes    two lockers resume one token, and other resumptions are cancelled
//	schedule             machines start a job at each tick, by TryDo with Scheduled
//	leaders              three processes call Lead, and give way at shutdown or for MaxHold
//	crowd                Do loops compete for a key; then standbys hand it on, and a minority fails
//	reader-writer order  writers wait among readers that overlap all the time; the gate may lose the marker
//	forced release       one reader is released by its token, and another is deleted before a writer comes
//	brief restarts       under GuardBrief, nodes restart under a live holder and take time to load data
//	brief absence        … while the holder is cut off
//
// About half of the seeds also play an extra episode, in a world of its own:
//
//	faulty gate          readers of several lockers wait for a writer while a node is at fault, mostly the gate
//	writer heals         a writer has missed a minority of the nodes, and readers ask for its key all the time
//	full reader line     a writer waits among more readers of one locker than its line has places
//	nested reader        the function of a reader reads too, while a writer waits
//	refused writes       a node refuses the holds, releases and restores of a locker, and then recovers
//	refused keys         a hook of wrapped clients refuses some keys, in the pipelines of other calls (hook.go)
//	late command         an acquire, a Resume or a shortening renewal is given up in a partition (network.go)
//	readiness probe      all nodes restart under a live holder, and cannot be reached for their first seconds
//	no name server       all nodes hang for up to 4 s while no dial can succeed (stall.go)
//	hidden restart       … and restart behind proxies that keep the connections
//	full socket          all nodes crash and restart while the holder's releases fill its sockets (fullsocket.go)
//	stopped holder       the holder stands still through a restart and a rival's lock, and releases as it wakes
//	true declaration     restarted nodes lack no lock, and an operator declares them intact (declarations.go)
//	false declaration    … although they have lost the key of a live holder
//	declared absence     … or of one that is cut off while all restart together
//	declared apart       … or seconds apart
//	stale declaration    declared nodes restart under such a holder, and load the former declaration from a snapshot
//	lossy failover       old replicas that lack the key of such a holder take over, and new processes ask for it (failover.go)
//	lone caller          two processes carry their own calls to a single node, which restarts (lonecaller.go)
//	flush                nodes are flushed under a live holder, and a running rival asks for its key (flush.go)
//
// Half of the seeds play these episodes under GuardBrief, where a restore races with the rivals: both kinds of power
// cuts, stale snapshots, readiness probe, hidden restart, full socket and stopped holder.
//
// In "faulty gate" and "refused writes" a node may also be full, load its data or have dead tokens under the keys
// (refusal.go).
//
// Here only the nodes of "flush" offer CLIENT TRACKING. Package topology has flushes among its random events. In half of
// these episodes a minority or another database is flushed first, which must cost no lock and fail no call. Then a quorum
// is flushed, together or one node after another, and the holder must end with ErrLost within a few round trips. It must
// do so even if it loses its connections instead of getting the notices.
//
// In "schedule" and "leaders", the lockers are at different distances, and a minority of the nodes is down, hung,
// slow, cut off or restarted without its data (minority.go).
//
// The lockers of a crowd are up to 50 ms from the nodes and back. One crowd in 16 has 50 lockers, and one in 16 has
// 100 permits (crowd.go, contest.go). In "reader-writer order" the lockers are as far away. Readers and writers must
// get the key within one hand-over of their turn, and in the order of arrival with two exceptions (readerwriter.go).
//
// The parts "cluster", "sentinel" and "servers" have worlds, actors and rules of their own, and run only if SIM_PART names
// them, or in TestClustersSentinelsAndFlushesKeepTheRules. Package topology describes them.
//
// # The world
//
// A node is miniredis with a clock of its own. It executes one command at a time. Package luascript
// runs its scripts. Clients are go-redis clients over in-memory connections. A link delays, loses,
// cuts or keeps messages. So a command that the library sends twice may arrive twice, in any order.
// After a partition, the commands of a closed connection arrive when a kernel would send them again,
// up to two minutes later, unless the connection was reset. In some runs the sockets have a small send buffer.
//
// The clocks of a locker and a node differ by up to 1 %. No locker's clock is faster than true
// time, because timers follow true time. In half of the runs the lockers take only 1 % off a validity, not 9 %.
//
// A suspended machine sends and receives nothing, and its clock shows the gap afterwards. Its
// goroutines go on. The simulator cannot stop a process inside the library. The tests of package
// api do that.
//
// # Rules
//
// The checker knows nothing about the inside of the library. It sees the results of calls and the
// commands that nodes execute. Each constant of type [Rule] is one promise. Most bounds are those of
// the documentation. bounds.go derives the others.
//
// Some runs break an assumption of the library, and the checker allows only the documented result:
//
//   - Nodes lose keys without a restart, or without the restart guard. Two lockers may hold a key
//     only if enough nodes have lost a token: one for a lock on a bare quorum, more for the others.
//   - A quorum is flushed and tells of it. A running rival may overlap with the holder only if the rival has lost the
//     notice, or the holder is too far away to look for its key within 100 ms.
//   - One locker has a wrong list of nodes. Two lockers may hold a key only if their lists have
//     quorums without a common node.
//   - A quorum loses its fence numbers. Then the next fence need not be larger.
//   - Under GuardBrief, a holder is cut off or stopped, or a readiness probe hides restarted nodes. Then a new
//     Locker may get a key before its holder is told.
//   - A holder is cut off, and nodes that have lost its key are declared intact. The same holds then, until their next start.
//   - Clients are wrapped, so their connections cannot be reset. Then a late command may lock a free key,
//     or shorten a lock that was resumed with KeepToken.
//
// Under GuardAuto and GuardStrict no other restart excuses two holders. Among random faults any nodes may restart
// without their data at any time, also the only one, or all of them together.
//
// # Same seed, same run
//
// A run has the same log each time. Goroutines that wake at the same instant run in random order, so
// no two events share an instant: each connection has its own nanoseconds. Each part of a run has
// its own random numbers. The library is the one that ships, and gets its random numbers through
// package seam (chance.go). Three things are still random: the order of
// callers that are woken or cancelled together, that of the pings over a hidden pool after
// a connection broke, and now and then two events that share an instant all the same. So about one
// seed in ten does not repeat exactly.
//
// # Running it
//
//	go test ./internal/test/sim                              20 seeds
//	SIM_FROM=1000 SIM_SEEDS=5000 go test -count=1 -v -run TestSeeds ./internal/test/sim
//	SIM_FROM=319 SIM_SEEDS=1 SIM_LOG=1 go test …             one run and its log
//	SIM_PART='power cut' SIM_SEEDS=1000 go test …            only this episode, or only 'faults'
//	SIM_CONTROL='drift 0' SIM_FROM=6 SIM_SEEDS=1 go test …   one run with a negative control
//	make controls                                            all negative controls
//
// A violation prints the log of its run and the command that repeats it. A negative control is the
// library with one line broken (controls_test.go). The simulator must notice each of them within
// 1,000 seeds.
package sim
