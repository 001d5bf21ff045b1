package cluster

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// view is the map of slots that one server has told.
type view struct {
	addr     string
	slots    []redis.ClusterSlot
	mayClaim bool // it is a primary, and no other is known to have succeeded it
}

// shard is a primary with its slots.
type shard struct {
	name     string // its ID, or else its address
	addr     string
	slots    []slotdate.Range // in their order, and never empty
	replicas []string         // their addresses
}

func nameOf(server redis.ClusterNode) string { return cmp.Or(server.ID, server.Addr) }

// span is what a view says about some slots.
type span struct {
	slotdate.Range
	name, addr string
}

// assignSlots decides who owns each slot, although the servers disagree during a failover or a move. A slot goes to a primary that
// claims it, and failing that, to the one that most views name. So a stale map cannot lead back to a former primary. A slot
// that no view names stays with its owner in former, because a server may hear that A has stepped down before it hears that B has
// taken over. The shards are in the order of their first slots.
func assignSlots(views []view, former []shard) (shards []shard) {
	scores, replicas := scoreSpans(views, former)
	byScore := func(a, b span) int {
		return cmp.Or(scores[a]-scores[b], strings.Compare(a.name, b.name), strings.Compare(a.addr, b.addr))
	}
	owners, addrs := make([]string, wire.Slots), make(map[string]string)
	for _, s := range slices.SortedFunc(maps.Keys(scores), byScore) {
		addrs[s.name] = betterAddress(views, s.addr, addrs[s.name])
		for slot := s.First; slot <= s.Last; slot++ {
			owners[slot] = s.name
		}
	}
	for first, last := 0, 0; first < wire.Slots; first = last + 1 {
		name := owners[first]
		for last = first; last+1 < wire.Slots && owners[last+1] == name; {
			last++
		}
		if name == "" {
			continue
		}
		i := slices.IndexFunc(shards, func(s shard) bool { return s.name == name })
		if i < 0 {
			i, shards = len(shards), append(shards, shard{name: name, addr: addrs[name], replicas: replicas[name]})
		}
		shards[i].slots = append(shards[i].slots, slotdate.Range{First: first, Last: last})
	}
	return shards
}

// betterAddress chooses between two addresses of one primary, of which the views favour the first. A server that returns at another
// address with its old nodes.conf goes on announcing the former one. So the second wins if only it has answered as a primary, and
// that server does not find itself in its own map.
func betterAddress(views []view, favoured, other string) string {
	hasAnswered := func(v view) bool { return v.mayClaim && v.addr == favoured }
	isUnaware := func(v view) bool { return v.mayClaim && v.addr == other && len(rangesOf(v.slots, other)) == 0 }
	if favoured != other && !slices.ContainsFunc(views, hasAnswered) && slices.ContainsFunc(views, isUnaware) {
		return other
	}
	return favoured
}

// scoreSpans returns the weight of all that the views say, and the replicas of each primary.
func scoreSpans(views []view, former []shard) (scores map[span]int, replicas map[string][]string) {
	scores, replicas = make(map[span]int), make(map[string][]string)
	for _, s := range former {
		for _, r := range s.slots {
			scores[span{r, s.name, s.addr}] = 0
		}
	}
	for _, v := range views {
		for _, s := range v.slots {
			owner := s.Nodes[0]
			key := span{slotdate.Range{First: s.Start, Last: s.End}, nameOf(owner), owner.Addr}
			scores[key]++
			if v.mayClaim && owner.Addr == v.addr {
				scores[key] += len(views)
			}
			for _, replica := range s.Nodes[1:] {
				if !slices.Contains(replicas[key.name], replica.Addr) {
					replicas[key.name] = append(slices.Clip(replicas[key.name]), replica.Addr)
				}
			}
		}
	}
	return scores, replicas
}

// rangesOf returns the slots that a map gives to the primary at addr.
func rangesOf(slots []redis.ClusterSlot, addr string) (ranges []slotdate.Range) {
	for _, s := range slots {
		if s.Nodes[0].Addr == addr {
			ranges = append(ranges, slotdate.Range{First: s.Start, Last: s.End})
		}
	}
	return ranges
}

// keyIn returns a key in one of these slots, of which there must be some. The key begins with as much of stem as possible, because
// an ACL may forbid other keys.
func keyIn(ranges []slotdate.Range, stem string) string {
	if slotdate.Contains(ranges, wire.Slot(stem)) {
		return stem
	}
	if wire.HasTag(stem) { // no suffix could change the slot
		stem, _, _ = strings.Cut(stem, "}")
	}
	for n := 0; ; n++ {
		if key := stem + strconv.Itoa(n); slotdate.Contains(ranges, wire.Slot(key)) {
			return key
		}
	}
}
