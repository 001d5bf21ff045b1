package recovery

import (
	"fmt"
	"slices"
	"time"

	peers "github.com/alicebob/miniredis/v2/server"

	"github.com/redlock-go/redlock/internal/wire"
)

// Slots move in ranges of equal width.
const (
	ranges = 12
	width  = (wire.Slots + ranges - 1) / ranges
)

func rangeOf(key string) int { return wire.Slot(key) / width }

// keyIn returns a key in the range r.
func keyIn(r int, name string) string { return "{" + wire.KeyIn(r*width+width/2) + "}" + name }

// firstKey returns the first key of a command that a Locker sends, or "".
func firstKey(args []string) string {
	switch {
	case isScript(args[0]) && args[2] != "0":
		return args[3]
	case isWrite(args[0]) || slices.Contains([]string{"EXISTS", "GET", "PTTL"}, args[0]):
		return args[1]
	}
	return ""
}

// redirect returns the error with which a member of a Cluster turns a command away, or "".
func (v *server) redirect(c *peers.Peer, args []string) string {
	s := v.site
	s.mu.Lock()
	defer s.mu.Unlock()
	wasAsking := v.asking[c]
	v.asking[c] = args[0] == "ASKING"
	key := firstKey(args)
	if s.kind != cluster || key == "" {
		return ""
	}
	owner, importer := s.owners[rangeOf(key)].primary, s.importers[rangeOf(key)]
	switch {
	case v.hasLeft:
		return "CLUSTERDOWN Hash slot not served"
	case v == owner && importer != nil:
		return fmt.Sprintf("ASK %d %s", wire.Slot(key), importer.primary.Addr)
	case v == owner, wasAsking && importer != nil && v == importer.primary:
		return ""
	}
	return fmt.Sprintf("MOVED %d %s", wire.Slot(key), owner.Addr)
}

// slots returns the reply to CLUSTER SLOTS. The caller holds site.mu.
func (v *server) slots() wire.Value {
	if v.hasLeft {
		return list()
	}
	describe := func(member *server) wire.Value { return list(text(member.host()), number(port), text(member.id)) }
	var entries []wire.Value
	for r, sh := range v.site.owners {
		last := min((r+1)*width, wire.Slots) - 1
		entries = append(entries, list(number(r*width), number(last), describe(sh.primary), describe(sh.replica)))
	}
	return list(entries...)
}

// broadcast passes a message on to the other members of a Cluster, or else to the replica. The caller holds site.mu.
func (v *server) broadcast(channel, message string) {
	for _, sh := range v.site.shards {
		for _, other := range []*server{sh.primary, sh.replica} {
			if other != v && (v.site.kind == cluster || v == sh.primary) {
				v.site.gossip.Go(func() { other.Server().Publish(channel, message) })
			}
		}
	}
}

// move gives a range of slots to another shard. Its keys go first, and the owner redirects with ASK for the given time.
func (s *site) move(r int, to *shard, takes time.Duration) {
	from := s.owners[r]
	s.locked(func() {
		s.importers[r] = to
		from.primary.exports++
	})
	keys := slices.DeleteFunc(from.primary.Server().Keys(), func(key string) bool { return rangeOf(key) != r })
	copyKeys(from.primary, to.primary, keys)
	for _, key := range keys {
		from.primary.Server().Del(key)
	}
	time.Sleep(takes)
	s.locked(func() { s.owners[r], s.importers[r], s.hasMoved[r] = to, nil, true })
}

// remove takes a shard without slots out of the Cluster. Its servers keep running.
func (s *site) remove(sh *shard) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sh.primary.hasLeft, sh.replica.hasLeft = true, true
	s.shards = slices.DeleteFunc(s.shards, func(other *shard) bool { return other == sh })
}
