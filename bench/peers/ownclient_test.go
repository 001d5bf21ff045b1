package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/bench/internal/result"
	dropin "github.com/redlock-go/redlock/contrib/redsync"
	dropinpool "github.com/redlock-go/redlock/contrib/redsync/redis/goredis/v9"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

const (
	ownClientRounds = 7
	ownClientTurn   = 400 * time.Millisecond
	ownClientTrip   = 20 * time.Millisecond
)

// BenchmarkOwnClient compares our ways to one server, a Sentinel set and a Cluster with redsync, on a plain client and on that
// client's AutoPipeliner. The adapter and New go through the same kind of client. It prints ratios within each round.
func BenchmarkOwnClient(b *testing.B) {
	logging.Disable()
	for _, kind := range []struct {
		name  string
		start func(*testing.B) topology
	}{{"server", startServer}, {"sentinel", startSentinelSet}, {"cluster", startCluster}} {
		b.Run(kind.name, func(b *testing.B) {
			nodes := kind.start(b)
			var t table
			t.add(kind.name, "adapter", "New", "URL")
			near, far := nodes.sessions(b, 0), nodes.sessions(b, ownClientTrip)
			for b.Loop() {
				for _, callers := range []int{1, 8, 64, 256} {
					c := takeTurns(b, near, callers, nil)
					t.add(c.row(count(callers, "caller")+": cycles ÷ "+nameRedsync, plainRival, cyclesOf)...)
					t.add(c.row(count(callers, "caller")+": cycles ÷ "+nameRedsyncAuto, autoRival, cyclesOf)...)
				}
				for _, callers := range []int{1, 8} {
					c := takeTurns(b, far, callers, pauseOfDistance)
					name := fmt.Sprintf("%s at %v: time to lock ÷ %s", count(callers, "caller"), ownClientTrip, nameRedsync)
					t.add(append(c.row(name, plainRival, timeToLockOf), "-")...)
				}
			}
			t.render(output{Writer: os.Stdout})
		})
	}
}

func cyclesOf(m samples) float64     { return float64(m.cycles) }
func timeToLockOf(m samples) float64 { return quantile(m.acquire, 0.5) }

type dialer = func(ctx context.Context, network, addr string) (net.Conn, error)

// topology is some servers that make one node.
type topology struct {
	url       string
	servers   []*redistest.Server
	newClient func(dialer) redis.UniversalClient
}

func startServer(b *testing.B) topology {
	servers := redistest.ForTest(b, 1)
	return topology{servers[0].URL(), servers, func(dial dialer) redis.UniversalClient {
		return redis.NewClient(&redis.Options{Addr: servers[0].Addr(), Dialer: dial})
	}}
}

func startSentinelSet(b *testing.B) topology {
	set := redistest.SentinelSetForTest(b)
	return topology{set.URL(), set.Servers(), func(dial dialer) redis.UniversalClient {
		options := set.Options()
		options.Dialer = dial
		return redis.NewFailoverClient(options)
	}}
}

func startCluster(b *testing.B) topology {
	cluster := redistest.ClusterForTest(b)
	return topology{cluster.URL(), cluster.Servers(), func(dial dialer) redis.UniversalClient {
		options := cluster.Options()
		options.Dialer = dial
		return redis.NewClusterClient(options)
	}}
}

// at returns a maker of clients that have this round trip to the servers.
func (t topology) at(b *testing.B, trip time.Duration) func() redis.UniversalClient {
	if trip == 0 {
		return func() redis.UniversalClient { return t.newClient(nil) }
	}
	proxies := make(map[string]string)
	for _, s := range t.servers {
		p := redistest.ProxyForTest(b, s.Addr())
		p.Delay(trip/2, trip/2)
		proxies[s.Addr()] = p.Addr()
	}
	return func() redis.UniversalClient {
		return t.newClient(func(ctx context.Context, network, addr string) (net.Conn, error) {
			if proxy, ok := proxies[addr]; ok {
				addr = proxy
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		})
	}
}

// The positions of the rivals among the sessions. Ours follow.
const plainRival, autoRival, rivals = 0, 1, 2

// sessions opens the rivals, the adapter, New and, without a round trip, the URL. Each keeps its client, so that only the
// first turn has to fill the pool.
func (t topology) sessions(b *testing.B, trip time.Duration) []session {
	connect := t.at(b, trip)
	auto, err := redsyncAutoSession([]redis.UniversalClient{connect()})
	if err != nil {
		b.Fatal(err)
	}
	forAdapter, forNew := connect(), connect()
	b.Cleanup(func() { _, _ = forAdapter.Close(), forNew.Close() })
	sessions := []session{
		redsyncSessionOver([]redis.UniversalClient{connect()}, redsync.WithExpiry(ttl)),
		auto,
		dropInSession{dropin.New(dropinpool.NewPool(forAdapter))},
	}
	b.Cleanup(func() { _ = forAll(sessions, session.close) })
	add := func(locker *redlock.Locker, err error) {
		if err != nil {
			b.Fatal(err)
		}
		s := redlockSession{locker: locker, nodes: 1}
		sessions = append(sessions, s)
		if err := s.ready(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
	if len(t.servers) == 1 {
		add(redlock.New([]redis.UniversalClient{struct{ redis.UniversalClient }{forNew}})) // New would bypass a plain client
	} else {
		add(redlock.New([]redis.UniversalClient{forNew}))
	}
	if trip == 0 {
		add(redlock.Open([]string{t.url}))
	}
	return sessions
}

// comparison has the samples of each round, by session.
type comparison [][]samples

// takeTurns shuffles the turns of each round. It leaves out a first round, which warms the sessions up.
func takeTurns(b *testing.B, sessions []session, callers int, pause func() time.Duration) comparison {
	rounds := make(comparison, 1+ownClientRounds)
	for round := range rounds {
		rounds[round] = make([]samples, len(sessions))
		for _, i := range rand.Perm(len(sessions)) {
			runtime.GC()
			w := startWorkload(b.Context(), sessions[i], callers, ownClientTurn, pause)
			w.wait()
			m := w.collect(b.Context())
			if round > 0 && m.failure != nil {
				b.Fatal(m.failure)
			}
			rounds[round][i] = m
		}
	}
	return rounds[1:]
}

// row returns for each of our sessions the spread of a figure's ratio to that of a rival.
func (c comparison) row(name string, rival int, figure func(samples) float64) []string {
	row := []string{name}
	for ours := rivals; ours < len(c[0]); ours++ {
		ratios := mapped(c, func(round []samples) float64 { return ratio(figure(round[ours]), figure(round[rival])) })
		row = append(row, result.SpreadOf(ratios).Text(func(r float64) string { return fmt.Sprintf("%.2f", r) }))
	}
	return row
}

type dropInSession struct{ rs *dropin.Redsync }

func (s dropInSession) acquire(ctx context.Context, key string) (held, error) {
	mutex := s.rs.NewMutex(key, dropin.WithExpiry(ttl))
	if err := mutex.TryLockContext(ctx); err != nil {
		return nil, err
	}
	return dropInHeld{mutex}, nil
}

func (s dropInSession) close() error { return s.rs.Close() }

type dropInHeld struct{ mutex *dropin.Mutex }

func (h dropInHeld) Release(ctx context.Context) error {
	_, err := h.mutex.UnlockContext(ctx)
	return err
}
