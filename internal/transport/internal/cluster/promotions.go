package cluster

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/wire"
)

// recordTimeouts is how long a first contact waits for the records of promotions, in node timeouts.
const recordTimeouts = 2

// promotions has the dates of the primaries that were promoted, by handshake.Promotion.ID.
type promotions struct {
	mu    sync.Mutex
	dates map[string]handshake.Promotion
}

// datePromotions begins to date the promotions of the primaries, and returns the latest. Only a first contact waits for the
// records. A running Locker has seen the failover itself, and package slotdate may prove that it has lost nothing.
func (l *Link) datePromotions(ctx context.Context) handshake.Promotion {
	c, t := l.cluster, l.topology
	c.promotions.mu.Lock()
	maps.DeleteFunc(c.promotions.dates, func(id string, _ handshake.Promotion) bool {
		return !t.isDegraded() && !slices.ContainsFunc(t.primaries, func(p primary) bool { return p.id.Promotion() == id })
	})
	c.promotions.mu.Unlock()
	dating := l.askForRecords()
	if known := c.cfg.KnownRun(); known == "" || wire.Completes(known, runOf(t.primaries)) {
		end := c.cfg.Pulse.Now() + recordTimeouts*c.cfg.Timeout
		for _, done := range dating {
			pulse.Receive(ctx, c.cfg.Pulse, end-c.cfg.Pulse.Now(), done)
		}
	}
	return l.latestPromotion()
}

// Promotion is [handshake.Promotions.CatchUp] for the latest promotion of any primary. The greeting must have found primaries.
func (l *Link) Promotion() handshake.Promotion {
	if l.cluster.cfg.Promotions.IsDue.Swap(false) {
		l.askForRecords()
	}
	return l.latestPromotion()
}

// askForRecords reads or stores the record of each primary whose date is provisional. It returns a channel for each, which is
// closed when that is over.
func (l *Link) askForRecords() (dating []chan struct{}) {
	c := l.cluster
	for _, p := range l.topology.up() {
		if c.promotionOf(p).Unrecorded != nil {
			done := make(chan struct{})
			dating = append(dating, done)
			c.sender.Go(func() {
				defer close(done)
				c.datePromotion(l.life, p, l.heard)
			})
		}
	}
	return dating
}

// latestPromotion has the latest date of any primary. That date is provisional while any of them is.
func (l *Link) latestPromotion() (latest handshake.Promotion) {
	for _, p := range l.topology.up() {
		date := l.cluster.promotionOf(p)
		latest.Over, latest.Unrecorded = clock.Later(latest.Over, date.Over), cmp.Or(latest.Unrecorded, date.Unrecorded)
	}
	return latest
}

// promotionOf returns the promotion of p, or zero if there was none that matters. One without a date is just over.
func (c *Cluster) promotionOf(p primary) handshake.Promotion {
	id := p.id.Promotion()
	if id == "" || wire.HasTag(c.cfg.Prefix) && !p.serves(wire.Slot(c.cfg.Prefix)) { // all locks are in the slot of that tag
		return handshake.Promotion{}
	}
	c.promotions.mu.Lock()
	defer c.promotions.mu.Unlock()
	if date, isKnown := c.promotions.dates[id]; isKnown {
		return date
	}
	return handshake.Promotion{ID: id, Over: c.cfg.Clock(), Unrecorded: handshake.ErrUnread}
}

func (c *Cluster) datePromotion(ctx context.Context, p primary, heard clock.Instant) {
	stem := c.cfg.Prefix + wire.FailoverKey
	key := stem
	for n := 0; !p.serves(wire.Slot(key)); n++ {
		key = stem + strconv.Itoa(n)
	}
	client := c.sender.Client
	if c.showsPrimaries() {
		primary, err := c.primaryOf(ctx, key)
		if err != nil {
			return
		}
		client = primary
	}
	send := func(commands ...[]any) ([]wire.Value, error) { return c.sender.SendBy(ctx, client, commands...) }
	promotion, err := handshake.Promoted{Identity: p.id, Heard: heard, Key: key, Pulse: c.cfg.Pulse}.Date(send, c.showsPrimaries())
	if err != nil {
		return
	}
	c.promotions.mu.Lock()
	c.promotions.dates[promotion.ID] = promotion
	c.promotions.mu.Unlock()
	if promotion.Unrecorded == nil {
		c.cfg.Promotions.Hurry()
	}
}
