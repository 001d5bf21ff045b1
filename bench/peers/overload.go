package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// -overload takes about two minutes, and needs two idle cores. Each section gets new servers and a new client process,
// in which all libraries work side by side, so that they meet the same load. This process runs the proxies and sends
// the requests. overload_client.go is the other side.

const (
	overloadEach  = maintenanceTTL + 5*time.Second // so that a lock expires unless it is renewed under the load
	requestPeriod = 250 * time.Millisecond         // longer than the wait for a processor, so each request has its own
	replyDelay    = time.Millisecond               // or a reply could arrive before its reader sleeps
	distantSet    = "distant"                      // the name under which the Sentinels know the primary's proxy
)

func explainOverload(c config) []string {
	return []string{
		fmt.Sprintf("the client is a process with GOMAXPROCS=1, in which %d goroutines compute for %v at a time and then yield",
			busyGoroutines, busySlice),
		fmt.Sprintf("for %v, a request arrives on a socket every %v, and each library tries a free key once, without a deadline",
			c.each, requestPeriod),
		fmt.Sprintf("each library also holds %d locks that renew themselves, of the same kinds as with -maintenance; ttl %v",
			overloadLocks, maintenanceTTL),
		fmt.Sprintf("libraries and go-redis clients have default options; proxies outside the client delay each reply by %v, "+
			"except those of Sentinels", replyDelay),
		"wait for a processor: the median time from sending a request until the client reads it",
	}
}

// An overloadSection is one kind of deployment. start runs in this process, and entrants in the client.
type overloadSection struct {
	name     string
	start    func(*stage) (addrs []string)
	entrants func(addrs []string) []entrant
}

func overloadSections() []overloadSection {
	servers := func(n int) func(*stage) []string {
		return func(s *stage) []string { return mapped(redistest.ForTest(s.tb, n), s.nearby) }
	}
	return []overloadSection{
		{"server", servers(1), func(addrs []string) []entrant { return oneServerEntrants(addrs[0]) }},
		{"three", servers(3), threeServerEntrants},
		{"sentinel", distantSentinelSet, func(addrs []string) []entrant {
			return sentinelEntrants(&redis.FailoverOptions{MasterName: distantSet, SentinelAddrs: addrs})
		}},
		{"cluster", distantCluster, func(addrs []string) []entrant {
			return clusterEntrantsAt("redis+cluster://"+addrs[0]+"?addr="+strings.Join(addrs[1:], "&addr="), addrs)
		}},
	}
}

func overloadNames() []string {
	return mapped(overloadSections(), func(o overloadSection) string { return o.name })
}

func (s *stage) nearby(server *redistest.Server) (addr string) { return s.delayed(server, replyDelay) }

func distantSentinelSet(s *stage) (addrs []string) {
	set := redistest.SentinelSetForTest(s.tb)
	host, port, err := net.SplitHostPort(s.nearby(set.Primary()))
	s.must(err)
	addrs = set.Options().SentinelAddrs
	for _, sentinel := range plainClients(0, addrs...)(s) {
		const unreachableQuorum = 4 // so that there is no failover
		s.must(sentinel.Do(s.ctx, "sentinel", "monitor", distantSet, host, port, unreachableQuorum).Err())
	}
	return addrs
}

// distantCluster lets each primary announce its proxy, and returns when all of them name only proxies.
func distantCluster(s *stage) (addrs []string) {
	cluster := redistest.ClusterForTest(s.tb)
	addrs = mapped(cluster.Servers(), s.nearby)
	primaries := plainClients(0, addrs...)(s)
	for i, primary := range primaries {
		_, port, err := net.SplitHostPort(addrs[i])
		s.must(err)
		s.must(primary.ConfigSet(s.ctx, "cluster-announce-port", port).Err())
	}
	limit := time.Now().Add(recoveryLimit)
	for _, primary := range primaries {
		for _, addr := range addrs {
			for !strings.Contains(primary.ClusterNodes(s.ctx).Val(), addr+"@") {
				if time.Now().After(limit) {
					s.tb.Fatalf("a primary has not learned of the proxy at %s", addr)
				}
				s.sleep(tryPeriod)
			}
		}
	}
	return addrs
}

// runOverload prints the table of all sections that could be measured, and returns the errors of the others.
func (b *bench) runOverload(ctx context.Context) error {
	var t table
	t.add("section", "set-up", "free keys refused", "locks lost", "acquire p50", "wait for a processor")
	var errs []error
	for _, section := range overloadSections() {
		if !b.cfg.wantsSection(section.name) {
			continue
		}
		_, err := event{name: section.name, play: func(s *stage) {
			result := s.overload(section.start(s), b.cfg.each)
			t.rows = append(t.rows, result.Rows...)
			t.causes = append(t.causes, result.Causes...)
		}}.run(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		errs = append(errs, err)
	}
	b.out.printf("\n")
	t.render(b.out)
	return errors.Join(errs...)
}

// overload starts the client of the stage's section, sends it requests for the given time, and returns its result.
func (s *stage) overload(addrs []string, length time.Duration) (result overloadResult) {
	client := exec.CommandContext(s.ctx, os.Args[0], append([]string{overloadCommand, s.name}, addrs...)...)
	client.Env = append(os.Environ(), "GOMAXPROCS=1")
	client.Stderr = os.Stderr
	out, err := client.StdoutPipe()
	s.must(err)
	s.must(client.Start())
	s.tb.Cleanup((&machine{process: client}).end)
	answers := json.NewDecoder(out)
	read := func(answer any) {
		if err := answers.Decode(answer); err != nil {
			s.tb.Fatalf("the client has ended: %v", err)
		}
	}

	var addr string
	read(&addr)
	conn, err := new(net.Dialer).DialContext(s.ctx, "tcp", addr)
	s.must(err)
	s.closeLater(conn)
	for requests, end := json.NewEncoder(conn), time.Now().Add(length); time.Now().Before(end); {
		s.sleep(requestPeriod)
		s.must(requests.Encode(time.Now()))
	}
	s.must(conn.Close())
	read(&result)
	return result
}
