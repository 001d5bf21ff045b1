package redistest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// Primaries is the number of primaries of a usual Cluster. They are numbered from 0, and a replica that is promoted
// takes over the number.
const Primaries = 3

const (
	slotCount = 16384

	// The node timeout also sets the pace of gossip. It is short only after a start or a crash, until the servers
	// agree, so that a busy machine does not bring the Cluster down.
	patientNodeTimeout   = 10 * time.Minute
	impatientNodeTimeout = time.Second

	// handOverLimit is a little more than the time after which servers give up a planned failover.
	handOverLimit = 6 * time.Second
)

// clusterMode are the arguments of the servers of a Cluster.
var clusterMode = slices.Concat(quickReplication, []string{
	"--cluster-enabled", "yes", "--cluster-announce-ip", "127.0.0.1",
	"--cluster-replica-no-failover", "yes", "--cluster-replica-validity-factor", "0",
})

// Cluster is a Redis Cluster. It fails over only when it is told to. Call its methods on the goroutine of the test,
// which they fail after an error.
type Cluster struct {
	tb     testing.TB
	site   *Site // nil unless it runs on one
	shards []shard
	owners [slotCount]int // the number of the primary of each slot
}

// shard is the servers of some slots. A server that it lacks is nil.
type shard struct{ primary, replica *member }

// ClusterForTest starts three primaries like ForTest, and returns when all take writes.
func ClusterForTest(tb testing.TB) *Cluster {
	tb.Helper()
	return startCluster(tb, nil, Primaries, 0)
}

// ShardedClusterForTest is ClusterForTest with the given number of primaries.
func ShardedClusterForTest(tb testing.TB, primaries int) *Cluster {
	tb.Helper()
	return startCluster(tb, nil, primaries, 0)
}

// TLSClusterForTest is ShardedClusterForTest with servers that also speak TLS. Its URL leads there, and verifies no certificate.
func TLSClusterForTest(tb testing.TB, primaries int) (_ *Cluster, url string) {
	tb.Helper()
	certificate, args := CertificateForTest(tb, "127.0.0.1"), []string{"--tls-cluster", "yes", "--tls-auth-clients", "no"}
	var members []*member
	for range primaries {
		server, addr := TLSForTest(tb, certificate, slices.Concat(clusterMode, args)...)
		m := membersOf(tb, []*Server{server})[0]
		_, m.port, _ = net.SplitHostPort(addr)
		members = append(members, m)
	}
	c := formCluster(tb, nil, members, primaries)
	return c, strings.Replace(c.URL(), "redis+", "rediss+", 1) + "&skip_verify=true"
}

// ReplicatedClusterForTest is ClusterForTest with a replica for each primary.
func ReplicatedClusterForTest(tb testing.TB) *Cluster {
	tb.Helper()
	return startCluster(tb, nil, Primaries, Primaries)
}

// OneShardClusterForTest is ClusterForTest with one primary and its replica.
func OneShardClusterForTest(tb testing.TB) *Cluster {
	tb.Helper()
	return startCluster(tb, nil, 1, 1)
}

// StaggeredClusterForTest is ClusterForTest with a primary 0 that is the youngest by its uptime.
func StaggeredClusterForTest(tb testing.TB) *Cluster {
	tb.Helper()
	older := ForTest(tb, Primaries-1, clusterMode...)
	time.Sleep(2 * time.Second) // uptimes are whole seconds, and are not all read at the same instant
	servers := append(ForTest(tb, 1, clusterMode...), older...)
	return formCluster(tb, nil, membersOf(tb, servers), Primaries)
}

// Cluster is ReplicatedClusterForTest on the machines of the Site. Its servers announce bare addresses.
func (s *Site) Cluster() *Cluster {
	s.tb.Helper()
	return startCluster(s.tb, s, Primaries, Primaries)
}

func startCluster(tb testing.TB, site *Site, primaries, replicas int) *Cluster {
	tb.Helper()
	return formCluster(tb, site, site.start(tb, primaries+replicas, kind{}, clusterMode), primaries)
}

// formCluster makes the first members primaries, and the rest their replicas.
func formCluster(tb testing.TB, site *Site, members []*member, primaries int) *Cluster {
	tb.Helper()
	ctx := context.Background()
	c := &Cluster{tb: tb, site: site, shards: make([]shard, primaries)}
	for i, primary := range members[:primaries] {
		first, end := i*slotCount/primaries, (i+1)*slotCount/primaries
		must(tb, primary.client.ClusterAddSlotsRange(ctx, first, end-1).Err())
		must(tb, primary.do("cluster", "set-config-epoch", i+1))
		for slot := first; slot < end; slot++ {
			c.owners[slot] = i
		}
		c.shards[i].primary = primary
	}
	for i, m := range members {
		for _, other := range members[:i] {
			must(tb, m.do("cluster", "meet", other.ip, other.port))
		}
	}
	for i, replica := range members[primaries:] {
		id := c.id(members[i])
		await(tb, "a replica to meet its primary", func() error { return replica.do("cluster", "replicate", id) })
		c.shards[i].replica = replica
	}
	c.awaitAgreement()
	return c
}

// Options returns new options for a client of the Cluster.
func (c *Cluster) Options() *redis.ClusterOptions {
	return &redis.ClusterOptions{Addrs: addrsOf(c.members())}
}

// URL returns the URL of the Cluster.
func (c *Cluster) URL() string {
	addrs := c.Options().Addrs
	return c.site.scheme("cluster") + addrs[0] + "?addr=" + strings.Join(addrs[1:], "&addr=")
}

// Servers returns the primaries and replicas that have not crashed.
func (c *Cluster) Servers() (servers []*Server) {
	for _, m := range c.members() {
		servers = append(servers, m.server)
	}
	return servers
}

// Primary returns primary i.
func (c *Cluster) Primary(i int) *Server { return c.shards[i].primary.server }

// Replica returns the replica of primary i, which must have one.
func (c *Cluster) Replica(i int) *Server { return c.shards[i].replica.server }

// KeyOn returns a key that begins with stem and lies on primary i. Unless stem has braces, so does every key that
// has the result as its {tag}.
func (c *Cluster) KeyOn(i int, stem string) string {
	c.tb.Helper()
	for n := range slotCount {
		if key := fmt.Sprint(stem, n); c.owners[c.slotOf(key)] == i {
			return key
		}
	}
	c.tb.Fatalf("redistest: no key that begins with %q lies on primary %d", stem, i)
	return ""
}

// FailOver is a planned failover: primary i and its replica change places, and no write is lost. It returns when all
// servers agree on that.
func (c *Cluster) FailOver(i int) {
	c.tb.Helper()
	s := &c.shards[i]
	awaitReplication(c.tb, s.primary, s.replica)
	// A server drops its vote if it has no link to the candidate, as just after a restart. Redis then holds no other
	// election for four node timeouts, however often it is asked.
	c.awaitLinks(s.replica)
	var asked time.Time
	await(c.tb, "a planned failover", func() error {
		if s.replica.replication()["role"] == "master" {
			return nil
		}
		var err error
		if time.Since(asked) > handOverLimit {
			asked = time.Now()
			err = s.replica.do("cluster", "failover")
		}
		return errors.Join(fmt.Errorf("%s is still a replica", s.replica.server.Addr()), err)
	})
	s.primary, s.replica = s.replica, s.primary
	c.announceReplica(*s)
}

// Crash kills primary i, when its replica has all that was written before the call. Its slots have no server until
// Promote.
func (c *Cluster) Crash(i int) {
	c.tb.Helper()
	s := &c.shards[i]
	awaitReplication(c.tb, s.primary, s.replica)
	must(c.tb, s.primary.server.Kill())
	s.primary = nil
}

// Hang is Crash for a primary that hangs. It skips the test if servers cannot be paused.
func (c *Cluster) Hang(i int) {
	c.tb.Helper()
	s := &c.shards[i]
	awaitReplication(c.tb, s.primary, s.replica)
	s.primary.server.PauseForTest(c.tb)
	s.primary = nil
}

// Promote lets the servers notice the Crash or Hang of primary i, and returns when all agree that its replica has taken over.
func (c *Cluster) Promote(i int) {
	c.tb.Helper()
	heir := c.shards[i].replica
	must(c.tb, heir.do("config", "set", "cluster-replica-no-failover", "no"))
	if len(c.shards) == 1 { // no primary is left to vote
		must(c.tb, heir.do("cluster", "failover", "takeover"))
	}
	c.shards[i] = shard{primary: heir}
	c.awaitAgreement()
}

// Restart kills primary i and starts it again, with its slots, and with no keys but those of a Snapshot. It returns when
// all servers take writes.
func (c *Cluster) Restart(i int) {
	c.tb.Helper()
	primary := c.shards[i].primary
	must(c.tb, primary.do("cluster", "saveconfig"))
	primary.restart(c.tb)
	await(c.tb, "a primary to rejoin", func() error { // with a short node timeout, the others would take it for dead
		if info := primary.client.ClusterInfo(context.Background()); !strings.Contains(info.Val(), "cluster_state:ok") {
			return errors.New(info.String())
		}
		return nil
	})
	c.awaitAgreement()
}

// RestartReplica restarts the replica of primary i, and returns when it has caught up and all servers list it.
func (c *Cluster) RestartReplica(i int) {
	c.tb.Helper()
	replica := c.shards[i].replica
	must(c.tb, replica.do("cluster", "saveconfig"))
	replica.restart(c.tb)
	c.setNodeTimeout(patientNodeTimeout)
	c.announceReplica(c.shards[i])
}

func (c *Cluster) members() (members []*member) {
	for _, s := range c.shards {
		members = append(members, s.members()...)
	}
	return members
}

func (s shard) members() []*member {
	return slices.DeleteFunc([]*member{s.primary, s.replica}, func(m *member) bool { return m == nil })
}

func (c *Cluster) id(m *member) string {
	c.tb.Helper()
	id, err := m.client.ClusterMyID(context.Background()).Result()
	must(c.tb, err)
	return id
}

func (c *Cluster) slotOf(key string) int {
	c.tb.Helper()
	slot, err := c.members()[0].client.ClusterKeySlot(context.Background(), key).Result()
	must(c.tb, err)
	return int(slot)
}

// awaitAgreement hurries the servers until they agree.
func (c *Cluster) awaitAgreement() {
	c.tb.Helper()
	await(c.tb, "the servers of a Cluster to agree", func() error {
		c.setNodeTimeout(impatientNodeTimeout)
		if err := c.agreement(); err != nil {
			return err
		}
		c.setNodeTimeout(patientNodeTimeout)
		return c.agreement() // a server that was taken for dead meanwhile would stay so for two node timeouts
	})
}

func (c *Cluster) setNodeTimeout(d time.Duration) {
	c.tb.Helper()
	for _, m := range c.members() {
		must(c.tb, m.do("config", "set", "cluster-node-timeout", d.Milliseconds()))
	}
}

// agreement returns nil if every server is up and tells clients the right servers for all slots.
func (c *Cluster) agreement() error {
	for _, m := range c.members() {
		if err := c.checkView(m); err != nil {
			return fmt.Errorf("%s: %w", m.server.Addr(), err)
		}
	}
	return nil
}

func (c *Cluster) checkView(m *member) error {
	ctx := context.Background()
	info, slots := m.client.ClusterInfo(ctx), redis.NewClusterSlotsCmd(ctx, "cluster", "slots") // as clients ask
	if err := errors.Join(info.Err(), m.client.Process(ctx, slots)); err != nil {
		return err
	}
	if !strings.Contains(info.Val(), "cluster_state:ok") || !strings.Contains(info.Val(), "cluster_slots_pfail:0") {
		return fmt.Errorf("it is not up: %q", info.Val())
	}
	isAt := func(node redis.ClusterNode, m *member) bool { // a client without TLS is told the ports without TLS
		return node.Addr == strings.Replace(m.server.Addr(), "127.0.0.1", m.ip, 1)
	}
	for _, span := range slots.Val() {
		owners := c.owners[span.Start : span.End+1]
		servers := c.shards[owners[0]].members()
		if slices.Min(owners) != slices.Max(owners) || !slices.EqualFunc(span.Nodes, servers, isAt) {
			return fmt.Errorf("its view is out of date: %v", span)
		}
	}
	return nil
}
