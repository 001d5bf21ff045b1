package cluster

import (
	"context"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/wire"
)

// A discovery takes a primary's name from any server's map of slots, and its INFO from wherever the client's own map leads. During
// a failover from A to B, the first map may still name A while the client already reaches B. A's name with B's run_id would look
// like a restart of A. So a primary that shows a new run is asked for its own name.

// completed returns slots, unless that map lacks a primary of former. During a failover, a server may hear that A has stepped down
// before it hears that B has taken over, and its map then omits the shard. completed asks A, and returns A's map if that map has
// the shard.
func (c *Cluster) completed(ctx context.Context, slots []redis.ClusterSlot, former *topology) []redis.ClusterSlot {
	if former == nil {
		return slots
	}
	missing := slices.DeleteFunc(former.up(), func(p primary) bool { return p.isCoveredBy(slots) })
	if len(missing) == 0 {
		return slots
	}
	server := c.witnesses.of(missing[0].id.RunID)
	if server == nil {
		return slots
	}
	answer := askEach(c.sender, 1, func(int) (wire.Value, error) { return c.sender.Ask(ctx, server, clusterSlots) })
	r, _ := pulse.Receive(ctx, c.cfg.Pulse, c.patience()/2, answer) // only briefly: a primary that was removed may never answer
	if own := readSlots(r.reply); missing[0].isCoveredBy(own) {
		return own
	}
	return slots
}

func (p primary) isCoveredBy(slots []redis.ClusterSlot) bool {
	return slices.ContainsFunc(slots, func(s redis.ClusterSlot) bool {
		return slices.ContainsFunc(p.slots, func(own redis.ClusterSlot) bool { return s.Start <= own.End && own.Start <= s.End })
	})
}

// confirmNames calls [Cluster.confirm] for each primary of t that has a new run, and counts the primary as down if that fails.
// before has the primaries of t as they were before they answered. A first discovery (former is nil) knows no members yet. So it
// confirms only a primary that has answered from another address than the announced one, and ignores a failure.
func (c *Cluster) confirmNames(ctx context.Context, t *topology, before []primary, former *topology) {
	confirmed := slices.Clone(t.primaries)
	results := askEach(c.sender, len(before), func(i int) (_ wire.Value, err error) {
		p := confirmed[i]
		if p.run != before[i].run && (former != nil || c.otherServerFor(p, p.info) != nil) {
			confirmed[i], err = c.confirm(ctx, p, former)
		}
		return wire.Value{}, err
	})
	for range before {
		r := <-results
		switch {
		case r.err == nil:
			t.primaries[r.index] = confirmed[r.index]
		case former != nil:
			t.primaries[r.index] = before[r.index]
			t.primaries[r.index].err = r.err
		}
	}
}

// keepNames gives each primary whose run_id is known the name that it has in former. It takes the place of confirmNames if
// the client lists the slots itself, as a FailoverClusterClient does, because those servers have no map of slots to ask for.
func (t *topology) keepNames(former *topology) {
	for i := range t.primaries {
		p := &t.primaries[i]
		for _, was := range former.primaries {
			name, isSameRun := strings.CutSuffix(was.run, wire.PrimaryRun("", p.id.RunID))
			if p.err == nil && isSameRun && t.find(name) == nil {
				p.name, p.run = name, was.run
			}
		}
	}
}

// confirm asks the server that has answered for p for its own map of slots, and returns p with the name that it finds there. The
// name must belong to a known member of the shard. When a primary dies, the Cluster goes on announcing its address. If an
// unrelated server then takes that address, its new run_id would otherwise pass for a restart of the primary.
func (c *Cluster) confirm(ctx context.Context, p primary, former *topology) (_ primary, err error) {
	server := c.witnesses.of(p.id.RunID)
	isDirect := server != nil
	if !isDirect { // the client reached a replica, which redirected the question; so ask that replica for the primary's name
		if server, err = c.primaryOf(ctx, p.route); err != nil {
			return p, err
		}
	}
	reply, err := c.sender.Ask(ctx, server, clusterSlots)
	if err != nil {
		return p, wire.Redact(err)
	}
	own := newTopology(readSlots(reply), nil)
	isKnown := func(other primary) bool { return former != nil && former.find(other.name) != nil }
	switch owner := own.ownerOf(wire.Slot(p.route)); {
	case owner != nil && p.mayBeCalled(owner.name, former):
		p.name, p.run = owner.name, wire.PrimaryRun(owner.name, p.id.RunID)
	case own.find(p.name) != nil: // the slot has moved
	case slices.ContainsFunc(own.primaries, isKnown):
		return p, errStaleSlots
	default:
		return p, errStranger
	}
	if !isDirect {
		return p, nil
	}
	info, err := c.infoFrom(ctx, server, runAndRoleApart) // if the server has stepped down since INFO, its map named its successor
	if err == nil && !p.isStill(info.Text) {
		err = errStaleSlots
	}
	return p, wire.Redact(err)
}

func (p primary) mayBeCalled(name string, former *topology) bool {
	if former != nil {
		if was := former.ownerOf(wire.Slot(p.route)); was != nil && was.name == name {
			return true
		}
	}
	return slices.ContainsFunc(p.slots[0].Nodes, func(n redis.ClusterNode) bool { return n.ID == name })
}

// otherServerFor returns the server that has given this reply to INFO, if that server is known and is not at the address of p.
func (c *Cluster) otherServerFor(p primary, info string) *redis.Client {
	server := c.witnesses.of(wire.RunOf(info))
	if server == nil || p.addr() == server.Options().Addr || p.addr() == server.Options().NodeAddress {
		return nil
	}
	return server
}

// successorOf returns the present primary of a key, if this reply to INFO comes from its predecessor, and otherwise nil. Suppose a
// discovery has seen B replace A, but the client's map still leads to A, which has not heard of the failover and answers as a
// primary. Going back from B to A would look like a second failover, and one that has lost keys.
func (c *Cluster) successorOf(info, key string) *redis.Client {
	t := c.topology.Load()
	if t == nil {
		return nil
	}
	p, history := t.ownerOf(wire.Slot(key)), wire.InfoField(info, "master_replid")
	if p == nil || history == "" || wire.InfoField(p.info, "master_replid2") != history {
		return nil
	}
	return c.witnesses.of(p.id.RunID)
}
