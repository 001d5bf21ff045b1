package cluster

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// A Cluster is down only if all its primaries are. Stats and Config.LogPrimary tell of single primaries.

// maxRefusals is the number of errors in a row, on any members, after which the Cluster counts as refusing everything. Any success
// ends that, so that one full shard does not take the whole node down.
const maxRefusals = 3

type refusals struct {
	count  atomic.Int32
	latest atomic.Pointer[refusal]
}

type refusal struct {
	member *member
	err    error
}

// countReply takes the error in a member's reply to an acquire or a renewal, or nil.
func (c *Cluster) countReply(m *member, err error) {
	r := &c.refusals
	switch {
	case err == nil:
		if r.count.Load() > 0 && r.count.Swap(0) >= maxRefusals {
			c.wake()
		}
	case m.node.HasRefused(): // or else the error was only about the key
		r.latest.Store(&refusal{m, m.blame(wire.Explain(err))})
		if r.count.Load() < maxRefusals && r.count.Add(1) >= maxRefusals {
			c.wake()
		}
	}
}

// HasRefused reports whether a primary has rejected the latest acquire or renewal, and has taken no write since.
func (c *Cluster) HasRefused() bool {
	if c.refusals.count.Load() == 0 {
		return false
	}
	m := c.refusals.latest.Load().member
	return m.isOwner.Load() && m.node.HasRefused()
}

// Refusal returns the error that every acquire currently gets, or nil.
func (c *Cluster) Refusal() error {
	if why := c.Names.Refusal(); why != nil {
		return why
	}
	if why := c.names.misnamed.Load(); why != nil {
		return *why
	}
	if c.refusals.count.Load() >= maxRefusals && c.HasRefused() {
		return c.refusals.latest.Load().err
	}
	return nil
}

// Fault returns why no primary takes calls, or nil.
func (c *Cluster) Fault() error {
	if f := c.failure.Load(); f != nil && c.topology.Load() == nil {
		return f.err
	}
	return c.ofAll(func(m *member) error { return cmp.Or(m.node.Fault(), m.whyUnfit()) })
}

// ofAll returns the error of the first primary if all have one, and otherwise nil.
func (c *Cluster) ofAll(errorOf func(*member) error) (first error) {
	for _, p := range c.primaries() {
		err := errorOf(p.member)
		if err == nil {
			return nil
		}
		first = cmp.Or(first, p.member.blame(err))
	}
	return first
}

func (c *Cluster) primaries() []*primary {
	if t := c.topology.Load(); t != nil {
		return t.primaries
	}
	return nil
}

// Health returns nil if the Cluster is up. Otherwise it returns the first reason that applies: no primary is reachable, the
// latest locks were refused, the Cluster cannot vote, or each primary is in trouble of some kind.
func (c *Cluster) Health() error {
	return cmp.Or(c.Fault(), c.Refusal(), c.whyUnfit(), c.ofAll(func(m *member) error { return m.node.Health() }))
}

// OverallHealth is Health without the reasons that may concern only some keys, such as a shard that refuses writes.
func (c *Cluster) OverallHealth() error {
	err := c.Health()
	if c.Fault() == nil && (wire.IsAboutKey(err) || wire.RefusesWrites(err)) {
		return c.whyUnfit()
	}
	return err
}

func (c *Cluster) whyUnfit() error {
	if why := c.unfit.Load(); why != nil {
		return *why
	}
	return nil
}

// report tells the hooks if the Cluster's health has changed, and returns when to call it again.
func (c *Cluster) report() (wait time.Duration) {
	wait = c.reported.Update(&c.Hooks, c.Health(), c.Clock())
	isDown := c.Fault() != nil
	if isDown && !c.wasDown {
		c.Hooks.Down()
	}
	c.wasDown = isDown
	return wait
}

// Answers reports whether the Cluster can be a gate for the keys of some primary.
func (c *Cluster) Answers(now clock.Instant) bool {
	if c.Fault() != nil || c.Refusal() != nil {
		return false
	}
	t := c.topology.Load()
	return t == nil || t.has(func(p *primary) bool { return p.member.node.Answers(now) })
}

// RoundTrip returns the mean of the primaries' round trips, or 0 before the first.
func (c *Cluster) RoundTrip() time.Duration {
	var sum, measured time.Duration
	for _, p := range c.primaries() {
		if trip := p.member.node.RoundTrip(); trip > 0 {
			sum += trip
			measured++
		}
	}
	return sum / max(1, measured)
}

// Stats returns the state of the Cluster.
func (c *Cluster) Stats() node.Stats {
	primaries := c.primaries()
	s := node.Stats{Fault: c.Fault(), RoundTrip: c.RoundTrip(), Debts: c.limbo.Stats().Debts}
	s.Overdue, s.DownFor = len(primaries) > 0, never
	for _, p := range primaries {
		own := p.member.node.Stats()
		s.Queued += own.Queued
		s.Debts += own.Debts
		s.Carried += own.Carried
		s.Untracked = cmp.Or(s.Untracked, p.member.blame(own.Untracked))
		s.Overdue, s.DownFor = s.Overdue && own.Overdue, min(s.DownFor, own.DownFor)
		if err := p.member.node.Health(); err != nil {
			s.Primaries = append(s.Primaries, p.member.blame(err))
		} else if err := c.Memory.Danger("", p.key); err != nil {
			s.Primaries = append(s.Primaries, err)
		}
	}
	if f := c.failure.Load(); f != nil && s.Fault != nil && (s.DownFor == 0 || s.DownFor == never) {
		s.DownFor = c.Clock().Since(f.since)
	} else if s.DownFor == never {
		s.DownFor = 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.Queued += len(c.waiting)
	return s
}
