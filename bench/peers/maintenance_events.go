package main

import (
	"time"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// The classes of events. Light events mostly wait, so they run side by side. Stalls need the processors.
const (
	classLight  = "light"
	classStalls = "stalls"
)

const (
	downTime  = 1500 * time.Millisecond // of a server that restarts, and before a crash may be noticed
	stepPause = 5 * time.Second         // between the steps of an operator
	loadTime  = 4 * time.Second         // of a server with data

	slowFailover = 15 * time.Second // the default cluster-node-timeout
	writeOutage  = 30 * time.Second // longer than the TTL, so that every lock needs a renewal meanwhile
)

// An event starts its servers and measures. -sections selects it by name or by class.
type event struct {
	name, class string
	play        func(*stage)
}

// events lists the longest first, so that they do not end last.
func events() []event {
	return []event{
		{"cluster-only-primary", classLight, clusterLosesOnlyPrimary},
		{"cluster-rolling", classLight, clusterRolls},
		{"cluster-slow-crash", classLight, clusterLoses((*redistest.Cluster).Crash, slowFailover)},
		{"cluster-hang", classLight, clusterLoses((*redistest.Cluster).Hang, slowFailover)},
		{"cluster-refuses-writes", classLight, shardRefusesWrites},
		{"cluster-pauses-writes", classLight, shardPausesWrites},
		{"cluster-failover", classLight, clusterFailsOver},
		{"cluster-crash", classLight, clusterLoses((*redistest.Cluster).Crash, downTime)},
		{"cluster-restart", classLight, clusterRestarts},
		{"cluster-restart-data", classLight, clusterRestartsWithData},
		{"cluster-join", classLight, clusterGrows},
		{"cluster-leave", classLight, clusterShrinks},
		{"sentinel-first-config", classLight, sentinelForgets},
		{"sentinel-rolling", classLight, sentinelSetRolls},
		{"sentinel-failover", classLight, sentinelSetFailsOver},
		{"sentinel-recipe", classLight, sentinelSetFailsOverPaused},
		{"sentinel-crash", classLight, sentinelSetCrashes},
		{"sentinel-min-replicas", classLight, sentinelSetCrashesAndLacksReplica},
		{"server-restart", classLight, serverRestarts},
		{"server-restart-data", classLight, serverRestartsWithData},
		{"three-rolling", classLight, threeServersRoll},
		{"three-restart", classLight, oneOfThreeRestarts},
		{"three-crash", classLight, oneOfThreeCrashes},
		{"server-stall", classStalls, serverStalls},
		{"three-stall", classStalls, threeServersStall},
		{"sentinel-stall", classStalls, sentinelSetStalls},
		{"cluster-stall", classStalls, clusterStalls},
	}
}

func eventNames() []string {
	return append([]string{classLight, classStalls}, mapped(events(), func(e event) string { return e.name })...)
}

func (s *stage) restart(server *redistest.Server) {
	s.must(server.Kill())
	s.sleep(downTime)
	s.must(server.Restart())
}

func serverRestarts(s *stage) {
	server := redistest.ForTest(s.tb, 1)[0]
	s.measure(oneServerEntrants(server.Addr()), allKeys, func() { s.restart(server) })
}

func serverRestartsWithData(s *stage) {
	server := redistest.ForTest(s.tb, 1)[0]
	s.measure(oneServerEntrants(server.Addr()), allKeys, func() {
		server.Snapshot(s.tb, "data", loadTime)
		s.restart(server)
	})
}

func (s *stage) onThreeServers(disturb func([]*redistest.Server)) {
	servers := redistest.ForTest(s.tb, 3)
	s.measure(threeServerEntrants(mapped(servers, (*redistest.Server).Addr)), allKeys, func() { disturb(servers) })
}

func oneOfThreeRestarts(s *stage) {
	s.onThreeServers(func(servers []*redistest.Server) { s.restart(servers[0]) })
}

func oneOfThreeCrashes(s *stage) {
	s.onThreeServers(func(servers []*redistest.Server) { s.must(servers[0].Kill()) })
}

// threeServersRoll is an operator who does not wait for a TTL between the restarts.
func threeServersRoll(s *stage) {
	s.onThreeServers(func(servers []*redistest.Server) {
		for _, server := range servers {
			s.restart(server)
			s.sleep(stepPause)
		}
	})
}

func sentinelSetFailsOver(s *stage) {
	set := redistest.SentinelSetForTest(s.tb)
	s.measure(sentinelEntrants(set.Options()), allKeys, func() {
		set.FailOver()
		s.sleep(12 * time.Second) // until the Sentinels have made the former primary a replica
	})
}

func sentinelSetFailsOverPaused(s *stage) {
	set := redistest.SentinelSetForTest(s.tb)
	s.measure(sentinelEntrants(set.Options()), allKeys, set.FailOverPaused)
}

func sentinelSetCrashes(s *stage) {
	set := redistest.SentinelSetForTest(s.tb)
	s.measure(sentinelEntrants(set.Options()), allKeys, func() {
		set.Crash()
		s.sleep(downTime)
		set.Promote()
	})
}

// sentinelSetCrashesAndLacksReplica has a new primary that refuses writes until the former one is back as its replica.
func sentinelSetCrashesAndLacksReplica(s *stage) {
	set := redistest.SentinelSetForTest(s.tb)
	set.RequireReplica()
	s.measure(sentinelEntrants(set.Options()), allKeys, func() {
		set.Crash()
		s.sleep(downTime)
		set.Promote()
		s.sleep(stepPause)
		set.Rejoin()
	})
}

func sentinelSetRolls(s *stage) {
	set := redistest.SentinelSetForTest(s.tb)
	s.measure(sentinelEntrants(set.Options()), allKeys, func() {
		set.RestartReplica()
		s.sleep(stepPause)
		set.FailOver()
		s.sleep(stepPause)
		set.RestartReplica()
		for _, sentinel := range set.Sentinels() {
			s.restart(sentinel)
		}
	})
}

// sentinelForgets restarts the only Sentinel that the clients were given, which then names a former primary for a
// moment. The true primary works all the time.
func sentinelForgets(s *stage) {
	set := redistest.SentinelSetForTest(s.tb)
	set.Crash()
	set.Promote()
	set.Rejoin()
	options := set.Options()
	options.SentinelAddrs = options.SentinelAddrs[:1]
	s.measure(sentinelEntrants(options), allKeys, func() {
		// The others correct it every two seconds, often before a client asks. So the restarts cover all phases.
		for range 10 {
			set.RestartFromFirstConfig(0)
			s.sleep(2300 * time.Millisecond)
		}
	})
}

func keysOn(c *redistest.Cluster, name string, shards ...int) keySet {
	return keySet{name, mapped(shards, func(i int) string { return c.KeyOn(i, name) })}
}

// byShard returns the rows of an event on shard 0.
func byShard(c *redistest.Cluster) []keySet {
	return []keySet{keysOn(c, "affected shard", 0), keysOn(c, "other shards", 1, 2)}
}

func clusterFailsOver(s *stage) {
	c := redistest.ReplicatedClusterForTest(s.tb)
	s.measure(clusterEntrants(c), byShard(c), func() { c.FailOver(0) })
}

// clusterLoses returns an event in which a primary fails, and is replaced after a time.
func clusterLoses(fail func(*redistest.Cluster, int), replacedAfter time.Duration) func(*stage) {
	return func(s *stage) {
		c := redistest.ReplicatedClusterForTest(s.tb)
		s.measure(clusterEntrants(c), byShard(c), func() {
			fail(c, 0)
			s.sleep(replacedAfter)
			c.Promote(0)
		})
	}
}

func clusterRestarts(s *stage) {
	c := redistest.ClusterForTest(s.tb)
	s.measure(clusterEntrants(c), byShard(c), func() { c.Restart(0) })
}

func clusterRestartsWithData(s *stage) {
	c := redistest.ReplicatedClusterForTest(s.tb)
	s.measure(clusterEntrants(c), byShard(c), func() {
		c.Primary(0).Snapshot(s.tb, "{"+c.KeyOn(0, "data")+"}", loadTime)
		c.Restart(0)
	})
}

func shardRefusesWrites(s *stage) {
	c := redistest.ClusterForTest(s.tb)
	s.measure(clusterEntrants(c), byShard(c), func() {
		c.RefuseWrites(0)
		s.sleep(writeOutage)
		c.AcceptWrites(0)
	})
}

// shardPausesWrites pauses the youngest primary, which is the one that a Locker tests first when it connects.
func shardPausesWrites(s *stage) {
	c := redistest.StaggeredClusterForTest(s.tb)
	s.measure(clusterEntrants(c), byShard(c), func() {
		c.PauseWrites(0, writeOutage)
		s.sleep(writeOutage)
	})
}

// clusterLosesOnlyPrimary promotes the replica at once, so the refused seconds count from the promotion.
func clusterLosesOnlyPrimary(s *stage) {
	c := redistest.OneShardClusterForTest(s.tb)
	s.measure(clusterEntrants(c), allKeys, func() {
		c.Hang(0)
		c.Promote(0)
	})
}

// clusterRolls restarts every server while it is a replica.
func clusterRolls(s *stage) {
	c := redistest.ReplicatedClusterForTest(s.tb)
	s.measure(clusterEntrants(c), []keySet{keysOn(c, "all", 0, 1, 2)}, func() {
		for i := range redistest.Primaries {
			for _, step := range []func(int){c.RestartReplica, c.FailOver, c.RestartReplica} {
				step(i)
				s.sleep(stepPause)
			}
		}
	})
}

func clusterGrows(s *stage) {
	c := redistest.ClusterForTest(s.tb)
	moved := keysOn(c, "moved slot", 0)
	s.measure(clusterEntrants(c), append(byShard(c), moved), func() {
		c.MoveSlot(moved.tags[0], c.AddPrimary(redistest.FreshForTest), func(string) {})
	})
}

func clusterShrinks(s *stage) {
	c := redistest.ClusterForTest(s.tb)
	entrants := clusterEntrants(c) // their addresses lack the primary that leaves
	moved, leaver := keysOn(c, "moved slot", 0), c.AddPrimary(redistest.ForTest)
	c.MoveSlot(moved.tags[0], leaver, func(string) {})
	s.measure(entrants, append(byShard(c), moved), func() {
		c.MoveSlot(moved.tags[0], 0, func(string) {})
		c.RemovePrimary(leaver)
	})
}
