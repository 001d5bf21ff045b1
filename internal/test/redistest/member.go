package redistest

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// agreeLimit is how long servers get to agree on a change. It is long, because a sentinel that had no processor for
// two seconds does nothing for the next thirty.
const agreeLimit = 90 * time.Second

// quickReplication are the arguments of servers that replicate without the usual delays.
var quickReplication = []string{"--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "1"}

// member is a server of a Sentinel set or a Cluster, with a client to control it.
type member struct {
	server         *Server
	client         *redis.Client
	host, ip, port string // where its peers and the clients of a URL reach it
}

func membersOf(tb testing.TB, servers []*Server) (members []*member) {
	tb.Helper()
	for _, s := range servers {
		members = append(members, newMember(tb, s, ""))
	}
	return members
}

func newMember(tb testing.TB, s *Server, password string) *member {
	tb.Helper()
	host, port, err := net.SplitHostPort(s.Addr())
	must(tb, err)
	client := redis.NewClient(&redis.Options{Addr: s.Addr(), Password: password, Protocol: 2, ReadTimeout: readyLimit})
	tb.Cleanup(func() { _ = client.Close() })
	return &member{server: s, client: client, host: host, ip: host, port: port}
}

func addrsOf(members []*member) (addrs []string) {
	for _, m := range members {
		addrs = append(addrs, net.JoinHostPort(m.host, m.port))
	}
	return addrs
}

// do sends a command. Its error names the server.
func (m *member) do(args ...any) error {
	if err := m.client.Do(context.Background(), args...).Err(); err != nil {
		return fmt.Errorf("%s: %v: %w", m.server.Addr(), args, err)
	}
	return nil
}

func (m *member) restart(tb testing.TB) {
	tb.Helper()
	must(tb, m.server.Kill())
	must(tb, m.server.Restart())
}

// replication returns the fields of INFO replication, and none if the server does not answer.
func (m *member) replication() map[string]string {
	return m.client.InfoMap(context.Background(), "replication").Val()["Replication"]
}

// awaitReplication waits until replica has all that primary has now.
func awaitReplication(tb testing.TB, primary, replica *member) {
	tb.Helper()
	written, err := strconv.ParseInt(primary.replication()["master_repl_offset"], 10, 64)
	must(tb, err)
	await(tb, "replication", func() error {
		fields := replica.replication()
		read, err := strconv.ParseInt(fields["slave_repl_offset"], 10, 64)
		linked := fields["master_port"] == primary.port && fields["master_link_status"] == "up"
		if err != nil || !linked || read < written {
			return fmt.Errorf("%s lacks offset %d of port %s: %v", replica.server.Addr(), written, primary.port, fields)
		}
		return nil
	})
}

// await waits until check returns nil. After agreeLimit it fails the test with the last error.
func await(tb testing.TB, what string, check func() error) {
	tb.Helper()
	limit := time.Now().Add(agreeLimit)
	for err := check(); err != nil; err = check() {
		if time.Now().After(limit) {
			tb.Fatalf("redistest: waited %v for %s: %v", agreeLimit, what, err)
		}
		time.Sleep(10 * pollEvery)
	}
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatalf("redistest: %v", err)
	}
}
