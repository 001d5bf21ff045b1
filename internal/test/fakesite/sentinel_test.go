package fakesite_test

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/fakesite"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestEventsOfASentinelSetLookReal(t *testing.T) {
	long.Test(t)
	t.Parallel()
	real, set := newStage(t), redistest.SentinelSetForTest(t)
	real.addReal("p0", set.Servers()[0])
	real.addReal("r0", set.Servers()[1])
	for i, v := range set.Sentinels() {
		real.addReal(fmt.Sprint("s", i), v)
	}
	compare(real, func(s *stage) {
		s.site = fakesite.New(s.t, fakesite.SentinelSet, 1)
		s.addFake("p0", s.site.Shards[0].Primary)
		s.addFake("r0", s.site.Shards[0].Replica)
		for i, v := range s.site.Sentinels {
			s.addFake(fmt.Sprint("s", i), v)
		}
	}, scene{"failover", sentinelFailover}, scene{"late demotion", lateDemotion}, scene{"silent and dead peer", silentAndDeadPeer},
		scene{"restart", sentinelRestart}, scene{"reset", sentinelReset})
}

func fieldsOf(reply wire.Value) map[string]string {
	fields := make(map[string]string)
	for pair := range slices.Chunk(reply.List, 2) {
		fields[pair[0].Text] = pair[1].Text
	}
	return fields
}

func (s *stage) aliasOf(host, port string) string { return s.alias(net.JoinHostPort(host, port)) }

func (s *stage) age(fields map[string]string, name string) time.Duration {
	age, err := time.ParseDuration(fields[name] + "ms")
	require.NoError(s.t, err, name)
	return age
}

// opinion notes whom a Sentinel names, and whether its role-reported-time has begun anew since the latest call.
func (s *stage) opinion(v *server) {
	asked := time.Now()
	state := fieldsOf(s.ask(v, "sentinel master locks"))
	age := s.age(state, "role-reported-time")
	isAnew := asked.Add(-age).Sub(v.namedBy) > 10*time.Millisecond
	v.namedBy = time.Now().Add(-age)
	named := s.ask(v, "sentinel get-master-addr-by-name locks").List
	s.note("%s names %s and %s, epoch %s, anew %t", v.name, s.aliasOf(named[0].Text, named[1].Text), s.aliasOf(state["ip"], state["port"]),
		state["config-epoch"], isAnew)
}

// peers sorts the peers of a Sentinel into the classes that a Locker tells apart.
func (s *stage) peers(v *server) string {
	var peers []string
	for _, entry := range s.ask(v, "sentinel sentinels locks").List {
		peer, class := fieldsOf(entry), "answers"
		silence, pending := s.age(peer, "last-ok-ping-reply"), s.age(peer, "last-ping-sent")
		switch {
		case strings.Contains(peer["flags"], "disconnected"):
			class = "is dead"
		case pending > 0 && silence-pending <= 10*time.Millisecond:
			class = "has never answered"
		case min(silence, pending, s.age(peer, "last-hello-message")) > 2*time.Second:
			class = "is silent"
		}
		peers = append(peers, s.aliasOf(peer["ip"], peer["port"])+" "+class)
	}
	slices.Sort(peers)
	return "[" + strings.Join(peers, ", ") + "]"
}

func (s *stage) awaitPeers(v *server, want string) {
	s.t.Helper()
	s.note("%s lists %s", v.name, s.await(want, func() string { return s.peers(v) }))
}

func sentinelFailover(s *stage) {
	p0, r0, s0, s1 := s.servers["p0"], s.servers["r0"], s.servers["s0"], s.servers["s1"]
	s.must(p0, "set k v")
	s.awaitReplica(p0, time.Time{})
	s.either(func() { s.site.Replicate(s.site.Shards[0]) }, func() { s.awaitReply(r0, "v", "get k") })
	s.try(r0, "set k early")
	s.look(p0, r0)
	s.opinion(s1)
	idle, _ := s.open(r0, "ping")
	subscription, _ := s.open(s1, "subscribe +switch-master")
	s.either(func() {
		time.Sleep(time.Second)
		s.site.Promote(s.site.Shards[0])
		s.site.Tell(s.site.Sentinels...)
	}, func() { s.awaitReply(s0, "OK", "sentinel failover locks") })
	message, err := subscription.read(patience)
	require.NoError(s.t, err)
	words := strings.Fields(message.List[2].Text)
	s.note("%s: %s from %s to %s", message.List[1].Text, words[0], s.aliasOf(words[1], words[2]), s.aliasOf(words[3], words[4]))
	s.opinion(s1)
	s.hear(idle, "an idle client of the replica")
	s.try(r0, "get k")
	s.look(r0)
}

// lateDemotion follows sentinelFailover. Real Sentinels leave the former primary alone for at least eight seconds.
func lateDemotion(s *stage) {
	p0, r0, began := s.servers["p0"], s.servers["r0"], time.Now()
	idle, reply := s.open(p0, "set k lost")
	s.note("a write to the former primary: %s", s.describe(reply))
	s.look(p0)
	s.either(func() { s.site.Demote(s.site.Shards[0], false) }, func() {})
	s.hear(idle, "an idle client of the former primary")
	s.awaitReplica(r0, began)
	s.look(p0, r0)
	s.try(p0, "get k")
	s.try(p0, "set k late")
	s.opinion(s.servers["s1"])
}

func silentAndDeadPeer(s *stage) {
	s1, s2 := s.servers["s1"], s.servers["s2"]
	s.awaitPeers(s1, "[s0 answers, s2 answers]")
	thaw := s.freeze("s2")
	s.awaitPeers(s1, "[s0 answers, s2 is silent]")
	thaw()
	s.awaitPeers(s1, "[s0 answers, s2 answers]")
	s.crash(s2)
	s.awaitPeers(s1, "[s0 answers, s2 is dead]")
	s.boot(s2, true)
	s.awaitPeers(s1, "[s0 answers, s2 answers]")
}

func sentinelRestart(s *stage) {
	s1, thaw := s.servers["s1"], s.freeze("s2")
	s.crash(s1)
	time.Sleep(100 * time.Millisecond)
	s.boot(s1, true)
	s.opinion(s1)
	s.awaitPeers(s1, "[s0 answers, s2 has never answered]")
	thaw()
	s.awaitPeers(s1, "[s0 answers, s2 answers]")
}

// sentinelReset keeps the peers silent at first, because a Sentinel finds each peer again by its next hello.
func sentinelReset(s *stage) {
	s1, thawFirst, thawSecond := s.servers["s1"], s.freeze("s0"), s.freeze("s2")
	s.either(func() { s1.fake.Reset(2 * time.Second) }, func() { s.must(s1, "sentinel reset locks") })
	s.opinion(s1)
	s.note("s1 lists %s", s.peers(s1))
	thawFirst()
	s.awaitPeers(s1, "[s0 answers]")
	thawSecond()
	s.awaitPeers(s1, "[s0 answers, s2 answers]")
}
