package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// greetingTimeout is the node timeout of the Lockers in this file.
const greetingTimeout = time.Second

// passingFaults are what may happen to one command, while the next one succeeds.
var passingFaults = map[string]redistest.Verdict{
	"LOADING":          {Error: "LOADING Redis is loading the dataset in memory"},
	"BUSY":             {Error: "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."},
	"NOAUTH":           {Error: "NOAUTH Authentication required."},
	"WRONGPASS":        {Error: "WRONGPASS invalid username-password pair or user is disabled."},
	"CLUSTERDOWN":      {Error: "CLUSTERDOWN The cluster is down"},
	"too many clients": {Error: "ERR max number of clients reached", HangUp: true},
	"an unknown error": {Error: "ERR no upstream host"},
	"a cut connection": {HangUp: true},
	"a late reply":     {Delay: 5 * greetingTimeout / 2},
}

// greeter is one way to make a Locker for one node. Its servers also accept clients that have not logged in, so a
// Locker that went on after a failed login would get its locks in database 0.
type greeter struct {
	open      func(t *testing.T, relay *redistest.Relay) *redlock.Locker
	refuses   string                // a command that the servers do not know
	primaries []string              // a {tag} of keys on each
	restart   func(primary int)     // empty
	observer  redis.UniversalClient // of the right database
}

// place is the nth command with a name.
type place struct {
	name string
	nth  int
}

// trial is a Locker whose greeting has met one fault.
type trial struct {
	*redlock.Locker
	name string
	seen *commandCounter
}

type commandCounter struct {
	mu     sync.Mutex
	counts map[string]int
}

func (c *commandCounter) add(command []string) place {
	name := strings.ToLower(command[0])
	if len(command) > 1 && slices.Contains([]string{"info", "client", "cluster", "script", "sentinel"}, name) {
		name += " " + strings.ToLower(command[1])
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[name]++
	return place{name, c.counts[name]}
}

func (c *commandCounter) snapshot() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.counts)
}

// begin opens a Locker whose command at a place meets a fault.
func (g greeter) begin(t *testing.T, at place, fault string) trial {
	seen := &commandCounter{counts: make(map[string]int)}
	relay := redistest.RelayForTest(t, func(command []string) redistest.Verdict {
		switch here := seen.add(command); {
		case here == at:
			return passingFaults[fault]
		case here.name == g.refuses:
			return redistest.Verdict{Error: "ERR unknown command"}
		}
		return redistest.Verdict{}
	})
	return trial{g.open(t, relay), fmt.Sprintf("%s for %s number %d", fault, at.name, at.nth), seen}
}

// places returns the commands of a greeting without faults.
func (g greeter) places(t *testing.T) (places []place) {
	clean := g.begin(t, place{}, "")
	eventually(t, func() bool { return clean.Stats().Nodes[0].RoundTrip > 0 }, "the first contact")
	for name, count := range clean.seen.snapshot() {
		if len(g.primaries) > 1 { // the rest repeats the login on further connections
			count = min(count, len(g.primaries))
		}
		for nth := 1; nth <= count; nth++ {
			places = append(places, place{name, nth})
		}
	}
	t.Log("the greeting:", clean.seen.snapshot())
	return places
}

// until repeats try for all trials, until it has returned nil for each.
func until(t *testing.T, trials []trial, try func(trial) error) {
	t.Helper()
	var group errgroup.Group
	group.SetLimit(32)
	for _, tr := range trials {
		group.Go(func() error {
			for begin := time.Now(); ; time.Sleep(50 * time.Millisecond) {
				err := try(tr)
				if err != nil && time.Since(begin) > soon {
					t.Errorf("%s: %v", tr.name, err)
				}
				if err == nil || t.Failed() {
					return nil
				}
			}
		})
	}
	_ = group.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

func (g greeter) recoversFromEachFault(t *testing.T) {
	faults := quickly(passingFaults, "LOADING", "WRONGPASS", "a cut connection")
	g.recoversFrom(t, slices.Collect(maps.Keys(faults)))
}

func (g greeter) recoversFrom(t *testing.T, faults []string) {
	var trials []trial
	for _, at := range g.places(t) {
		for _, fault := range faults {
			trials = append(trials, g.begin(t, at, fault))
		}
		until(t, trials[len(trials)-len(faults):], func(tr trial) error { // or they would all dial at once
			if tr.seen.snapshot()[at.name] == 0 {
				return fmt.Errorf("it has not sent %s", at.name)
			}
			return nil
		})
	}
	t.Log(len(trials), "Lockers")
	for _, tag := range g.primaries {
		until(t, trials, func(tr trial) error {
			k, err := tr.TryAcquire(t.Context(), unused(tag), ampleTTL)
			if err != nil {
				return err
			}
			if node := tr.Stats().Nodes[0]; node.Unguarded != "" || node.Restarts > 0 {
				t.Errorf("%s: %+v", tr.name, node)
			}
			if stored, err := g.observer.Get(t.Context(), k.Key()).Result(); stored != k.Token() {
				t.Errorf("%s: the lock is not in the right database: %v", tr.name, err)
			}
			return k.Release(t.Context())
		})
	}
	for i, tag := range g.primaries {
		g.restart(i)
		until(t, trials, func(tr trial) error {
			_, err := tr.TryAcquire(t.Context(), unused(tag), ampleTTL)
			if tr.Stats().Nodes[0].Restarts <= i {
				if err == nil {
					t.Errorf("%s: a lock was granted before the restart of primary %d was noticed", tr.name, i)
				}
				return fmt.Errorf("the restart of primary %d is not noticed: %+v: %w", i, tr.Stats().Nodes[0], err)
			}
			return nil
		})
	}
}

// through returns the function of a greeter that makes a Locker over a new client.
func through(client func(*redistest.Relay) redis.UniversalClient) func(*testing.T, *redistest.Relay) *redlock.Locker {
	return func(t *testing.T, relay *redistest.Relay) *redlock.Locker {
		c := newClient(func() redis.UniversalClient { return client(relay) }).connect(t)
		return overClients(t, []redis.UniversalClient{c}, redlock.WithNodeTimeout(greetingTimeout))
	}
}

type wrapper struct{ redis.UniversalClient }

// serverGreeter returns a greeter for database 2 of a server.
func serverGreeter(t *testing.T, s *redistest.Server, open func(*testing.T, *redistest.Relay) *redlock.Locker) greeter {
	observer := redis.NewClient(&redis.Options{Addr: s.Addr(), DB: 2})
	t.Cleanup(func() { _ = observer.Close() })
	return greeter{open: open, primaries: []string{"key"}, restart: func(int) { restartEmpty(t, s) }, observer: observer}
}

func TestGreetingOfAServerRecoversFromAnyPassingFault(t *testing.T) {
	t.Parallel()
	for _, kind := range long.Size([]string{"URL", "wrapper"}, []string{"URL", "URL without HELLO", "client", "wrapper"}) {
		t.Run(kind, func(t *testing.T) {
			s := redistest.ForTest(t, 1)[0]
			g := serverGreeter(t, s, through(func(relay *redistest.Relay) redis.UniversalClient {
				c := redis.NewClient(&redis.Options{
					Addr: s.Addr(), Dialer: relay.Dial, Username: "default", Password: "any", DB: 2, ClientName: "locks",
				})
				if kind == "wrapper" {
					return wrapper{c}
				}
				return c
			}))
			if strings.HasPrefix(kind, "URL") {
				g.open = func(t *testing.T, relay *redistest.Relay) *redlock.Locker {
					url := "redis://default:any@" + relay.Before(s) + "/2?client_name=locks"
					return openURLs(t, []string{url}, redlock.WithNodeTimeout(greetingTimeout))
				}
			}
			if kind == "URL without HELLO" {
				g.refuses = "hello"
			}
			g.recoversFromEachFault(t)
		})
	}
}

// This test and the next are not parallel. Their Lockers have thousands of connections, and on a busy machine, other tests
// would wait for a processor for seconds.
func TestGreetingOfASentinelSetRecoversFromAnyPassingFault(t *testing.T) {
	long.Test(t)
	set := redistest.SentinelSetForTest(t)
	serverGreeter(t, set.Primary(), through(func(relay *redistest.Relay) redis.UniversalClient {
		options := set.Options()
		options.Dialer, options.Username, options.Password, options.DB = relay.Dial, "default", "any", 2
		return redis.NewFailoverClient(options)
	})).recoversFromEachFault(t)
}

func TestGreetingOfAClusterRecoversFromAnyPassingFault(t *testing.T) {
	long.Test(t)
	for _, kind := range clusterKinds {
		// Each fault takes some 20 Lockers, and after a restart they all discover the Cluster at once. If that takes this process
		// longer than their timeouts, they dial again and it never catches up. So only a few faults share a Cluster.
		for faults := range slices.Chunk(slices.Sorted(maps.Keys(passingFaults)), 3) {
			t.Run(kind+": "+strings.Join(faults, ", "), func(t *testing.T) {
				cluster := redistest.ClusterForTest(t)
				greeter{
					open: through(func(relay *redistest.Relay) redis.UniversalClient {
						return relayedCluster(cluster, kind, relay)()
					}),
					primaries: []string{tagOn(cluster, 0), tagOn(cluster, 1), tagOn(cluster, 2)},
					restart:   cluster.Restart,
					observer:  clusterClients(cluster)["ClusterClient"].connect(t),
				}.recoversFrom(t, faults)
			})
		}
	}
}

// relayedCluster returns a ClusterClient or a wrapper that logs in and connects through a Relay.
func relayedCluster(cluster *redistest.Cluster, kind string, relay *redistest.Relay) newClient {
	return func() redis.UniversalClient {
		options := cluster.Options()
		options.Dialer, options.Username, options.Password = relay.Dial, "default", "any"
		if kind == "wrapper" {
			return wrapper{redis.NewClusterClient(options)}
		}
		return redis.NewClusterClient(options)
	}
}
