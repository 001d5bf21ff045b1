package nodes

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
	"github.com/redlock-go/redlock/internal/address"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/config"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	pingEvery = 5 * time.Millisecond // often enough for a p99; every 2 ms cost 4 % of the throughput at 256 callers
	pingLimit = time.Second

	heldUpEvery = 50 * time.Millisecond  // shorter than a piece of the time line
	pingHangs   = 200 * time.Millisecond // the library's node timeout: a node this slow has no say in a lock
)

// unknown stands for a version that could not be learnt.
const unknown = "unknown"

// Probes ping every node over a connection of its own while the load runs.
type Probes struct {
	nodes  []*probe
	from   time.Time
	cancel context.CancelFunc
	group  sync.WaitGroup
}

// probe is one node as the pings see it. Its goroutine alone touches it until stop returns.
type probe struct {
	addr       string
	version    string // unknown where INFO does not say; "" until asked
	roundTrips *hdrhistogram.Histogram
	track      *result.Track
	rtt        time.Duration // that a proxy adds
	hangs      time.Duration // a ping that takes this long counts as unanswered
	failures   int64
	lastError  string
}

// StartProbes connects at once, so the connections are open in time, and records from the given
// instant on.
func StartProbes(nodes *Set, from time.Time, duration time.Duration) *Probes {
	ctx, cancel := context.WithCancel(context.Background())
	p := &Probes{from: from, cancel: cancel}
	all, err := probeOptions(nodes.Config())
	for i := range nodes.URLs {
		pinged := &probe{roundTrips: result.NewHistogram(), track: result.NewTrack(duration)}
		p.nodes = append(p.nodes, pinged)
		if nodes.Spawned != nil {
			pinged.rtt = nodes.Spawned[i].rtt
		}
		if err != nil {
			pinged.lastError = err.Error()
			continue
		}
		options := all[i]
		pinged.hangs = max(pingHangs, nodes.access.NodeTimeout)
		pinged.addr = options.Addr
		if nodes.Kind == "embedded" {
			pinged.version = embeddedVersion()
		}
		p.group.Go(func() { pinged.run(ctx, options, from) })
	}
	return p
}

// Stop ends the pings, waits for them and returns the figures of each node.
func (p *Probes) Stop() []result.Node {
	p.cancel()
	p.group.Wait()
	length := clock.Precise().Sub(p.from)
	var figures []result.Node
	for _, n := range p.nodes {
		figures = append(figures, result.Node{
			Node: n.addr, Version: cmp.Or(n.version, unknown), Ping: result.LatenciesOf(n.roundTrips),
			Failures: n.failures, Error: n.lastError, RTTMs: units.Millis(n.rtt),
			Timeline: result.PingsOver(n.track, length),
		})
	}
	return figures
}

func probeOptions(c config.Settings) ([]address.Node, error) {
	all, err := c.ClientOptions()
	limit := max(pingLimit, c.NodeTimeout)
	for _, options := range all {
		options.PoolSize = 1
		options.DialTimeout = limit
		options.ReadTimeout = limit
		options.WriteTimeout = limit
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

// ping reports whether the node answered. The end of the run may cut a ping short. This counts as a failure only
// if the node was hanging by then, or had not answered any ping.
func (p *probe) ping(ctx context.Context, client redis.UniversalClient, from time.Time) bool {
	start := clock.Precise()
	err := client.Ping(ctx).Err()
	end := clock.Precise()
	took := end.Sub(start)
	switch {
	case err == nil && !start.Before(from):
		result.Record(p.roundTrips, took)
		p.overTime(start.Sub(from), took, false)
	case err == nil || end.Before(from):
	case ctx.Err() == nil:
		p.fail(wire.Redact(err).Error())
		p.overTime(start.Sub(from), took, true)
	case took >= p.hangs || p.roundTrips.TotalCount()+p.failures == 0:
		p.fail("no answer within " + units.Time(units.Millis(took)))
		p.overTime(start.Sub(from), took, true)
	}
	return err == nil
}

func (p *probe) fail(why string) {
	p.failures++
	p.lastError = why
}

// overTime also counts the pings that this one held up: a node that hangs is seen for all that time.
func (p *probe) overTime(begun, took time.Duration, failed bool) {
	for ; took > 0; begun, took = begun+heldUpEvery, took-heldUpEvery {
		p.track.Note(max(begun, 0), took, failed)
	}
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
