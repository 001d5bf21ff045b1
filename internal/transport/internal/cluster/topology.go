package cluster

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/transport/eviction"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

var (
	errClusterChanged = errors.New("the primaries of the cluster have changed")
	errStaleSlots     = errors.New("the client's map of slots is out of date")
	errStranger       = errors.New("its address leads to a server that does not belong to the cluster")
	errNoSlots        = errors.New("the cluster serves no slots")
	errLoading        = wire.Error("LOADING")
	errNoRunID        = refusedTopology{errors.New(wire.ClusterRefuses + "to tell the run_id of its primaries")}
)

// primary is one server of a topology. It is up if it has said who it is, and otherwise down.
type primary struct {
	name  string              // unique within the topology
	slots []redis.ClusterSlot // never empty
	route string              // a key in one of the primary's slots, with which a command is routed to this primary
	run   string              // name and run_id; while the primary is down, the value from the previous topology
	info  string              // the primary's reply to INFO, if the primary is up
	id    wire.Identity       // what that reply says
	err   error               // why the primary is down; nil if it is up

	loading sighting // when the server was last seen loading its data; later topologies inherit this
}

func (p *primary) serves(slot int) bool {
	return slices.ContainsFunc(p.slots, func(s redis.ClusterSlot) bool { return s.Start <= slot && slot <= s.End })
}

func (p *primary) ranges() (ranges []slotdate.Range) {
	for _, s := range p.slots {
		ranges = append(ranges, slotdate.Range{First: s.Start, Last: s.End})
	}
	return ranges
}

// describe stores a reply to INFO in p, along with the run that the reply names. It returns an error instead if the
// reply does not come from a working primary.
func (p *primary) describe(info string) error {
	id := wire.ReadInfo(info)
	switch {
	case id.Loading:
		return errLoading
	case id.Role == wire.Replica:
		return errStaleSlots
	case id.RunID == "":
		return errNoRunID
	}
	p.info, p.id = info, id
	p.run = wire.PrimaryRun(p.name, id.RunID)
	return nil
}

// isUnmet reports whether p has never reported its run_id.
func (p primary) isUnmet() bool { return p.run == wire.PrimaryRun(p.name, "") }

// isUnreachedSuccessor reports whether p has replaced another primary but has not answered yet, so p.run is its predecessor's.
func (p primary) isUnreachedSuccessor() bool {
	return !strings.HasPrefix(p.run, wire.PrimaryRun(p.name, ""))
}

// addr returns the address that the cluster has announced for p.
func (p primary) addr() string { return p.slots[0].Nodes[0].Addr }

// isStill reports whether a reply to INFO comes from a working primary whose run is still p.run.
func (p primary) isStill(info string) bool {
	run := p.run
	return p.describe(info) == nil && p.run == run
}

func (p primary) uptime() int64 { return p.id.Uptime + wire.ExtraUptime(p.info) }

// topology holds the primaries that one discovery has found behind a client that spreads keys over several servers.
//
// Only [Cluster.discoverTopology] writes to a topology. Once returned, a topology has at least one primary that is
// up and never changes again, so goroutines share it without a lock.
type topology struct{ primaries []primary }

// newTopology returns a topology with the slots grouped by primary. Until a primary answers, it keeps the run that it
// had in former, which may be nil; a new primary takes the run of its predecessor there. So a failover changes the
// cluster's run only once the successor answers and holders can restore their keys on it.
func newTopology(slots []redis.ClusterSlot, former *topology) *topology {
	t := new(topology)
	for _, s := range slots {
		if len(s.Nodes) == 0 || !isSlotRange(int64(s.Start), int64(s.End)) {
			continue
		}
		name := cmp.Or(s.Nodes[0].ID, s.Nodes[0].Addr) // prefer the ID, because a server may not know its own address
		if t.find(name) == nil {
			t.primaries = append(t.primaries, primary{name: name, run: wire.PrimaryRun(name, "")})
		}
		p := t.find(name)
		p.slots = append(p.slots, s)
	}
	if former == nil {
		return t
	}
	for i := range t.primaries {
		p := &t.primaries[i]
		widest := slices.MaxFunc(p.slots, byWidth)
		// The predecessor is the former owner of a slot in the middle, as resharding usually moves the ends of a range.
		middle := (widest.Start + widest.End) / 2
		if was := cmp.Or(former.find(p.name), former.ownerOf(middle)); was != nil {
			p.run, p.loading = was.run, was.loading
		}
	}
	return t
}

func byWidth(a, b redis.ClusterSlot) int { return (a.End - a.Start) - (b.End - b.Start) }

func isSlotRange(first, last int64) bool { return 0 <= first && first <= last && last < wire.Slots }

func (t *topology) find(name string) *primary {
	if i := slices.IndexFunc(t.primaries, func(p primary) bool { return p.name == name }); i >= 0 {
		return &t.primaries[i]
	}
	return nil
}

func (t *topology) ownerOf(slot int) *primary {
	if i := t.indexOfOwner(slot); i >= 0 {
		return &t.primaries[i]
	}
	return nil
}

func (t *topology) indexOfOwner(slot int) int {
	for i := range t.primaries { // slices.IndexFunc would copy each primary for every command
		if t.primaries[i].serves(slot) {
			return i
		}
	}
	return -1
}

func (t *topology) indexOfRun(runID string) int {
	return slices.IndexFunc(t.primaries, func(p primary) bool { return p.err == nil && p.id.RunID == runID })
}

func (t *topology) up() []primary {
	return slices.DeleteFunc(slices.Clone(t.primaries), func(p primary) bool { return p.err != nil })
}

func (t *topology) servers() (servers []eviction.Server) {
	for _, p := range t.up() {
		servers = append(servers, eviction.Server{Info: p.info, Addr: p.addr(), Slots: p.ranges()})
	}
	return servers
}

func (t *topology) isDegraded() bool {
	return slices.ContainsFunc(t.primaries, func(p primary) bool { return p.err != nil })
}

// check returns an error if the topology is unusable, because no primary is up or one server has answered for two primaries.
func (t *topology) check() error {
	var failures []error
	reached := make(map[string]bool)
	for _, p := range t.primaries {
		switch runID := p.id.RunID; {
		case p.err != nil:
			failures = append(failures, p.err)
		case reached[runID]:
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

// runOf returns the run of the single server that these primaries pose as.
func runOf(primaries []primary) string {
	runs := make([]string, len(primaries))
	for i, p := range primaries {
		runs[i] = p.run
	}
	return wire.ClusterRun(runs)
}

// isLike reports whether two topologies have the same primaries with the same run_ids, and agree on which are up.
func (t *topology) isLike(other *topology) bool {
	return runOf(t.up()) == runOf(other.up()) && t.hasRunsOf(other)
}

func (t *topology) hasRunsOf(other *topology) bool {
	return runOf(t.primaries) == runOf(other.primaries)
}

// hasJustMissed reports whether the question for a shard that was up in former has reached a replica or another wrong server.
func (t *topology) hasJustMissed(former *topology) bool {
	return slices.ContainsFunc(t.primaries, func(p primary) bool {
		was := former.ownerOf(wire.Slot(p.route))
		return p.err == errStaleSlots && was != nil && was.err == nil
	})
}

func (t *topology) youngest() primary {
	return slices.MinFunc(t.up(), func(a, b primary) int { return cmp.Compare(a.uptime(), b.uptime()) })
}

// identity returns the identity of the single server that the cluster poses as. Its run_id lists the primaries' runs, and its
// uptime is that of the youngest primary. So a restart or a failover of any primary looks like a restart of that server, but a
// slot that moves with its keys changes nothing. refusal is the youngest primary's error for a command with a key, or nil.
func (t *topology) identity(refusal error) wire.Identity {
	youngest := t.youngest()
	id := youngest.id
	id.RunID, id.History = runOf(t.primaries), t.history()
	id.WasReplica, id.HasReplica = false, false // promotions.go dates the promotion of each primary
	if id.Mode == wire.ClusterMode {
		id.Service = youngest.service(refusal)
	}
	return id
}

// history returns that of the server which the cluster poses as. It changes with each start or promotion of a primary, and is ""
// while a primary is down.
func (t *topology) history() string {
	var ids []string
	for _, p := range t.up() {
		if code := p.id.Code(); code != "" {
			ids = append(ids, p.id.RunID+code)
		}
	}
	if len(ids) < len(t.primaries) {
		return ""
	}
	slices.Sort(ids)
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(ids, ","))))
}

func (t *topology) has(info string) bool {
	return wire.RoleOf(info) != wire.Replica && t.indexOfRun(wire.RunOf(info)) >= 0
}

// outageOf returns the error for a command about a key whose primary is down, and otherwise nil.
func (t *topology) outageOf(key string) error {
	if !t.isDegraded() {
		return nil
	}
	slot := wire.Slot(key)
	if p := t.ownerOf(slot); p != nil && p.err != nil {
		return fmt.Errorf("%s %d: %w", wire.PrimaryDown, slot, wire.Explain(p.err))
	}
	return nil
}
