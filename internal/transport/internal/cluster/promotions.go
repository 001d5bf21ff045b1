package cluster

import (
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
	mu   sync.Mutex
	over map[string]clock.Instant
}

// datePromotions reads or stores the record of each promoted primary of t that has no date yet, until life ends. It returns when
// the latest promotion was over. Only a first contact waits for the records. A running Locker has seen the failover itself, and
// package slotdate may prove that it has lost nothing.
func (c *Cluster) datePromotions(ctx, life context.Context, t *topology) (latest clock.Instant) {
	up, heard := t.up(), c.cfg.Clock()
	var dating []chan struct{}
	c.promotions.mu.Lock()
	maps.DeleteFunc(c.promotions.over, func(id string, _ clock.Instant) bool {
		return !t.isDegraded() && !slices.ContainsFunc(up, func(p primary) bool { return p.id.Promotion() == id })
	})
	c.promotions.mu.Unlock()
	for _, p := range up {
		if _, isKnown := c.promotionOf(p); !isKnown {
			done := make(chan struct{})
			dating = append(dating, done)
			c.sender.Go(func() {
				defer close(done)
				c.datePromotion(life, p, heard)
			})
		}
	}
	if known := c.cfg.KnownRun(); known == "" || wire.Completes(known, runOf(t.primaries)) {
		end := c.cfg.Pulse.Now() + recordTimeouts*c.cfg.Timeout
		for _, done := range dating {
			pulse.Receive(ctx, c.cfg.Pulse, end-c.cfg.Pulse.Now(), done)
		}
	}
	for _, p := range up {
		over, _ := c.promotionOf(p)
		latest = clock.Later(latest, over)
	}
	return latest
}

// promotionOf returns when the promotion of p was over, or zero if there was none that matters. One without a date is just over.
func (c *Cluster) promotionOf(p primary) (over clock.Instant, isKnown bool) {
	id := p.id.Promotion()
	if id == "" || wire.HasTag(c.cfg.Prefix) && !p.serves(wire.Slot(c.cfg.Prefix)) { // all locks are in the slot of that tag
		return over, true
	}
	c.promotions.mu.Lock()
	defer c.promotions.mu.Unlock()
	if over, isKnown = c.promotions.over[id]; !isKnown {
		over = c.cfg.Clock()
	}
	return over, isKnown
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
	promotion, err := handshake.Promoted{Identity: p.id, Heard: heard, Key: key, Send: send, MayList: c.showsPrimaries()}.Date()
	if err == nil {
		c.promotions.mu.Lock()
		defer c.promotions.mu.Unlock()
		c.promotions.over[promotion.ID] = promotion.Over
	}
}
