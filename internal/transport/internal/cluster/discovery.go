package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/eviction"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// discover asks all primaries who they are and who owns which slot, publishes the result, and lets the waiting calls go on.
func (c *Cluster) discover() {
	began, former := c.Clock(), c.topology.Load()
	c.wantsCode.Store(false)
	for _, m := range c.members {
		reported, _ := m.known()
		m.markJudged(reported)
	}
	covered, hints := c.hints()
	q := c.queryTopology(former, hints)
	t, err := q.topology()
	if c.Stopping() {
		return
	}
	if err == nil {
		c.publish(t, former, q)
		c.failure.Store(nil)
		c.failures = 0
	} else {
		t = former
		c.noteFailure(err)
		c.revokeUnlisted(q.given)
	}
	q.leaveWrongServers(t)
	for _, m := range c.members {
		if m.isOwner.Load() {
			m.refuse(q.whyRefused(m, t, err))
		}
		m.isSuspect.Store(false)
	}
	c.rerouteCalls() // before resume, because those calls are older
	c.resume(t, covered, err)
	for _, m := range c.members {
		m.releaseVotes(began, err)
	}
	c.discovered, c.glanced = c.Clock(), c.Clock()
	c.introduce()
}

// hints returns how many calls are waiting, and the addresses to which they were redirected. No map may name these yet. A
// member that was redirected to its own address dials again, because the slot's owner is another server behind that address.
func (c *Cluster) hints() (waiting int, addrs []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, call := range c.waiting {
		d, ok := call.Owner.(*detour)
		if !ok || d.from == nil {
			continue
		}
		if d.leadsBack() {
			d.from.redial(d.from.node)
		}
		if !slices.Contains(addrs, d.to.Addr) {
			addrs = append(addrs, d.to.Addr)
		}
	}
	return len(c.waiting), addrs
}

func (c *Cluster) noteFailure(err error) {
	f := &failure{err: err, since: c.Clock(), at: c.Clock()}
	if earlier := c.failure.Load(); earlier != nil {
		f.since = earlier.since
	}
	c.failure.Store(f)
	c.failures++
}

// publish makes t the topology. Calls are held back until the guard knows of it, or a slot that has left a restarted primary could
// be granted by its new owner.
func (c *Cluster) publish(t, former *topology, q *topologyQuery) {
	isNewRun := former == nil || t.run != former.run
	if !c.Trusted {
		dating := c.datePromotions(t)
		if isNewRun {
			c.tryYoungest(t)
		}
		if former == nil || wire.Completes(former.run, t.run) {
			c.awaitAll(dating, recordTimeouts*c.Timeout)
		}
	}
	if former != nil && isNewRun {
		t.change = t.changeSince(former, q.begin.Clock)
	}

	c.routes.Store(nil)
	changed := c.revoke(t)
	c.topology.Store(t)
	if !c.Trusted {
		c.Memory.Saw(c.Clock(), t.servers()...)
		c.noteDates(t)
	}
	readings := c.announceIdentity(t, c.Clock())
	if isNewRun {
		c.awaitAll(readings, c.patience())
	}
	for _, p := range t.up() {
		p.member.admit(p.report)
	}
	t.vouch(q.begin.Clock)
	c.watchOwners()
	for _, m := range changed {
		if m.node.Introduced() && !q.reports[m.addr].isOnSocket() { // its socket may lead to a server that is gone
			m.node.Redial()
		}
	}
	isOwner := func(m *member) bool { return m.isOwner.Load() }
	if !c.Trusted && (isNewRun && t.change.OnlyMovesSlots || !isNewRun && slices.ContainsFunc(changed, isOwner)) {
		c.Hooks.Flushed(false) // keys may have been flushed on a primary that is new or has a new address, before we had connected
	}
}

// revoke takes the vote from each term that is no primary in t, and returns the members whose term changes. A primary that has not
// answered keeps its term, which is still part of the Cluster's run.
func (c *Cluster) revoke(t *topology) (changed []*member) {
	for _, m := range c.members {
		var next term
		i := slices.IndexFunc(t.primaries, func(p *primary) bool { return p.member == m && p.err == nil })
		isOwner := t.has(func(p *primary) bool { return p.member == m })
		if m.isOwner.Swap(isOwner) {
			m.use()
		}
		if i >= 0 {
			next = termOf(&t.primaries[i].report.id)
		}
		isSilent := i < 0 && t.has(func(p *primary) bool { return p.member == m && p.teller == m })
		if !isSilent && m.revokeUnless(next) {
			changed = append(changed, m)
		}
	}
	return changed
}

// revokeUnlisted takes the vote from the primaries that the client's own list no longer names, although no successor has answered.
// A plain server that was replaced goes on taking writes.
func (c *Cluster) revokeUnlisted(given []redis.ClusterSlot) {
	for _, p := range c.primaries() {
		if len(given) > 0 && len(rangesOf(given, p.addr)) == 0 {
			p.member.revokeUnless(term{})
		}
	}
}

// awaitAll waits until the channels are closed, but for limit at most.
func (c *Cluster) awaitAll(channels []chan struct{}, limit time.Duration) {
	end := c.Pulse.Now() + limit
	for _, done := range channels {
		pulse.Receive(c.ctx, c.Pulse, end-c.Pulse.Now(), done)
	}
}

// announceIdentity tells Hooks.Met who the Cluster is, and that all its primaries were so at heard. It returns a channel for
// each call of AskFirst that the hook has made.
func (c *Cluster) announceIdentity(t *topology, heard clock.Instant) (readings []chan struct{}) {
	c.hasNews.Store(false)
	id := t.identity(c.Clock())
	if !c.Trusted {
		c.latestPromotion(t).AddTo(&id)
	}
	isKnown, unfit := c.Hooks.Met(id, heard)
	c.isKnown.Store(isKnown || c.Trusted)
	c.unfit.Store(&unfit)
	c.mu.Lock()
	defer c.mu.Unlock()
	readings, c.readings = c.readings, nil
	return readings
}

// tell passes on what the members' probes have confirmed. One primary must not vouch for the others, so the
// Cluster has answered only as recently as each of its primaries.
func (c *Cluster) tell() {
	t := c.topology.Load()
	if t == nil || !c.hasNews.Load() {
		return
	}
	heard := c.Clock()
	for _, p := range t.primaries {
		_, confirmed := p.member.known()
		heard = clock.Earlier(heard, confirmed)
		if c.Client.hasLeft(t, p.member, p.key) {
			p.member.suspect()
		}
	}
	c.announceIdentity(t, heard)
}

// glance reads one map of slots while a primary is in trouble, and begins a discovery unless the map confirms the topology. That
// spares a large Cluster four questions to each primary every second.
func (c *Cluster) glance() {
	t, sent := c.topology.Load(), c.Clock()
	if !t.agreesWith(c.anyMap(t)) {
		c.discover()
		return
	}
	t.vouch(sent)
	for _, p := range t.primaries {
		p.member.isSuspect.Store(false)
	}
	c.glanced = c.Clock()
}

// anyMap returns the map of slots of a healthy primary, or nil.
func (c *Cluster) anyMap(t *topology) []redis.ClusterSlot {
	if c.Client.listsSlots() {
		slots, _ := c.listSlots(c.Timeout)
		return slots
	}
	healthy := slices.DeleteFunc(t.up(), (*primary).mayBeReplaced)
	if len(healthy) == 0 {
		return nil
	}
	m := healthy[c.Chance.IntN("", len(healthy))].member
	replies, err := c.askWithin(m, c.patience(), wire.ClusterSlots)
	if err != nil {
		return nil
	}
	return wire.ReadSlots(replies[0], m.addr)
}

// askWithin is [member.ask] with a time limit, beyond the round trips.
func (c *Cluster) askWithin(m *member, limit time.Duration, commands ...[]any) ([]wire.Value, error) {
	ctx, cancel := context.WithTimeout(c.ctx, c.Pulse.Allow(limit+2*m.node.RoundTrip()))
	defer cancel()
	return m.ask(ctx, commands...)
}

// patience returns how long a discovery waits for a known primary, once another server has answered.
func (c *Cluster) patience() time.Duration { return min(c.Timeout/2, node.WatchedPeriod) }

// urgentPatience replaces patience once holders may have keys to restore, because rivals will not wait for them.
func (c *Cluster) urgentPatience() time.Duration {
	return min(c.patience(), cmp.Or(c.UrgentTimeout, c.Timeout)/2)
}

func (t *topology) servers() (servers []eviction.Server) {
	for _, p := range t.up() {
		servers = append(servers, eviction.Server{Info: p.report.info, Addr: p.member.addr, Slots: p.slots})
	}
	return servers
}
