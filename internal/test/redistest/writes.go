package redistest

import "time"

// RefuseWrites makes primary i answer every write with NOREPLICAS until AcceptWrites. It goes on serving reads.
func (c *Cluster) RefuseWrites(i int) {
	c.tb.Helper()
	const moreThanAnyShardHas = 2
	must(c.tb, c.shards[i].primary.requireReplicas(moreThanAnyShardHas))
}

// AcceptWrites undoes RefuseWrites.
func (c *Cluster) AcceptWrites(i int) {
	c.tb.Helper()
	must(c.tb, c.shards[i].primary.requireReplicas(0))
}

// PauseWrites makes primary i hold back writes and scripts for d, and returns at once. It goes on serving reads on
// connections that have no write waiting.
func (c *Cluster) PauseWrites(i int, d time.Duration) {
	c.tb.Helper()
	must(c.tb, c.shards[i].primary.do("client", "pause", d.Milliseconds(), "write"))
}

// RequireReplica sets min-replicas-to-write 1 on both servers, so that after Promote the new primary answers every write
// with NOREPLICAS until Rejoin. A server forgets the setting when it restarts.
func (s *SentinelSet) RequireReplica() {
	s.tb.Helper()
	must(s.tb, s.primary.requireReplicas(1))
	must(s.tb, s.replica.requireReplicas(1))
}

func (m *member) requireReplicas(n int) error {
	return m.do("config", "set", "min-replicas-to-write", n)
}
