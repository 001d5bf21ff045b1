package nodes

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/config"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	pingEvery = 5 * time.Millisecond // often enough for a p99; every 2 ms cost 4 % of the throughput at 256 callers
	pingLimit = time.Second
	pingHangs = 200 * time.Millisecond // the library's node timeout: a node this slow has no say in a lock

	// After a timeout, a Cluster's client sends the ping to another server, whose answer would hide the rest of a stall.
	// So it waits for longer than any stall that a node timeout should outlast.
	clusterPingLimit = 15 * time.Second
)

// unknown stands for a version that could not be learnt.
const unknown = "unknown"

// probe is one node as the pings see it. Its goroutine alone touches it until stop returns.
type probe struct {
	addr    string
	version string        // unknown where INFO does not say; "" until asked
	rtt     time.Duration // that a proxy adds
	pings
}

// StartProbes pings every node over a connection of its own. It connects at once, so the connections are open in time, and
// records from the given instant on. stop ends the pings, waits for them and returns the figures of each node.
func StartProbes(nodes *Set, from time.Time, duration time.Duration) (stop func() []result.Node) {
	ctx, cancel := context.WithCancel(context.Background())
	var probes []*probe
	var group sync.WaitGroup
	all, err := probeOptions(nodes.Config())
	for i := range nodes.URLs {
		pinged := &probe{pings: newPings(duration, max(pingHangs, nodes.access.NodeTimeout))}
		probes = append(probes, pinged)
		if nodes.Spawned != nil {
			pinged.rtt = nodes.Spawned[i].rtt
		}
		if err != nil {
			pinged.lastError = err.Error()
			continue
		}
		options := all[i]
		pinged.addr = options.Addr
		if nodes.Kind == "embedded" {
			pinged.version = embeddedVersion()
		}
		group.Go(func() { pinged.run(ctx, options, from) })
	}
	return func() []result.Node {
		cancel()
		group.Wait()
		return figuresOf(probes, clock.Precise().Sub(from))
	}
}

func figuresOf(probes []*probe, length time.Duration) []result.Node {
	var figures []result.Node
	for _, n := range probes {
		node := n.figures(length)
		node.Node, node.Version, node.RTTMs = n.addr, cmp.Or(n.version, unknown), units.Millis(n.rtt)
		figures = append(figures, node)
	}
	return figures
}

func probeOptions(c config.Settings) ([]address.Node, error) {
	all, err := config.ClientOptions(c)
	limit := max(pingLimit, c.NodeTimeout)
	for _, options := range all {
		options.PoolSize = 1
		options.DialTimeout = limit
		options.ReadTimeout = limit
		options.WriteTimeout = limit
		if options.IsCluster() {
			options.ReadTimeout = max(limit, clusterPingLimit)
		}
	}
	return all, err
}

// run takes a new client after each failure: one whose dials failed waits a second before the next.
func (p *probe) run(ctx context.Context, options address.Node, from time.Time) {
	tick := time.NewTicker(pingEvery)
	defer tick.Stop()
	for ctx.Err() == nil {
		client := options.NewClient()
		// A cancelled ctx does not end a read of go-redis; a closed client does.
		detach := context.AfterFunc(ctx, func() { _ = client.Close() })
		for p.ping(ctx, client, from) {
			if p.version == "" {
				p.identify(ctx, client)
			}
			wait(ctx, tick)
		}
		detach()
		_ = client.Close()
		wait(ctx, tick)
	}
}

func wait(ctx context.Context, tick *time.Ticker) {
	select {
	case <-ctx.Done():
	case <-tick.C:
	}
}

// ping reports whether the node answered.
func (p *probe) ping(ctx context.Context, client redis.UniversalClient, from time.Time) bool {
	start := clock.Precise()
	err := client.Ping(ctx).Err()
	begun, took := start.Sub(from), clock.Precise().Sub(start)
	switch {
	case err == nil:
		p.answered(begun, took)
	case ctx.Err() == nil:
		p.failed(begun, took, wire.Redact(err).Error())
	default:
		p.cutShort(begun, took)
	}
	return err == nil
}

func (p *probe) identify(ctx context.Context, client redis.UniversalClient) {
	p.version = unknown // asked once: where INFO is not allowed it will not be later
	if info, err := client.Info(ctx, "server").Result(); err == nil {
		p.version = VersionOf(info)
	}
}

// VersionOf finds the server's name and version in the text of INFO. Forks also give the compatible version of
// Redis, so their own line comes first.
func VersionOf(info string) string {
	fields := map[string]string{}
	for line := range strings.Lines(info) {
		if name, value, found := strings.Cut(strings.TrimSpace(line), ":"); found {
			fields[name] = value
		}
	}
	for _, known := range []struct{ field, name string }{
		{"valkey_version", "Valkey"},
		{"memurai_version", "Memurai"},
		{"redis_version", "Redis"},
	} {
		if version := fields[known.field]; version != "" {
			return known.name + " " + version
		}
	}
	return unknown
}
