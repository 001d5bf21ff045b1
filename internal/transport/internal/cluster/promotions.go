package cluster

import (
	"cmp"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// recordTimeouts is how long a first contact waits for the records of promotions, in node timeouts. A running Locker does not wait,
// because it has seen the failover itself, and package slotdate may prove that nothing was lost.
const recordTimeouts = 2

// promotions has the dates of the primaries that were promoted, by handshake.Promotion.ID.
type promotions struct {
	isDue atomic.Bool // a record that the server has refused should get another try

	mu     sync.Mutex
	dates  map[string]handshake.Promotion
	dating map[string]chan struct{} // is closed when the try that is under way is over
}

// datePromotions reads or stores the record of each primary whose date is provisional. It returns a channel for each, which is
// closed when that is over.
func (c *Cluster) datePromotions(t *topology) (dating []chan struct{}) {
	all, isDue := &c.promotions, c.promotions.isDue.Swap(false)
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.dates, func(id string, _ handshake.Promotion) bool {
		return !t.has(func(p *primary) bool { return p.err != nil || p.report.id.Promotion() == id })
	})
	for _, p := range t.up() {
		id := c.promotionID(p)
		if date, isKnown := all.dates[id]; id == "" || isKnown && (date.Unrecorded == nil || !isDue) {
			continue
		}
		if all.dating[id] == nil {
			all.dating[id] = make(chan struct{})
			c.group.Go(func() { c.datePromotion(p, id) })
		}
		dating = append(dating, all.dating[id])
	}
	return dating
}

// promotionID returns the ID of p's promotion, or "" if there was none that matters.
func (c *Cluster) promotionID(p *primary) string {
	if wire.HasTag(c.Prefix) && !slotdate.Contains(p.slots, wire.Slot(c.Prefix)) { // all locks are in the slot of that tag
		return ""
	}
	return p.report.id.Promotion()
}

func (c *Cluster) datePromotion(p *primary, id string) {
	server := handshake.Promoted{Identity: p.report.id, Heard: p.report.heard, Key: keyIn(p.slots, c.Prefix+wire.FailoverKey), Pulse: c.Pulse}
	date, err := server.Date(func(commands ...[]any) ([]wire.Value, error) { return p.member.ask(c.ctx, commands...) })
	all := &c.promotions
	all.mu.Lock()
	defer all.mu.Unlock()
	if err == nil {
		all.dates[id] = date
	}
	close(all.dating[id])
	delete(all.dating, id)
	c.hasNews.Store(true)
	c.wake()
}

// latestPromotion has the latest date of any primary. That date is provisional while any of them is.
func (c *Cluster) latestPromotion(t *topology) (latest handshake.Promotion) {
	for _, p := range t.up() {
		date := c.promotionOf(p)
		latest.Over, latest.Unrecorded = clock.Later(latest.Over, date.Over), cmp.Or(latest.Unrecorded, date.Unrecorded)
	}
	return latest
}

// promotionOf returns when p was promoted, or zero if it never was or can hold none of our keys. Until the record on the server
// has been read, it assumes that the promotion has just happened.
func (c *Cluster) promotionOf(p *primary) handshake.Promotion {
	id := c.promotionID(p)
	if id == "" {
		return handshake.Promotion{}
	}
	c.promotions.mu.Lock()
	defer c.promotions.mu.Unlock()
	if date, isKnown := c.promotions.dates[id]; isKnown {
		return date
	}
	return handshake.Promotion{ID: id, Over: c.Clock(), Unrecorded: handshake.ErrUnread}
}
