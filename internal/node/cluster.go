package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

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
	route string // a key that lies there
	run   string // by wire.PrimaryRun; if it is down, that of the former census
	info  string // its reply to INFO
	err   error  // why it is down; nil if it is not
}

var (
	errClusterChanged = errors.New("the primaries of the cluster have changed")
	errStaleSlots     = errors.New("the client's map of slots is out of date")
	errLoading        = wire.Error("LOADING")
	errNoRunID        = refusedCensus{errors.New(wire.ClusterRefuses + "to tell the run_id of its primaries")}
)

// newCluster groups the slots by their primaries. Until it answers, each keeps its run from former (may be nil)
// or that of its predecessor. So a failover counts only once holders can restore their keys on the successor.
func newCluster(slots []redis.ClusterSlot, former *cluster) *cluster {
	c := new(cluster)
	for _, s := range slots {
		if len(s.Nodes) == 0 || s.Start < 0 || s.Start > s.End || s.End >= wire.Slots {
			continue
		}
		name := s.Nodes[0].Addr
		if c.find(name) == nil {
			c.primaries = append(c.primaries, primary{name: name, run: wire.PrimaryRun(name, "")})
		}
		p := c.find(name)
		p.slots = append(p.slots, s)
	}
	if former == nil {
		return c
	}
	for i := range c.primaries {
		p := &c.primaries[i]
		widest := slices.MaxFunc(p.slots, func(a, b redis.ClusterSlot) int { return (a.End - a.Start) - (b.End - b.Start) })
		middle := (widest.Start + widest.End) / 2 // slots usually move away from the ends
		if was := cmp.Or(former.find(p.name), former.ownerOf(middle)); was != nil {
			p.run = was.run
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
	for i := range c.primaries {
		if c.primaries[i].serves(slot) {
			return &c.primaries[i]
		}
	}
	return nil
}

// describe takes the reply to INFO, and returns an error if it does not come from a working primary.
func (p *primary) describe(info string) error {
	switch {
	case wire.InfoField(info, "loading") == "1":
		return errLoading
	case isFromReplica(info):
		return errStaleSlots
	case wire.RunOf(info) == "":
		return errNoRunID
	}
	p.info, p.run = info, wire.PrimaryRun(p.name, wire.RunOf(info))
	return nil
}

func isFromReplica(info string) bool { return wire.InfoField(info, "role") == "slave" }

// isUnmet reports whether p has never said who it is.
func (p primary) isUnmet() bool { return p.run == wire.PrimaryRun(p.name, "") }

// isStill reports whether a reply to INFO comes from the same run as in the census, as a working primary.
func (p primary) isStill(info string) bool {
	run := p.run
	return p.describe(info) == nil && p.run == run
}

func (p primary) uptime() int {
	seconds, _ := strconv.Atoi(wire.InfoField(p.info, "uptime_in_seconds"))
	return seconds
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
	var failures []error
	reached := make(map[string]bool)
	for _, p := range c.primaries {
		switch runID := wire.RunOf(p.info); {
		case p.err != nil:
			failures = append(failures, p.err)
		case reached[runID]: // two routes lead to one server
			return errStaleSlots
		default:
			reached[runID] = true
		}
	}
	if len(reached) == 0 {
		return worstOf(failures)
	}
	return nil
}

// runOf returns the run of these primaries as one server.
func runOf(primaries []primary) string {
	runs := make([]string, len(primaries))
	for i, p := range primaries {
		runs[i] = p.run
	}
	return wire.ClusterRun(runs)
}

// isLike reports whether two censuses have found the same runs up and down.
func (c *cluster) isLike(other *cluster) bool {
	return runOf(c.up()) == runOf(other.up()) && runOf(c.primaries) == runOf(other.primaries)
}

func (c *cluster) youngest() primary {
	return slices.MinFunc(c.up(), func(a, b primary) int { return cmp.Compare(a.uptime(), b.uptime()) })
}

// identity returns what the cluster says of itself as one server. serving tells whether its youngest primary takes
// commands with keys.
func (c *cluster) identity(serving bool) identity {
	info := wire.Value{Kind: wire.Text, Text: c.youngest().info}
	id := identity{server: info, replication: info}
	// Of a repeated field, the last value counts.
	id.server.Text += "\r\nrun_id:" + runOf(c.primaries) + "\r\nprocess_id:\r\n"
	switch {
	case !id.inClusterMode():
	case serving:
		id.server.Text += "cluster_state:ok\r\n"
	default:
		id.server.Text += "cluster_state:fail\r\n"
	}
	return id
}

// has reports whether a reply to INFO comes from a primary that is up.
func (c *cluster) has(info string) bool {
	runID := wire.RunOf(info)
	return !isFromReplica(info) && slices.ContainsFunc(c.primaries, func(p primary) bool {
		return p.err == nil && p.run == wire.PrimaryRun(p.name, runID)
	})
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
