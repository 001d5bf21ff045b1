package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/wire"
)

// cluster is the primaries behind a client that spreads keys over several servers. Together they pose as one server,
// whose run_id is the list of theirs and whose uptime is that of the youngest. So the restart or failover of any of
// them looks like that of a single server, whereas a slot that moves between them, with its keys, changes nothing.
//
// A cluster does not change after its census. Its methods are pure.
type cluster struct{ primaries []primary }

// primary is one server of a cluster.
type primary struct {
	name  string
	slots []redis.ClusterSlot
	route route
	runID string // if it is down: that of the former census, or ""
	about identity
	err   error // why it is down; nil if it is not
}

var (
	errClusterChanged = errors.New("the primaries of the cluster have changed")
	errStaleSlots     = errors.New("the client's map of slots is out of date")
)

// newCluster groups the slots by their primaries. Until it answers, each keeps its run_id from former (may be nil)
// or that of its predecessor. So a failover counts only once holders can restore their keys on the successor.
func newCluster(slots []redis.ClusterSlot, former *cluster) *cluster {
	c := new(cluster)
	for _, s := range slots {
		if len(s.Nodes) == 0 {
			continue
		}
		if c.find(s.Nodes[0].Addr) == nil {
			c.primaries = append(c.primaries, primary{name: s.Nodes[0].Addr})
		}
		p := c.find(s.Nodes[0].Addr)
		p.slots = append(p.slots, s)
	}
	for i := range c.primaries {
		p := &c.primaries[i]
		widest := slices.MaxFunc(p.slots, func(a, b redis.ClusterSlot) int { return (a.End - a.Start) - (b.End - b.Start) })
		middle := (widest.Start + widest.End) / 2 // slots usually move away from the ends
		p.route = routeTo(middle)
		if former == nil {
			continue
		}
		if was := cmp.Or(former.find(p.name), former.ownerOf(middle)); was != nil {
			p.runID = was.runID
		}
	}
	return c
}

func (c *cluster) find(name string) *primary {
	for i := range c.primaries {
		if c.primaries[i].name == name {
			return &c.primaries[i]
		}
	}
	return nil
}

func (c *cluster) ownerOf(slot int) *primary {
	for i, p := range c.primaries {
		if slices.ContainsFunc(p.slots, func(s redis.ClusterSlot) bool { return s.Start <= slot && slot <= s.End }) {
			return &c.primaries[i]
		}
	}
	return nil
}

// question returns the command that asks p who it is.
func (p *primary) question() []any { return []any{"eval", describeScript, 0, p.route} }

// describe takes the reply to the question, and returns an error if it does not come from a working primary.
func (p *primary) describe(reply wire.Value) error {
	if err := reply.Err(); redis.HasErrorPrefix(err, "LOADING") || redis.HasErrorPrefix(err, "BUSY") {
		return wire.Redact(err)
	}
	if len(reply.List) != 3 || wire.RunOf(reply.List[0].Text) == "" {
		return errNoCensus
	}
	about := identity{server: reply.List[0], persistence: reply.List[1], replication: reply.List[2]}
	if about.isReplica() {
		return errStaleSlots
	}
	p.about, p.runID = about, wire.RunOf(about.server.Text)
	return nil
}

// isStill reports whether the reply to the question comes from the same run as in the census.
func (p primary) isStill(reply wire.Value) bool {
	runID := p.runID
	return p.describe(reply) == nil && p.runID == runID
}

// up returns the primaries that have answered.
func (c *cluster) up() []primary {
	return slices.DeleteFunc(slices.Clone(c.primaries), func(p primary) bool { return p.err != nil })
}

func (c *cluster) isDegraded() bool {
	return slices.ContainsFunc(c.primaries, func(p primary) bool { return p.err != nil })
}

// check returns why a census is of no use, or nil.
func (c *cluster) check() error {
	up := c.up()
	if len(up) == 0 {
		return c.primaries[0].err
	}
	if len(runIDs(up)) < len(up) { // two routes lead to one server
		return errStaleSlots
	}
	return nil
}

// runIDs returns the distinct run_ids of primaries, sorted.
func runIDs(primaries []primary) (ids []string) {
	for _, p := range primaries {
		if p.runID != "" {
			ids = append(ids, p.runID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// isLike reports whether two censuses have found the same runs up and down.
func (c *cluster) isLike(other *cluster) bool {
	return slices.Equal(runIDs(c.up()), runIDs(other.up())) && slices.Equal(runIDs(c.primaries), runIDs(other.primaries))
}

// identity returns what the cluster says of itself as one server.
func (c *cluster) identity() identity {
	uptime := func(p primary) int {
		seconds, _ := strconv.Atoi(wire.InfoField(p.about.server.Text, "uptime_in_seconds"))
		return seconds
	}
	youngest := slices.MinFunc(c.up(), func(a, b primary) int { return cmp.Compare(uptime(a), uptime(b)) })
	id := youngest.about
	// Of a repeated field, the last value counts.
	id.server.Text += "\r\nrun_id:" + strings.Join(runIDs(c.primaries), ",") + "\r\nprocess_id:\r\n"
	return id
}

// has reports whether a primary with this run_id is up.
func (c *cluster) has(runID string) bool {
	return slices.ContainsFunc(c.primaries, func(p primary) bool { return p.err == nil && p.runID == runID })
}

// outageOf returns the error for a command about a key whose primary is down, and otherwise nil.
func (c *cluster) outageOf(key string) error {
	if !c.isDegraded() {
		return nil
	}
	slot := wire.Slot(key)
	if p := c.ownerOf(slot); p != nil && p.err != nil {
		return fmt.Errorf("CLUSTERDOWN the primary of slot %d: %w", slot, wire.Explain(p.err))
	}
	return nil
}
