package fakesite_test

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/fakesite"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

// keyOn has a key of each shard. The two keys that move begin on shard 0, in another range.
var (
	keyOn          = []string{fakesite.KeyIn(0, "k"), fakesite.KeyIn(4, "k"), fakesite.KeyIn(8, "k")}
	mover, sibling = fakesite.KeyIn(1, "a"), fakesite.KeyIn(1, "b")
)

func TestBriefEventsOfAClusterLookReal(t *testing.T) {
	t.Parallel()
	compareClusters(t, false, scene{"flush", flush}, scene{"cut", cut}, scene{"hang", hang}, scene{"slot moves", slotMoves})
}

func TestFailoversAndRestartsOfAClusterLookReal(t *testing.T) {
	long.Test(t)
	t.Parallel()
	compareClusters(t, true, scene{"planned failover", plannedFailover}, scene{"restart without data", restartEmpty},
		scene{"restart with an append-only file", restartWithFile}, scene{"crash with failover", crashWithFailover})
}

func TestChangesOfAClustersMembersLookReal(t *testing.T) {
	long.Test(t)
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Skipf("needs a second loopback address: %v", err)
	}
	require.NoError(t, listener.Close())
	compareClusters(t, false, scene{"shard joins and leaves", shardJoinsAndLeaves}, scene{"parted primary", partedPrimary},
		scene{"swapped names", swappedNames}, scene{"relocation", relocation})
}

func compareClusters(t *testing.T, hasReplicas bool, scenes ...scene) {
	real, start := newStage(t), redistest.ClusterForTest
	if hasReplicas {
		start = redistest.ReplicatedClusterForTest
	}
	real.cluster = start(t)
	for i := range redistest.Primaries {
		real.addReal(fmt.Sprint("p", i), real.cluster.Primary(i))
		if hasReplicas {
			real.addReal(fmt.Sprint("r", i), real.cluster.Replica(i))
		}
	}
	compare(real, func(s *stage) {
		s.site = fakesite.New(s.t, fakesite.Cluster, redistest.Primaries)
		for i, sh := range s.site.Shards {
			s.addFake(fmt.Sprint("p", i), sh.Primary)
			if hasReplicas {
				s.addFake(fmt.Sprint("r", i), sh.Replica)
			} else {
				s.dropReplica(sh)
			}
		}
	}, scenes...)
}

// dropReplica makes an imitated shard look as if it had no replica.
func (s *stage) dropReplica(sh *fakesite.Shard) {
	s.site.Locked(func() { sh.Replica.Role = fakesite.Primary })
}

// route returns the address and the ID of each server that v names for a key in CLUSTER SLOTS.
func (s *stage) route(v *server, key string) (route string) {
	for _, span := range wire.ReadSlots(s.ask(v, "cluster slots"), v.addr) {
		if slot := wire.Slot(key); span.Start <= slot && slot <= span.End {
			for _, node := range span.Nodes {
				route += fmt.Sprintf(" %s(%s)", s.alias(node.Addr), s.alias("ID "+node.ID))
			}
		}
	}
	return route
}

// probe notes where each server sends a client with this key, by its map and by its reply.
func (s *stage) probe(key string, servers ...*server) {
	for _, v := range servers {
		s.note("%s routes to%s", v.name, s.route(v, key))
		s.try(v, "get "+key)
	}
}

const track = "hello 3;client tracking on optin"

func flush(s *stage) {
	p0 := s.servers["p0"]
	c, _ := s.open(p0, track+";set "+keyOn[0]+" v")
	s.look(p0)
	s.either(func() { p0.fake.Flush() }, func() { s.must(p0, "flushall") })
	s.hear(c, "a client that tracks")
	s.try(p0, "get "+keyOn[0])
	s.look(p0)
}

func cut(s *stage) {
	p0 := s.servers["p0"]
	c, _ := s.open(p0, "set "+keyOn[0]+" v")
	s.either(func() { p0.fake.Cut() }, func() { s.must(p0, "client kill type normal") })
	s.hear(c, "an idle client")
	s.try(p0, "get "+keyOn[0])
	s.look(p0)
}

func hang(s *stage) {
	p0 := s.servers["p0"]
	c, _ := s.open(p0, "ping")
	thaw := s.freeze("p0")
	c.send("set " + keyOn[0] + " late")
	s.hearNothing(c, "a write")
	conn, err := s.dial(p0.addr)
	require.NoError(s.t, err, "a server that hangs accepts connections")
	_ = conn.Close()
	s.probe(keyOn[0], s.servers["p1"])
	thaw()
	s.hear(c, "the write")
	s.probe(keyOn[0], p0)
	s.look(p0)
}

// move gives the slot of mover to a shard. It calls between when the move has begun, and after each of the keys.
func (s *stage) move(shard, keys int, between func()) {
	s.either(func() {
		r := fakesite.RangeOf(mover)
		s.site.BeginMove(r, s.site.Shards[shard])
		between()
		for range keys {
			s.site.MoveKeys(r, 1)
			between()
		}
		s.site.EndMove(r)
	}, func() {
		s.cluster.MoveSlot(mover, shard, func(step string) {
			if step == "migrating" || strings.HasPrefix(step, "moved") {
				between()
			}
		})
	})
}

func slotMoves(s *stage) {
	p0, p1, p2 := s.servers["p0"], s.servers["p1"], s.servers["p2"]
	s.must(p0, "set "+mover+" v;set "+sibling+" v")
	s.try(p0, "mget "+mover+" "+keyOn[0])
	s.look(p0, p1)
	s.move(1, 2, func() {
		s.look(p0, p1)
		for _, v := range []*server{p0, p1, p2} {
			s.note("%s routes to%s", v.name, s.route(v, mover))
			for _, prefix := range []string{"", "asking;", "asking;ping;"} {
				replies := []string{s.describe(s.ask(v, prefix+"get "+mover)), s.describe(s.ask(v, prefix+"get "+sibling))}
				slices.Sort(replies) // either key may move first
				s.note("%s: %sget each: %q", v.name, prefix, replies)
				s.try(v, prefix+"mget "+mover+" "+sibling)
			}
		}
		s.look(p0, p1)
	})
	s.probe(mover, p0, p1, p2)
	s.look(p0, p1)
}

func plannedFailover(s *stage) {
	p0, r0, began := s.servers["p0"], s.servers["r0"], time.Now()
	c, _ := s.open(p0, track+";set "+keyOn[0]+" v")
	s.look(p0, r0)
	s.probe(keyOn[0], p0, r0)
	s.either(func() { s.site.Locked(func() { p0.fake.PausedUntil = time.Now().Add(time.Second) }) },
		func() { s.cluster.PauseWrites(0, patience) })
	c.send("set " + keyOn[0] + " late")
	s.hearNothing(c, "a write")
	s.try(p0, "get "+keyOn[0])
	s.either(func() {
		s.site.Replicate(s.site.Shards[0])
		s.site.Promote(s.site.Shards[0])
		s.site.Demote(s.site.Shards[0], true)
	}, func() {
		s.cluster.FailOver(0)
		s.must(p0, "client unpause")
	})
	s.hear(c, "the write, and no notice of a flush")
	s.awaitReplica(r0, began)
	s.look(p0, r0)
	s.probe(keyOn[0], p0, r0, s.servers["p1"])
}

// restart crashes a primary and starts it, and notes for how long it refuses keys.
func (s *stage) restart(v *server, key string, keepsKeys bool) {
	c, _ := s.open(v, "set "+key+" v")
	s.ifReal(func() { s.must(v, "cluster saveconfig") })
	s.crash(v)
	s.hear(c, "an idle client")
	began := time.Now()
	s.boot(v, keepsKeys)
	s.awaitRejoin(v, key, began)
}

func (s *stage) awaitRejoin(v *server, key string, booted time.Time) {
	s.await("served", func() string {
		reply := s.ask(v, "get "+key)
		if reply.Err() == nil {
			return "served"
		}
		require.Contains(s.t, []string{"CLUSTERDOWN", "LOADING"}, s.describe(reply))
		return reply.Text
	})
	took := time.Since(booted)
	s.note("%s has refused keys for 2 s, or a little longer: %t", v.name, 2*time.Second <= took && took < 15*time.Second)
}

// restartEmpty follows plannedFailover, so both servers have a former history to lose.
func restartEmpty(s *stage) {
	primary, replica, began := s.servers["r0"], s.servers["p0"], time.Now()
	s.ifReal(func() { primary.real.AddArgs("--dbfilename", "missing.rdb") }) // it has the file of its first SYNC
	s.restart(primary, keyOn[0], false)
	s.awaitReplica(primary, began)
	s.look(primary, replica)
	s.try(primary, "get "+keyOn[0])
}

func restartWithFile(s *stage) {
	p1, r1, began := s.servers["p1"], s.servers["r1"], time.Now()
	s.look(p1, r1)
	s.ifReal(func() {
		p1.real.AddArgs(redistest.Persistent()...)
		s.must(p1, "config set appendfsync always;config set appendonly yes")
		s.awaitReply(p1, "aof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0", "info persistence")
	})
	s.restart(p1, keyOn[1], true)
	s.awaitReplica(p1, began)
	s.look(p1, r1)
	s.try(p1, "get "+keyOn[1])
}

// crashWithFailover comes last, because the rig does not know that the former primary returns.
func crashWithFailover(s *stage) {
	p1, p2, r2, key := s.servers["p1"], s.servers["p2"], s.servers["r2"], keyOn[2]
	s.must(p2, "set "+key+" v")
	s.look(p2, r2)
	s.either(func() {
		s.site.Replicate(s.site.Shards[2])
		p2.fake.Crash()
	}, func() {
		s.must(p2, "cluster saveconfig")
		s.cluster.Crash(2)
	})
	s.probe(key, p1, r2)
	s.either(func() { s.site.Locked(func() { s.site.Failed++ }) }, func() {
		for _, name := range []string{"p0", "r0", "p1", "r1", "r2"} {
			s.must(s.servers[name], "config set cluster-node-timeout 1000")
		}
	})
	s.awaitReply(p1, "CLUSTERDOWN", "get "+keyOn[1])
	s.awaitReply(r2, "CLUSTERDOWN", "get "+key)
	s.probe(key, p1, r2)
	s.either(func() {
		s.site.Promote(s.site.Shards[2])
		s.site.Locked(func() { s.site.Failed-- })
	}, func() { s.cluster.Promote(2) })
	s.probe(key, p1, r2)
	s.look(r2)

	thaw, began := s.freeze("p0", "r0", "p1", "r1", "r2"), time.Now() // so that nobody tells the former primary yet
	s.boot(p2, false)
	s.awaitRejoin(p2, key, began)
	s.try(p2, "get "+key)
	s.look(p2)
	c, _ := s.open(p2, track)
	thaw()
	s.either(func() { s.site.Demote(s.site.Shards[2], false) }, func() {})
	s.hear(c, "a client that tracks")
	s.awaitReplica(r2, began)
	s.look(p2, r2)
	s.try(p2, "get "+key)
}

func shardJoinsAndLeaves(s *stage) {
	s.either(func() {
		added := s.site.AddShard()
		s.dropReplica(added)
		s.addFake("p3", added.Primary)
	}, func() { s.addReal("p3", s.cluster.Primary(s.cluster.AddPrimary(redistest.ForTest))) })
	p0, p3 := s.servers["p0"], s.servers["p3"]
	for _, shard := range []int{3, 0} {
		s.probe(mover, p0, p3)
		s.look(p0, p3)
		s.move(shard, 0, func() {})
	}
	s.either(func() { s.site.Remove(s.site.Shards[3]) }, func() {
		s.cluster.RemovePrimary(3)
		require.NoError(s.t, p3.real.Resume())
		s.must(p3, "cluster reset soft") // as redis-cli --cluster del-node does
	})
	s.probe(mover, p0, p3)
	s.look(p0, p3)
}

func partedPrimary(s *stage) {
	p0, thaw := s.servers["p0"], s.freeze("p1", "p2")
	s.try(p0, "set "+keyOn[0]+" v")
	s.either(func() { s.site.Locked(func() { p0.fake.IsParted = true }) }, func() { s.must(p0, "config set cluster-node-timeout 1000") })
	s.awaitReply(p0, "CLUSTERDOWN", "get "+keyOn[0])
	s.probe(keyOn[1], p0)
	s.look(p0)
	thaw()
	s.either(func() { s.site.Locked(func() { p0.fake.IsParted = false }) }, func() { s.must(p0, "config set cluster-node-timeout 600000") })
	s.awaitReply(p0, "v", "get "+keyOn[0])
	s.look(p0)
}

func swappedNames(s *stage) {
	p0, p1, p2 := s.servers["p0"], s.servers["p1"], s.servers["p2"]
	portOf := func(v *server) int {
		port, err := strconv.Atoi(v.addr[strings.LastIndex(v.addr, ":")+1:])
		require.NoError(s.t, err)
		return port
	}
	announce := func(v, as *server, key string) {
		s.either(func() { s.site.Locked(func() { v.fake.Name = as.addr }) }, func() {
			s.must(v, fmt.Sprintf("config set cluster-announce-bus-port %d cluster-announce-port %d", portOf(v)+10000, portOf(as)))
		})
		for _, witness := range []*server{p0, p1, p2} {
			s.await(as.name, func() string { return s.route(witness, key) })
		}
	}
	s.probe(keyOn[1], p0)
	s.probe(keyOn[2], p0)
	for _, as := range [][2]*server{{p2, p1}, {p1, p2}} {
		announce(p1, as[0], keyOn[1])
		announce(p2, as[1], keyOn[2])
		s.probe(keyOn[1], p0, p1, p2)
		s.look(p1, p2)
	}
}

// relocation comes last, because the rig does not know the new address. A server without cluster-announce-ip keeps its own address
// from nodes.conf, while the others take the address from which it connects.
func relocation(s *stage) {
	p0, p1, former, next := s.servers["p0"], s.servers["p1"], s.servers["p0"].addr, "10.0.1.1:6379"
	s.crash(p0)
	s.either(func() { s.site.Relocate(p0.fake, next) }, func() {
		next = strings.Replace(former, "127.0.0.1", "127.0.0.2", 1)
		p0.real.AddArgs("--bind", "127.0.0.1", "127.0.0.2", "--bind-source-addr", "127.0.0.2", "--cluster-announce-ip", "")
	})
	began := time.Now()
	s.boot(p0, false)
	s.ifReal(func() { s.must(p0, "config set bind 127.0.0.2") }) // the rig has awaited its start at the former address
	p0.addr, s.aliases[next] = next, "elsewhere"
	s.awaitRejoin(p0, keyOn[0], began)
	s.await("elsewhere", func() string { return s.route(p1, keyOn[0]) })
	s.probe(keyOn[0], p0, p1)
	s.look(p0)
	_, err := s.dial(former)
	s.note("the former address refuses connections: %t", err != nil)
}
