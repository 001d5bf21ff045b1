package cluster

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// If a fact for package slotdate is missed, a date only gets later. At worst, a failover then pauses all shards instead of one.

const (
	// [Cluster.seekProof] repeats its questions after pauses that grow from minProofPause, until proofLimit has passed.
	// A former primary usually becomes a replica of its successor within milliseconds.
	minProofPause = 5 * time.Millisecond
	proofLimit    = 5 * time.Second
)

// noteDates updates the slots' dates from t. In the background, it seeks proof that recent failovers have lost no key.
func (c *Cluster) noteDates(t *topology) {
	up := t.up()
	if up[0].report.id.RunID == "" {
		return
	}
	if !t.isClusterMode { // these servers may get locks that a Cluster at the same addresses never had
		c.Dates.Abandon()
		return
	}
	seen := slotdate.Topology{Degraded: len(up) < len(t.primaries)}
	for _, p := range up {
		seen.Primaries = append(seen.Primaries, slotdate.Primary{
			Server: slotdate.ReadServer(p.report.info), Name: p.name, Slots: p.slots, Promoted: c.promotionOf(p).Over,
		})
	}
	c.Dates.LatestLoad.Store(t.load)
	c.Dates.Saw(seen, c.Clock())

	for i, p := range seen.Primaries {
		run, at := c.Dates.Predecessor(p.Server)
		for _, former := range c.members {
			if reported, _ := former.known(); run != "" && reported.run == run && former.soughtAt != at {
				former.soughtAt = at
				c.group.Go(func() { c.seekProof(former, up[i].member, at.Add(proofLimit)) })
			}
		}
	}
}

// seekProof asks a former primary, and then its successor, whether their failover has lost keys. The replies also bound the
// difference of the two clocks. A faster pair tightens that bound, so seekProof goes on after a proof.
func (c *Cluster) seekProof(former, successor *member, by clock.Instant) {
	ctx, cancel := context.WithTimeout(c.ctx, by.Left(c.Clock()))
	defer cancel()
	for pause := minProofPause; ; pause += pause / 2 {
		if before, err := former.ask(ctx, wire.InfoPlain, wire.InfoCommands); err == nil {
			if after, err := successor.ask(ctx, wire.InfoPlain, wire.InfoCommands); err == nil {
				c.Dates.Prove(slotdate.ReadServer(joinInfo(before)), slotdate.ReadServer(joinInfo(after)))
			}
		}
		if !clock.Sleep(ctx, pause) {
			return
		}
	}
}
