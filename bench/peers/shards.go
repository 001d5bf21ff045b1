package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/bench/internal/units"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// -shards 3,12,30 takes about four minutes, and does not run on Windows.

const (
	shardStall      = 100 * time.Millisecond
	shardStallEvery = 1030 * time.Millisecond // out of step with a Locker's periodic checks
	openLoopEvery   = 2 * time.Millisecond
	openLoopCallers = int(shardStall / openLoopEvery) // the cycles that begin during one stall
)

// shardStalls is how often the shard stalls in one turn.
func (c config) shardStalls() int { return max(1, int(3*c.each/time.Second)) }

// quietHold is how long a holder's traffic is counted. Its lock needs no renewal in that time.
func (c config) quietHold() time.Duration { return min(3*c.each, ttl/2) }

func explainShards(c config) []string {
	return []string{
		fmt.Sprintf("cycles/s: for %v, every caller acquires and releases a new key per cycle, ttl %v", c.each, ttl),
		"servers' CPU: of all shards together, per cycle",
		fmt.Sprintf("longest healthy wait: the longest whole cycle on the other shards, while one shard stops for %v every %v (%s in a turn); "+
			"cycles begin on all shards at once, on average one every %v, whether or not earlier ones have ended",
			shardStall, shardStallEvery, count(c.shardStalls(), "stall"), openLoopEvery),
		fmt.Sprintf("quiet holder: what a client receives from each shard while it only holds one lock for %v", c.quietHold()),
		"failed: cycles that returned an error, except on the stalled shard",
	}
}

func clusterLibraries() []library {
	plain := library{name: nameRedlock, open: openRedlock, given: "redlock.Open with the Cluster's URL and default options, TryAcquire"}
	return slices.Concat([]library{plain}, doLibraries(), []library{
		{
			name: nameRedsync, open: openRedsyncCluster,
			given: "default options but the expiry, TryLockContext (one attempt); a ClusterClient with default options but PoolSize",
		},
		{name: nameRedsyncAuto, open: openRedsyncAuto(clusterClient), given: "as redsync, but with WithFailFast(true) and through " + autoGiven},
	})
}

// runShards starts a Cluster of each size, one after the other, and prints a table for each.
func (b *bench) runShards(ctx context.Context) error {
	for _, shards := range b.cfg.shards {
		var err error
		rigErr := redistest.Run(func(tb testing.TB) {
			cluster, url := b.startCluster(tb, shards)
			err = b.compareOn(ctx, cluster, url)
		})
		if err := errors.Join(err, rigErr); err != nil {
			return fmt.Errorf("%d shards: %w", shards, err)
		}
	}
	return nil
}

func (b *bench) startCluster(tb testing.TB, shards int) (_ *redistest.Cluster, url string) {
	if b.cfg.tls {
		return redistest.TLSClusterForTest(tb, shards)
	}
	cluster := redistest.ShardedClusterForTest(tb, shards)
	return cluster, cluster.URL()
}

// clusterBench is a bench whose only node is a Cluster. Its servers are the primaries, and the first one stalls.
type clusterBench struct {
	bench
	tags []string // for each shard, a prefix that puts a key there
}

func (b *bench) compareOn(ctx context.Context, cluster *redistest.Cluster, url string) (err error) {
	c := &clusterBench{bench: bench{cfg: b.cfg, servers: cluster.Servers(), urls: []string{url}}}
	for i := range c.servers {
		c.tags = append(c.tags, "{"+cluster.KeyOn(i, "shard")+"}")
	}
	if c.probes, err = newClients(redistest.URLs(c.servers), 1); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeClients(c.probes)) }()

	var columns []column
	for _, n := range b.cfg.callers {
		columns = append(columns, shown("cycles/s, "+count(n, "caller"), units.Rate), shown("servers' CPU, "+count(n, "caller"), formatSeconds))
	}
	traffic := shown("quiet holder", func(bytes float64) string { return fmt.Sprintf("%.1f kB/s", bytes/1e3) })
	r := newReport("library", append(columns, shown("longest healthy wait", formatSeconds), traffic, summed(columnFailed))...)
	if err := b.turns(ctx, b.libraries(), func(lib library) error { return c.addTurn(ctx, lib, r) }); err != nil {
		return err
	}
	b.print(r, "%d shards", len(c.servers))
	return nil
}

// addTurn measures each column once. It opens the library anew for each.
func (c *clusterBench) addTurn(ctx context.Context, lib library, r *report) error {
	var values []float64
	var failed int
	var failure error
	for _, callers := range c.cfg.callers {
		m, err := c.turn(ctx, lib, callers)
		if err != nil {
			return err
		}
		values = append(values, float64(m.cycles)/m.length.Seconds(), m.cpu.per(m.cycles).servers)
		failed += m.acquireFailed + m.releaseFailed
		failure = errors.Join(failure, m.failure)
	}
	if lib.runs { // the other columns would be those of TryAcquire
		r.add(lib.name, failure, append(values, math.NaN(), math.NaN(), float64(failed))...)
		return nil
	}
	var healthy failures
	longest, err := c.longestHealthy(ctx, lib, &healthy)
	if err != nil {
		return err
	}
	failed += int(healthy.failed.Load())
	traffic, err := c.quietTraffic(ctx, lib)
	r.add(lib.name, errors.Join(failure, healthy.failure()), append(values, longest, traffic, float64(failed))...)
	return err
}

// longestHealthy returns the longest cycle on the shards that do not stall, in seconds. Cycles begin on all shards at once, so
// that some share a pipeline with the stalled shard, and a percentile would hide those few. They begin by the clock, because
// callers in a loop would soon all wait for the stalled shard, and so would measure nothing during a stall.
func (c *clusterBench) longestHealthy(ctx context.Context, lib library, healthy *failures) (seconds float64, err error) {
	s, err := c.open(ctx, lib, openLoopCallers)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	c.warmUp(ctx, s, openLoopCallers)

	var group sync.WaitGroup
	var stallErr error
	took := make([]time.Duration, c.cfg.shardStalls()*int(shardStallEvery/openLoopEvery)) // 0 for the stalled shard
	begin := time.Now()
	group.Go(func() { stallErr = c.stallFirstShard(ctx) })
	for i := range took {
		shard := i % len(c.tags)
		sleep(ctx, time.Until(begin.Add(time.Duration(i-shard)*openLoopEvery)))
		start := time.Now()
		group.Go(func() {
			lock, err := s.acquire(ctx, c.tags[shard]+newKey())
			if err == nil {
				err = lock.Release(ctx)
			}
			if shard == 0 {
				return
			}
			took[i] = time.Since(start)
			if err != nil {
				healthy.fail(err)
			}
		})
	}
	group.Wait()
	return slices.Max(took).Seconds(), stallErr
}

// stallFirstShard stops the shard in the middle of each period.
func (c *clusterBench) stallFirstShard(ctx context.Context) error {
	begin := time.Now().Add(shardStallEvery / 2)
	for i := range c.cfg.shardStalls() {
		sleep(ctx, time.Until(begin.Add(time.Duration(i)*shardStallEvery)))
		if err := c.servers[0].Pause(); err != nil {
			return err
		}
		sleep(ctx, shardStall)
		if err := c.servers[0].Resume(); err != nil {
			return err
		}
	}
	return nil
}

// quietTraffic returns the bytes a second that a shard sends, on average, to a client that only holds a lock.
func (c *clusterBench) quietTraffic(ctx context.Context, lib library) (rate float64, err error) {
	s, err := c.open(ctx, lib, 1)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	lock, err := s.acquire(ctx, newKey())
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, lock.Release(ctx)) }()
	sleep(ctx, warmUpBase)

	// The difference between two readings would include the long reply to the first.
	begin := time.Now()
	if err := forAll(c.probes, func(p *redis.Client) error { return p.ConfigResetStat(ctx).Err() }); err != nil {
		return 0, err
	}
	sleep(ctx, c.cfg.quietHold())
	elapsed := time.Since(begin)
	sent, err := c.probes.add(ctx, "stats", "total_net_output_bytes")
	return sent / float64(len(c.probes)) / elapsed.Seconds(), err
}
