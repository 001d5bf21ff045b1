package slotdate_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// This file is a model of a Cluster, which knows where each lock really is.

const (
	ttl       = 20 * time.Second
	allowance = ttl / 100
	noHistory = "0000"
)

var epoch = time.Date(2001, 1, 1, 0, 0, 0, 0, time.UTC)

type server struct {
	run, history, formerHistory string
	started                     time.Duration
	ahead                       time.Duration // its clock
	stats                       map[string]int
}

type shard struct {
	primary  *server
	replicas [2]*server
	isSilent bool
}

type slot struct {
	owner  *shard
	target *shard // of the move that is under way, or nil
}

type lock struct {
	slot    *slot
	on      *shard // nil if the key is gone
	stored  time.Duration
	until   time.Duration // its holder trusts it for so long
	expires time.Duration // by the clock of its server
}

type cluster struct {
	now        time.Duration
	shards     []*shard
	slots      []*slot
	locks      []*lock
	names      int
	hidesStats bool
	harmed     func(k *lock) // is called before a lock is lost, is cut off from its slot, or gets a faster clock
	granted    func(s *slot, by *server)
}

// newCluster returns three old shards, of which shard i has the slots i and i+3, and a fourth without slots.
func newCluster() *cluster {
	c := &cluster{now: -time.Hour, harmed: func(*lock) {}, granted: func(*slot, *server) {}}
	for range 4 {
		s := &shard{primary: new(server), replicas: [2]*server{{}, {}}}
		for _, m := range []*server{s.primary, s.replicas[0], s.replicas[1]} {
			c.boot(m)
		}
		c.shards = append(c.shards, s)
	}
	for i := range 6 {
		c.slots = append(c.slots, &slot{owner: c.shards[i%3]})
	}
	c.now = 0
	return c
}

func (c *cluster) newName() string {
	c.names++
	return fmt.Sprint("id", c.names)
}

func (c *cluster) boot(m *server) {
	*m = server{
		run: c.newName(), history: c.newName(), formerHistory: noHistory,
		started: c.now, ahead: m.ahead, stats: map[string]int{},
	}
}

func (c *cluster) info(m *server) string {
	var b strings.Builder
	fmt.Fprintf(&b, "run_id:%s\r\nmaster_replid:%s\r\nmaster_replid2:%s\r\n", m.run, m.history, m.formerHistory)
	fmt.Fprintf(&b, "uptime_in_seconds:%d\r\n", c.now/time.Second-m.started/time.Second)
	fmt.Fprintf(&b, "server_time_usec:%d\r\n", epoch.Add(c.now+m.ahead).UnixMicro())
	if !c.hidesStats {
		b.WriteString("# Errorstats\r\n# Commandstats\r\n")
		for _, name := range slices.Sorted(maps.Keys(m.stats)) {
			fmt.Fprintf(&b, "%s:calls=%d\r\n", name, m.stats[name])
		}
	}
	return b.String()
}

// serve returns the shard that runs a command for a key that the owner of its slot lacks.
func (s *slot) serve() *shard {
	if s.target == nil {
		return s.owner
	}
	s.owner.primary.stats["errorstat_ASK"]++
	return s.target
}

// acquire stores a lock. The clocks' rates are as bad as they may be, which leaves a quarter of the allowance.
func (c *cluster) acquire(s *slot) {
	on := s.serve()
	c.granted(s, on.primary)
	c.locks = append(c.locks, &lock{
		slot: s, on: on, stored: c.now, until: c.now + ttl - allowance/4, expires: c.now + on.primary.ahead + ttl,
	})
}

// isLost reports whether the Cluster would grant a lock that is held.
func (c *cluster) isLost(k *lock) bool {
	isFound := k.on != nil && (k.on == k.slot.owner || k.on == k.slot.target) && c.now+k.on.primary.ahead < k.expires
	return c.now < k.until && !isFound
}

func (c *cluster) dropKeys(s *shard) {
	for _, k := range c.locks {
		if k.on == s {
			c.harmed(k)
			k.on = nil
		}
	}
}

func (c *cluster) restart(s *shard) {
	c.dropKeys(s)
	c.boot(s.primary)
}

// outcome is the way in which a failover goes. All but the first lose keys.
type outcome int

const (
	lossless           outcome = iota
	fullSync                   // the former primary has writes that its successor lacks
	cutOff                     // it does not hear of the failover
	restartsInThePast          // it comes back from a snapshot, from which it can continue
	followsAnotherHeir         // both replicas are promoted, and it follows the one that has its writes but loses
	outcomes
)

// failOver promotes replica i, and has the former primary take its place.
func (c *cluster) failOver(s *shard, i int, how outcome) {
	former, next := s.primary, s.replicas[i]
	for _, k := range c.locks {
		isExported := k.slot.owner == s && k.on != s && k.on != nil
		if isExported || k.on == s && next.ahead > former.ahead {
			c.harmed(k)
		}
	}
	for _, moving := range c.slots {
		if moving.owner == s {
			moving.target = nil // a replica knows nothing of a move
		}
	}
	if how != lossless {
		c.dropKeys(s)
	}
	s.primary, s.replicas[i] = next, former
	next.history, next.formerHistory = c.newName(), former.history
	switch how {
	case restartsInThePast:
		c.boot(former)
		former.history, former.formerHistory = next.history, next.formerHistory
	case lossless:
		former.history, former.formerHistory = next.history, next.formerHistory
	case fullSync:
		former.history, former.formerHistory = next.history, noHistory
	case followsAnotherHeir:
		former.history, former.formerHistory = c.newName(), next.formerHistory
	default:
	}
}

// carry takes the keys of a slot to another shard, with the time that they have left, and returns their number.
func (c *cluster) carry(s *slot, from, to *shard) (keys int) {
	for _, k := range c.locks {
		if k.slot == s && k.on == from && c.now < k.until {
			k.on = to
			k.expires += to.primary.ahead - from.primary.ahead
			keys++
		}
	}
	return keys
}

func (c *cluster) migrate(s *slot, from, to *shard) {
	if c.carry(s, from, to) > 0 {
		from.primary.stats["cmdstat_migrate"]++
	}
}

func (c *cluster) callOff(s *slot) {
	if s.target != nil {
		c.migrate(s, s.target, s.owner)
		s.target = nil
	}
}

// method is a way to move a slot.
type method int

const (
	byHand method = iota
	byTool
	atomicInValkey
	atomicInRedis
	methods
)

// move gives a slot to another shard, or ends the move to that shard.
func (c *cluster) move(s *slot, to *shard, by method) {
	switch by {
	case byTool:
		s.owner.primary.stats["cmdstat_cluster|getkeysinslot"]++
	case atomicInValkey:
		s.owner.primary.stats["cmdstat_cluster|migrateslots"]++
		c.carry(s, s.owner, to)
	case atomicInRedis:
		to.primary.stats["cmdstat_cluster|migration"]++
		c.carry(s, s.owner, to)
	default:
	}
	c.migrate(s, s.owner, to)
	s.owner, s.target = to, nil
}

func (c *cluster) resetStats(m *server) {
	c.names++
	m.stats = map[string]int{"cmdstat_config|resetstat": c.names}
}
