package nodes

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/config"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	pingEvery = 5 * time.Millisecond   // often enough for a p99; every 2 ms cost 4 % of the throughput at 256 callers
	dialEvery = 100 * time.Millisecond // at most, because a login or a TLS handshake that fails costs the server far more
	pingLimit = time.Second
	pingHangs = config.DefaultNodeTimeout // a node this slow has no say in a lock

	// After a timeout, a Cluster's client sends the ping to another server, whose answer would hide the rest of a stall.
	// So it waits for longer than any stall that a node timeout should outlast.
	clusterPingLimit = 15 * time.Second
)

// unknown stands for a version that could not be learnt.
const unknown = "unknown"

// probe is one node or primary as the pings see it. Its goroutine alone touches it until stop returns.
type probe struct {
	known     result.Node // what does not come from the pings; its Version is "" until asked
	primaries []*probe    // of a Cluster
	pings
}

// StartProbes pings every node, and every primary of the layout, over a connection of its own. It connects at once, so the
// connections are open in time, and records from the given instant on. stop ends the pings, waits for them and returns the
// figures of each node.
func StartProbes(nodes *Set, layout Layout, from time.Time, duration time.Duration) (stop func() []result.Node) {
	ctx, cancel := context.WithCancel(context.Background())
	hangs := max(pingHangs, nodes.access.NodeTimeout)
	var group sync.WaitGroup
	start := func(known result.Node, connect func() connection) *probe {
		p := &probe{known: known, pings: newPings(duration, hangs)}
		group.Go(func() { p.run(ctx, connect, from) })
		return p
	}
	var probes []*probe
	all, err := probeOptions(nodes.Config())
	for i := range nodes.URLs {
		if err != nil {
			failed := &probe{pings: newPings(duration, hangs)}
			failed.lastError = err.Error()
			probes = append(probes, failed)
			continue
		}
		known := describe(nodes, i, all[i])
		if why := layout[i].err; why != nil {
			known.Unlisted = why.Error()
		}
		node := start(known, func() connection { return clientConnection{all[i].NewClient()} })
		for _, p := range layout[i].Primaries {
			node.primaries = append(node.primaries, start(result.Node{Node: p.addr, Kind: result.Server, TLS: known.TLS}, p.connect))
		}
		probes = append(probes, node)
	}
	return func() []result.Node {
		cancel()
		group.Wait()
		return figuresOf(probes, clock.Precise().Sub(from))
	}
}

// describe returns what is known of node i without asking it.
func describe(nodes *Set, i int, options address.Node) result.Node {
	n := result.Node{Node: options.Addr, Kind: result.SentinelSet, TLS: options.TLSConfig != nil, LastGate: new(options.LastGate)}
	switch {
	case options.IsServer():
		n.Kind = result.Server
	case options.IsCluster():
		n.Kind = result.Cluster
	}
	if nodes.Spawned != nil {
		n.RTTMs, n.Proxied = units.Millis(nodes.Spawned[i].rtt), nodes.Spawned[i].Proxy != nil
	}
	if nodes.Kind == "embedded" {
		n.Version = embeddedVersion()
	}
	return n
}

func figuresOf(probes []*probe, length time.Duration) []result.Node {
	var figures []result.Node
	for _, p := range probes {
		n, known := p.figures(length), p.known
		n.Node, n.Version, n.Kind, n.Unlisted = known.Node, cmp.Or(known.Version, unknown), known.Kind, known.Unlisted
		n.RTTMs, n.Proxied, n.TLS, n.LastGate = known.RTTMs, known.Proxied, known.TLS, known.LastGate
		n.Primaries = figuresOf(p.primaries, length)
		figures = append(figures, n)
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
func (p *probe) run(ctx context.Context, connect func() connection, from time.Time) {
	tick := time.NewTicker(pingEvery)
	defer tick.Stop()
	for ctx.Err() == nil {
		nextDial := time.Now().Add(dialEvery)
		client := connect()
		// A cancelled ctx does not end a read of go-redis; a closed client does.
		detach := context.AfterFunc(ctx, client.close)
		for note := p.connected; p.ping(ctx, client, from, note); note = p.answered {
			if p.known.Version == "" {
				p.identify(ctx, client)
			}
			wait(ctx, tick)
		}
		detach()
		client.close()
		if pause := time.Until(nextDial); pause > pingEvery && ctx.Err() == nil {
			failed := clock.Precise()
			clock.Sleep(ctx, pause)
			p.missed(failed.Sub(from), clock.Precise().Sub(failed))
		}
		wait(ctx, tick)
	}
}

func wait(ctx context.Context, tick *time.Ticker) {
	select {
	case <-ctx.Done():
	case <-tick.C:
	}
}

// ping reports whether the node answered, and passes the times of an answer to note.
func (p *probe) ping(ctx context.Context, client connection, from time.Time, note func(begun, took time.Duration)) bool {
	start := clock.Precise()
	err := client.ping(ctx)
	begun, took := start.Sub(from), clock.Precise().Sub(start)
	switch {
	case err == nil:
		note(begun, took)
	case ctx.Err() == nil:
		p.failed(begun, took, wire.Redact(err).Error())
	default:
		p.cutShort(begun, took)
	}
	return err == nil
}

func (p *probe) identify(ctx context.Context, client connection) {
	p.known.Version = unknown // asked once: where INFO is not allowed it will not be later
	if info, err := client.info(ctx); err == nil {
		p.known.Version = VersionOf(info)
	}
}

// VersionOf finds the server's name and version in the text of INFO. Forks also give the compatible version of
// Redis, so their own line comes first.
func VersionOf(info string) string {
	for _, known := range []struct{ field, name string }{
		{"valkey_version", "Valkey"},
		{"memurai_version", "Memurai"},
		{"redis_version", "Redis"},
	} {
		if version := wire.InfoField(info, known.field); version != "" {
			return known.name + " " + version
		}
	}
	return unknown
}
