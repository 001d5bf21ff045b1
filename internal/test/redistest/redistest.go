// Package redistest runs real redis-server processes, for tests and for the benchmark tool.
//
// The servers listen only on loopback, and keep nothing on disk unless their arguments say so. You
// can pause, kill and restart them, with or without their data. StartSkewable gives them clocks
// that run wrong. NewProxy puts a bad network in front of a server. String tells what was done to a
// server or a proxy. SentinelSetForTest and ClusterForTest start servers that act as one node, and
// SiteForTest secures them.
//
// You stop the servers you start. On Linux they also die with your process, even if it is killed or
// ends by os.Exit. A test binary does that at its time limit.
package redistest

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"
)

// requireServers is an environment variable. If it is set, a missing redis-server fails a test
// instead of skipping it.
const requireServers = "REDLOCK_REQUIRE_SERVERS"

// Start starts n servers in parallel, and returns when all answer. After a few seconds it returns
// an error with the output of the server. After an error no server is left running. args follow the
// default arguments, so they take precedence.
//
// The servers look ten minutes old until they restart, so the restart guard lets them vote at once.
// On Linux with a C compiler they look so to every program, and elsewhere only to the Lockers of a
// program that imports this package.
func Start(n int, args ...string) ([]*Server, error) {
	return start(n, kind{}, args)
}

// kind is how servers differ from those of Start.
type kind struct {
	skewable, fresh bool
	bare            bool   // they get only an address and a directory
	config          string // the text of their configuration file, which sentinels need
}

func start(n int, k kind, args []string) ([]*Server, error) {
	if n < 1 {
		return nil, fmt.Errorf("redistest: cannot start %d servers, at least 1", n)
	}
	paths, err := binaries()
	if err != nil && os.Getenv(keeperAddress) == "" {
		return nil, err
	}
	servers := make([]*Server, n)
	err = each(servers, func(i int) (err error) {
		servers[i], err = startServer(paths[i%len(paths)], k, args)
		return err
	})
	if err != nil {
		return nil, errors.Join(err, StopAll(servers))
	}
	return servers, nil
}

// each calls do for all servers at once.
func each(servers []*Server, do func(i int) error) error {
	var group errgroup.Group
	for i := range servers {
		group.Go(func() error { return do(i) })
	}
	return group.Wait()
}

// StopAll stops every server, also after errors, and joins the errors. It ignores nil servers.
func StopAll(servers []*Server) error {
	var errs []error
	for _, server := range servers {
		if server != nil {
			errs = append(errs, server.Stop())
		}
	}
	return errors.Join(errs...)
}

// ForTest starts n servers, and stops them when the test ends. If the test failed, the log has the
// history of the servers. Without a redis-server it skips the test, or fails it if
// REDLOCK_REQUIRE_SERVERS=1.
func ForTest(tb testing.TB, n int, args ...string) []*Server {
	tb.Helper()
	servers, err := Start(n, args...)
	return forTest(tb, servers, err)
}

// BareForTest is ForTest for servers as a newcomer starts them: they are new, and have their default settings but for the
// address, the directory and args. config is the text of their configuration file, or "".
func BareForTest(tb testing.TB, n int, config string, args ...string) []*Server {
	tb.Helper()
	servers, err := start(n, kind{fresh: true, bare: true, config: config}, args)
	return forTest(tb, servers, err)
}

func forTest(tb testing.TB, servers []*Server, err error) []*Server {
	tb.Helper()
	enlist(tb, err)
	tb.Cleanup(func() {
		if tb.Failed() {
			for _, server := range servers {
				tb.Log(server)
			}
		}
		if err := StopAll(servers); err != nil {
			tb.Error(err)
		}
	})
	return servers
}

// BinaryForTest is [Binary] for a test that starts the program itself. It skips or fails the test like ForTest.
func BinaryForTest(tb testing.TB) string {
	tb.Helper()
	binary, err := Binary()
	enlist(tb, err)
	return binary
}

// enlist ends a test that could not get its servers. Otherwise it adds the test to the file that REDLOCK_SERVER_TESTS names, from
// which .ci/run learns what to repeat on other servers.
func enlist(tb testing.TB, err error) {
	tb.Helper()
	if errors.Is(err, ErrNoServer) && os.Getenv(requireServers) != "1" {
		tb.Skipf("needs real servers: %v", err)
	}
	must(tb, err)
	if path := os.Getenv("REDLOCK_SERVER_TESTS"); path != "" {
		file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		must(tb, err)
		test, _, _ := strings.Cut(tb.Name(), "/")
		_, err = fmt.Fprintln(file, test)
		must(tb, errors.Join(err, file.Close()))
	}
}

// PauseForTest is Pause for tests. It skips the test if servers cannot be paused here. It fails the
// test after an error.
func (s *Server) PauseForTest(tb testing.TB) {
	tb.Helper()
	if !CanPause() {
		tb.Skip("needs servers that can be paused, and Windows cannot")
	}
	if err := s.Pause(); err != nil {
		tb.Fatal(err)
	}
}

// URLs returns the servers' redis:// URLs in their order.
func URLs(servers []*Server) []string {
	urls := make([]string, len(servers))
	for i, server := range servers {
		urls[i] = server.URL()
	}
	return urls
}
