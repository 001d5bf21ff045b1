package cluster

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// If a fact for package slotdate is missed, a date only gets later. At worst, a failover then pauses all shards instead of one.

const (
	// refreshPeriod is how often a healthy cluster is discovered again. Slots move between shards unannounced, and a move is dated
	// when a discovery sees it. If only the next failover revealed an old move, the move would look new and pause the slot.
	refreshPeriod = 30 * time.Second

	// [Cluster.seekProof] repeats its questions after pauses that grow from minProofPause, until proofLimit has passed.
	// A former primary usually becomes a replica of its successor within milliseconds.
	minProofPause = 5 * time.Millisecond
	proofLimit    = 5 * time.Second
)

// witnesses holds the clients of the servers that have been asked directly, by run. After a failover from A to B, only A can prove
// that no key was lost. But by then the cluster client hands out only B's client, so A's client must be kept beforehand.
type witnesses struct {
	mu    sync.Mutex
	byRun map[string]*redis.Client
}

func (w *witnesses) add(run string, client *redis.Client) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.byRun[strings.Clone(run)] = client
}

func (w *witnesses) of(run string) *redis.Client {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.byRun[run]
}

func (w *witnesses) keepOnly(runs []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.byRun, func(run string, _ *redis.Client) bool { return !slices.Contains(runs, run) })
}

// noteDates updates the slots' dates from t. In the background, until ctx ends, it seeks proof that recent failovers lost no key.
// It does nothing, and returns false, if another discovery has found other primaries since t.
func (c *Cluster) noteDates(ctx context.Context, t *topology) bool {
	c.publishing.Lock()
	defer c.publishing.Unlock()
	if !t.hasRunsOf(c.topology.Load()) {
		return false
	}
	up, seen := t.up(), slotdate.Topology{Degraded: t.isDegraded()}
	for _, p := range up {
		promoted := c.promotionOf(p).Over
		seen.Primaries = append(seen.Primaries, slotdate.Primary{
			Server: slotdate.ReadServer(p.info), Name: p.name, Slots: p.ranges(), Promoted: promoted,
		})
	}
	c.cfg.Dates.Saw(seen, c.cfg.Clock())

	for i, p := range seen.Primaries {
		run, at := c.cfg.Dates.Predecessor(p.Server)
		if former := c.witnesses.of(run); former != nil {
			c.sender.Go(func() { c.seekProof(ctx, former, up[i].route, at.Add(proofLimit)) })
		}
	}
	c.witnesses.keepOnly(c.cfg.Dates.Witnesses())
	return true
}

// noteVote tells Config.Dates the run_id of the primary that has answered v. Dates are looked up by the slot of the lock's
// original name, so they are no longer used once a go-redis hook has renamed a key into another slot.
func (c *Cluster) noteVote(v *keyedCommand) {
	_, key := v.servedBy()
	slot := wire.Slot(v.key)
	if v.script.Kind == wire.Text && key != v.key && wire.Slot(key) != slot {
		c.cfg.Dates.Abandon()
	}
	c.cfg.Dates.Voted(slot, v.voter)
}

// seekProof asks a former primary, and then its successor, which serves the key route, whether their failover has lost keys. The
// replies also bound the difference of the two clocks. A faster pair tightens that bound, so seekProof goes on after a proof.
func (c *Cluster) seekProof(ctx context.Context, former pipeline.Client, route string, by clock.Instant) {
	for pause := minProofPause; !by.Over(c.cfg.Clock()); pause += pause / 2 {
		if before, err := c.infoFrom(ctx, former, withCounts); err == nil {
			if after, err := c.infoOf(ctx, route, withCounts); err == nil {
				c.cfg.Dates.Prove(slotdate.ReadServer(before.Text), slotdate.ReadServer(after.Text))
			}
		}
		if !clock.Sleep(ctx, pause) {
			return
		}
	}
}
