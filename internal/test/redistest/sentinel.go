package redistest

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	sentinelCount = 3
	setName       = "locks"

	// Sentinels take a server for dead when it is silent for so long. They are impatient only during Promote, so
	// that a busy machine causes no failover.
	patientDownAfter   = 10 * time.Minute
	impatientDownAfter = time.Second
)

// SentinelSet is a primary, a replica and three sentinels. It fails over only when it is told to. Call its methods on
// the goroutine of the test, which they fail after an error.
type SentinelSet struct {
	tb               testing.TB
	site             *Site // nil unless it runs on one
	primary, replica *member
	sentinels        []*member // the first leads every failover, so no election is split
	firstConfig      string    // of each sentinel
	crashed          time.Time
}

// SentinelSetForTest starts a set like ForTest, and returns when every sentinel knows all its members, and has reached a peer.
func SentinelSetForTest(tb testing.TB) *SentinelSet {
	tb.Helper()
	return startSentinelSet(tb, nil)
}

// SentinelSet is SentinelSetForTest on the machines of the Site.
func (s *Site) SentinelSet() *SentinelSet {
	s.tb.Helper()
	return startSentinelSet(s.tb, s)
}

func startSentinelSet(tb testing.TB, site *Site) *SentinelSet {
	tb.Helper()
	pair := site.start(tb, 2, kind{}, quickReplication)
	s := &SentinelSet{tb: tb, site: site, primary: pair[0], replica: pair[1]}
	s.attachReplica() // first, because a sentinel looks for new replicas only every ten seconds

	config := fmt.Sprintf("sentinel monitor %s %s %s 1\n", setName, s.primary.host, s.primary.port) +
		fmt.Sprintf("sentinel down-after-milliseconds %s %d\n", setName, patientDownAfter.Milliseconds()) +
		fmt.Sprintf("sentinel failover-timeout %s 10000\n", setName)
	s.sentinels = site.start(tb, sentinelCount, kind{fresh: true, config: config}, []string{"--sentinel"})
	s.firstConfig = config
	s.awaitState(s.sentinels, "num-slaves", "1")
	s.awaitState(s.sentinels, "num-other-sentinels", fmt.Sprint(sentinelCount-1))
	for _, sentinel := range s.sentinels {
		await(tb, "a sentinel to reach a peer", sentinel.reachesPeer)
	}
	return s
}

// reachesPeer fails until another sentinel has answered a ping. A sentinel lists a peer from its first hello on, and connects later.
func (m *member) reachesPeer() error {
	peers := redis.NewMapStringStringSliceCmd(context.Background(), "sentinel", "sentinels", setName)
	if err := m.client.Process(context.Background(), peers); err != nil {
		return err
	}
	hasAnswered := func(peer map[string]string) bool { return peer["flags"] == "sentinel" && peer["last-ping-sent"] == "0" }
	if !slices.ContainsFunc(peers.Val(), hasAnswered) {
		return fmt.Errorf("%s lists %v", m.server.Addr(), peers.Val())
	}
	return nil
}

// Options returns new options for a client of the set.
func (s *SentinelSet) Options() *redis.FailoverOptions {
	return &redis.FailoverOptions{MasterName: setName, SentinelAddrs: addrsOf(s.sentinels)}
}

// URL returns the URL of the set.
func (s *SentinelSet) URL() string {
	addrs := s.Options().SentinelAddrs
	return s.site.scheme("sentinel") + addrs[0] + "?master_name=" + setName + "&addr=" + strings.Join(addrs[1:], "&addr=")
}

// Sentinels returns the sentinels that do not hang.
func (s *SentinelSet) Sentinels() (servers []*Server) {
	for _, sentinel := range s.sentinels {
		servers = append(servers, sentinel.server)
	}
	return servers
}

// Primary returns the server that the sentinels name now.
func (s *SentinelSet) Primary() *Server { return s.primary.server }

// Servers returns the primary and the replica.
func (s *SentinelSet) Servers() []*Server { return []*Server{s.primary.server, s.replica.server} }

// FailOver is a planned failover. The replica has all that was written before the call. FailOver returns when every
// sentinel names the new primary. The former one goes on taking writes for eight seconds or more, until the
// sentinels make it a replica, or Crash does. They may undo a second FailOver that begins before they have seen it as one.
func (s *SentinelSet) FailOver() {
	s.tb.Helper()
	s.attachReplica()
	await(s.tb, "a failover to begin", func() error { return s.sentinels[0].do("sentinel", "failover", setName) })
	s.awaitSwitch()
}

// FailOverPaused is the planned failover of the manual: the primary takes no writes from before the failover, and is
// killed afterwards.
func (s *SentinelSet) FailOverPaused() {
	s.tb.Helper()
	must(s.tb, s.primary.do("client", "pause", 20000, "write"))
	s.FailOver()
	must(s.tb, s.replica.server.Kill())
}

// Crash kills the primary, when the replica has all that was written before the call. The set has no primary until
// Promote.
func (s *SentinelSet) Crash() {
	s.tb.Helper()
	s.attachReplica()
	s.crashed = time.Now()
	must(s.tb, s.primary.server.Kill())
}

// Hang is Crash for a machine that hangs, and also runs the sentinel to which a client listens. It skips the test if
// servers cannot be paused.
func (s *SentinelSet) Hang() {
	s.tb.Helper()
	s.attachReplica()
	i := slices.IndexFunc(s.sentinels, func(sentinel *member) bool {
		return strings.Contains(sentinel.client.ClientList(context.Background()).Val(), "flags=P")
	})
	if i < 0 {
		s.tb.Fatal("redistest: no client listens to a sentinel")
	}
	s.crashed = time.Now()
	s.sentinels[i].server.PauseForTest(s.tb)
	s.primary.server.PauseForTest(s.tb)
	s.sentinels = slices.Delete(s.sentinels, i, i+1)
}

// Promote lets the sentinels notice the Crash or Hang, and returns when all name the new primary. It has no replica.
func (s *SentinelSet) Promote() {
	s.tb.Helper()
	// A sentinel that still trusts the dead primary may turn the promoted server back into a replica. So the followers
	// notice first, with a quorum that is too large for them to begin a failover.
	leader, followers := s.sentinels[0], s.sentinels[1:]
	s.configure(impatientDownAfter, sentinelCount+1, followers...)
	s.awaitState(slices.DeleteFunc(slices.Clone(followers), isTilted), "flags", "s_down")
	// Sentinels pass over a replica that lost its primary more than ten of these periods before they noticed.
	s.configure(max(impatientDownAfter, time.Since(s.crashed)), 1, leader)
	s.awaitSwitch()
	s.configure(patientDownAfter, 1, s.sentinels...)
}

// Rejoin starts the server that has crashed, as the replica.
func (s *SentinelSet) Rejoin() {
	s.tb.Helper()
	must(s.tb, s.replica.server.Restart())
	s.attachReplica()
}

// RestartReplica restarts the replica, and returns when it has caught up.
func (s *SentinelSet) RestartReplica() {
	s.tb.Helper()
	s.replica.restart(s.tb)
	s.attachReplica()
}

// RestartFromFirstConfig restarts sentinel i without what it has learned, as a container does. It names the first
// primary until the others correct it, within two seconds. The set must not run on a Site.
func (s *SentinelSet) RestartFromFirstConfig(i int) {
	s.tb.Helper()
	sentinel := s.sentinels[i].server
	must(s.tb, sentinel.Kill())
	must(s.tb, os.WriteFile(sentinel.config, []byte(s.firstConfig), 0o600))
	must(s.tb, sentinel.Restart())
}

// Dissolve makes the sentinels forget the set. They go on answering.
func (s *SentinelSet) Dissolve() {
	s.tb.Helper()
	for _, sentinel := range s.sentinels {
		must(s.tb, sentinel.do("sentinel", "remove", setName))
	}
}

// isTilted reports whether a sentinel is in TILT mode after a stall. For thirty seconds, it neither notices a crash nor
// changes the role of a server.
func isTilted(sentinel *member) bool {
	return strings.Contains(sentinel.client.Info(context.Background(), "sentinel").Val(), "sentinel_tilt:1")
}

func (s *SentinelSet) configure(downAfter time.Duration, quorum int, sentinels ...*member) {
	s.tb.Helper()
	for _, sentinel := range sentinels {
		must(s.tb, sentinel.do("sentinel", "set", setName, "down-after-milliseconds", downAfter.Milliseconds(), "quorum", quorum))
	}
}

func (s *SentinelSet) attachReplica() {
	s.tb.Helper()
	must(s.tb, s.replica.do("replicaof", s.primary.host, s.primary.port))
	awaitReplication(s.tb, s.primary, s.replica)
}

func (s *SentinelSet) awaitSwitch() {
	s.tb.Helper()
	s.awaitState(s.sentinels, "port", s.replica.port)
	s.primary, s.replica = s.replica, s.primary
	if fields := s.primary.replication(); fields["role"] == "slave" {
		s.tb.Fatalf("redistest: a sentinel has undone the promotion of %s: %v", s.primary.server.Addr(), fields)
	}
}

// awaitState waits until a field of SENTINEL MASTER has or lists this value on each of the sentinels.
func (s *SentinelSet) awaitState(sentinels []*member, field, want string) {
	s.tb.Helper()
	ctx := context.Background()
	for _, sentinel := range sentinels {
		await(s.tb, "sentinel "+sentinel.server.Addr(), func() error {
			state := redis.NewMapStringStringCmd(ctx, "sentinel", "master", setName)
			if err := sentinel.client.Process(ctx, state); err != nil {
				return err
			}
			if !slices.Contains(strings.Split(state.Val()[field], ","), want) {
				return fmt.Errorf("%s is not %s: %v", field, want, state.Val())
			}
			return nil
		})
	}
}
