package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/redlock-go/redlock/internal/wire"
)

// The primaries of a [topology] pose as one server, whose run_id is the list of theirs and whose uptime is that of the
// youngest. So the restart or failover of any of them looks like that of a single server, whereas a slot that moves
// between them, with its keys, changes nothing.

var (
	errClusterChanged = errors.New("the primaries of the cluster have changed")
	errStaleSlots     = errors.New("the client's map of slots is out of date")
	errLoading        = wire.Error("LOADING")
	errNoRunID        = refusedTopology{errors.New(wire.ClusterRefuses + "to tell the run_id of its primaries")}
)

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
	p.info = info
	p.run = wire.PrimaryRun(p.name, wire.RunOf(info))
	return nil
}

func isFromReplica(info string) bool { return wire.InfoField(info, "role") == "slave" }

// isUnmet reports whether p has never said who it is.
func (p primary) isUnmet() bool { return p.run == wire.PrimaryRun(p.name, "") }

// isStill reports whether a reply to INFO comes from the same run as in the topology, as a working primary.
func (p primary) isStill(info string) bool {
	run := p.run
	return p.describe(info) == nil && p.run == run
}

func (p primary) uptime() int {
	seconds, _ := strconv.Atoi(wire.InfoField(p.info, "uptime_in_seconds"))
	return seconds
}

// up returns the primaries that have answered.
func (t *topology) up() []primary {
	return slices.DeleteFunc(slices.Clone(t.primaries), func(p primary) bool { return p.err != nil })
}

func (t *topology) isDegraded() bool {
	return slices.ContainsFunc(t.primaries, func(p primary) bool { return p.err != nil })
}

// check returns why the topology is of no use, or nil.
func (t *topology) check() error {
	var failures []error
	reached := make(map[string]bool)
	for _, p := range t.primaries {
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

// isLike reports whether two topologies have the same runs up and down.
func (t *topology) isLike(other *topology) bool {
	return runOf(t.up()) == runOf(other.up()) && runOf(t.primaries) == runOf(other.primaries)
}

func (t *topology) youngest() primary {
	return slices.MinFunc(t.up(), func(a, b primary) int { return cmp.Compare(a.uptime(), b.uptime()) })
}

// identity returns what the cluster says of itself as one server. serving tells whether its youngest primary takes
// commands with keys.
func (t *topology) identity(serving bool) identity {
	info := wire.Value{Kind: wire.Text, Text: t.youngest().info}
	id := identity{server: info, replication: info}
	// Of a repeated field, the last value counts.
	id.server.Text += "\r\nrun_id:" + runOf(t.primaries) + "\r\nprocess_id:\r\n"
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
func (t *topology) has(info string) bool {
	runID := wire.RunOf(info)
	return !isFromReplica(info) && slices.ContainsFunc(t.primaries, func(p primary) bool {
		return p.err == nil && p.run == wire.PrimaryRun(p.name, runID)
	})
}

// outageOf returns the error for a command about a key whose primary is down, and otherwise nil.
func (t *topology) outageOf(key string) error {
	if !t.isDegraded() {
		return nil
	}
	slot := wire.Slot(key)
	if p := t.ownerOf(slot); p != nil && p.err != nil {
		return fmt.Errorf("CLUSTERDOWN the primary of slot %d: %w", slot, wire.Explain(p.err))
	}
	return nil
}
