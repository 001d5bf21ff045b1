package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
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

// BenchmarkOwnClient compares locks through a program's own go-redis client with redsync's through the same kind of
// client, on one server, a Sentinel set and a Cluster. It prints ratios to redsync in the same round.
func BenchmarkOwnClient(b *testing.B) {
	logging.Disable()
	for _, kind := range []struct {
		name  string
		start func(*testing.B) topology
	}{{"server", startServer}, {"sentinel", startSentinelSet}, {"cluster", startCluster}} {
		b.Run(kind.name, func(b *testing.B) {
			nodes := kind.start(b)
			var t table
			t.add("÷ redsync, "+kind.name, "drop-in", "New")
			near, far := nodes.at(b, 0), nodes.at(b, ownClientTrip)
			for b.Loop() {
				alone := compare(b, near, 1, nil)
				t.add(alone.row("one caller: cycles/s", cyclesOf)...)
				t.add(alone.row("one caller: client CPU", clientCPUOf)...)
				t.add(compare(b, far, 1, pauseOfDistance).row("one caller at 20 ms: time to lock", timeToLockOf)...)
				t.add(compare(b, far, 8, pauseOfDistance).row("8 callers at 20 ms: time to lock", timeToLockOf)...)
				t.add(compare(b, near, 64, nil).row("64 callers: cycles/s", cyclesOf)...)
			}
			t.render(output{Writer: os.Stdout})
		})
	}
}

// BenchmarkSentinelURL compares a Locker on a Sentinel URL with redsync on a failover client.
func BenchmarkSentinelURL(b *testing.B) {
	logging.Disable()
	set := redistest.SentinelSetForTest(b)
	client := redis.NewFailoverClient(set.Options())
	defer func() { _ = client.Close() }()
	locker, err := redlock.Open([]string{set.URL()})
	if err != nil {
		b.Fatal(err)
	}
	ours := redlockSession{locker: locker, nodes: 1}
	defer func() { _ = ours.close() }()
	if err := ours.ready(b.Context()); err != nil {
		b.Fatal(err)
	}
	sessions := []session{redsyncOver(client), ours}
	var t table
	t.add("÷ redsync", "Sentinel URL")
	for b.Loop() {
		t.add(takeTurns(b, sessions, 1, nil).row("one caller: cycles/s", cyclesOf)...)
		t.add(takeTurns(b, sessions, 64, nil).row("64 callers: cycles/s", cyclesOf)...)
	}
	t.render(output{Writer: os.Stdout})
}

func redsyncOver(client redis.UniversalClient) session {
	return &redsyncSession{rs: redsync.New(goredis.NewPool(client)), options: []redsync.Option{redsync.WithExpiry(ttl)}}
}

func cyclesOf(m samples) float64     { return float64(m.cycles) }
func clientCPUOf(m samples) float64  { return m.cpu.per(len(m.release)).client }
func timeToLockOf(m samples) float64 { return quantile(m.acquire, 0.5) }

type dialer = func(ctx context.Context, network, addr string) (net.Conn, error)

// topology is some servers that make one node.
type topology struct {
	servers   []*redistest.Server
	newClient func(dialer) redis.UniversalClient
}

func startServer(b *testing.B) topology {
	servers := redistest.ForTest(b, 1)
	return topology{servers, func(dial dialer) redis.UniversalClient {
		client := redis.NewClient(&redis.Options{Addr: servers[0].Addr(), Dialer: dial})
		return struct{ redis.UniversalClient }{client} // New would otherwise make a connection of its own
	}}
}

func startSentinelSet(b *testing.B) topology {
	set := redistest.SentinelSetForTest(b)
	return topology{set.Servers(), func(dial dialer) redis.UniversalClient {
		options := set.Options()
		options.Dialer = dial
		return redis.NewFailoverClient(options)
	}}
}

func startCluster(b *testing.B) topology {
	cluster := redistest.ClusterForTest(b)
	return topology{cluster.Servers(), func(dial dialer) redis.UniversalClient {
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

// comparison has the samples of each round for each library, of which redsync is the first.
type comparison [][]samples

// compare lets redsync, the drop-in and New take turns. Each keeps its client, so that only the first turn has to fill the pool.
func compare(b *testing.B, newClient func() redis.UniversalClient, callers int, pause func() time.Duration) comparison {
	clients := [3]redis.UniversalClient{newClient(), newClient(), newClient()}
	locker, err := redlock.New(clients[2:])
	if err != nil {
		b.Fatal(err)
	}
	sessions := []session{
		redsyncOver(clients[0]),
		dropInSession{dropin.New(dropinpool.NewPool(clients[1]))},
		redlockSession{locker: locker, nodes: 1},
	}
	defer func() {
		for i, s := range sessions {
			_, _ = s.close(), clients[i].Close()
		}
	}()
	if err := sessions[2].(redlockSession).ready(b.Context()); err != nil {
		b.Fatal(err)
	}
	return takeTurns(b, sessions, callers, pause)
}

// takeTurns leaves out a first round, which warms the sessions up.
func takeTurns(b *testing.B, sessions []session, callers int, pause func() time.Duration) comparison {
	rounds := make(comparison, 1+ownClientRounds)
	for round := range rounds {
		for _, s := range sessions {
			m := measureTurn(b, s, callers, pause)
			if round > 0 && m.failure != nil {
				b.Fatal(m.failure)
			}
			rounds[round] = append(rounds[round], m)
		}
	}
	return rounds[1:]
}

func measureTurn(b *testing.B, s session, callers int, pause func() time.Duration) samples {
	runtime.GC()
	before, err := processCPU()
	if err != nil {
		b.Fatal(err)
	}
	w := startWorkload(b.Context(), s, callers, ownClientTurn, pause)
	w.wait()
	m := w.collect(b.Context())
	after, _ := processCPU()
	m.cpu.client = (after - before).Seconds()
	return m
}

// row returns the spread of a figure's ratio to that of redsync.
func (c comparison) row(name string, figure func(samples) float64) []string {
	row := []string{name}
	for library := 1; library < len(c[0]); library++ {
		ratios := mapped(c, func(round []samples) float64 { return ratio(figure(round[library]), figure(round[0])) })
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
