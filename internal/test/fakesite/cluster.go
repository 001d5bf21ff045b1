package fakesite

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	peers "github.com/alicebob/miniredis/v2/server"

	"github.com/redlock-go/redlock/internal/wire"
)

// Ranges is the number of the parts, of equal width, in which slots move.
const Ranges = 12

const (
	width      = (wire.Slots + Ranges - 1) / Ranges
	rejoinTime = 2 * time.Second // for which a primary refuses keys after its start
	forever    = 1000 * time.Hour
)

// RangeOf returns the range with the key's slot.
func RangeOf(key string) int { return wire.Slot(key) / width }

// KeyIn returns a key in the range r.
func KeyIn(r int, name string) string { return "{" + wire.KeyIn(r*width+width/2) + "}" + name }

// Member is what a server has only in a Cluster. It is guarded by site.mu.
type Member struct {
	Name     string // the address that the other servers tell for it
	OwnName  string // the address that it tells for itself, if that is another
	Exports  int    // how often it has run MIGRATE
	IsParted bool   // it has not heard from most primaries for the cluster-node-timeout

	asks          int // how often it has answered ASK
	hasLeft       bool
	rejoinsAt     time.Time
	belief        *layout // its outdated map, or nil
	believesUntil time.Time
	asking        map[*peers.Peer]bool // the clients whose latest command was ASKING
}

// layout is a map of the slots.
type layout [Ranges]struct{ primary, replica entry }

// entry is a server in a map. It is zero for a replica that is not listed.
type entry struct {
	server *Server
	addr   string
}

// view returns the server's map. The caller holds site.mu.
func (v *Server) view() *layout {
	if v.belief != nil && time.Now().Before(v.believesUntil) {
		return v.belief
	}
	enter := func(member *Server) entry {
		if member == v {
			return entry{v, cmp.Or(v.OwnName, v.Name)}
		}
		return entry{member, member.Name}
	}
	var l layout
	for r, sh := range v.site.Owners {
		l[r].primary = enter(sh.Primary)
		if sh.Replica.Role == Replica {
			l[r].replica = enter(sh.Replica)
		}
	}
	return &l
}

// believe makes the server keep its present map for at least d. The caller holds site.mu.
func (v *Server) believe(d time.Duration) {
	if until := time.Now().Add(d); v.belief == nil || until.After(v.believesUntil) {
		v.belief, v.believesUntil = v.view(), until
	}
}

// Lag keeps the server from hearing of changes in the Cluster for d, unless it takes part in one.
func (v *Server) Lag(d time.Duration) { v.site.Locked(func() { v.believe(d) }) }

// isClusterDown needs site.mu.
func (v *Server) isClusterDown() bool {
	s := v.site
	isDeposed := v.Role == Primary && s.shardOf(v) != nil && s.shardOf(v).Primary != v // so it hears of no failure either
	return s.Failed > 0 && !isDeposed || v.IsParted
}

// isRejoining needs site.mu.
func (v *Server) isRejoining() bool {
	return v.site.Kind == Cluster && v.Role == Primary && time.Now().Before(v.rejoinsAt)
}

// keysOf returns the keys of a command that a Locker sends.
func keysOf(args []string) []string {
	switch command := args[0]; {
	case isScript(command):
		n, _ := strconv.Atoi(args[2]) // the script's run reports a wrong number
		return args[3 : 3+n]
	case command == "MGET" || command == "DEL" || command == "EXISTS":
		return args[1:]
	case isWrite(command) || command == "GET" || command == "PTTL":
		return args[1:2]
	}
	return nil
}

// redirect returns the error with which a member of a Cluster turns a command away, or "".
func (v *Server) redirect(c *peers.Peer, args []string) string {
	s, keys := v.site, keysOf(args)
	if s.Kind != Cluster {
		return ""
	}
	missing := len(slices.DeleteFunc(slices.Clone(keys), v.Server().Exists))
	s.mu.Lock()
	defer s.mu.Unlock()
	wasAsking := v.asking[c]
	v.asking[c] = args[0] == "ASKING"
	if len(keys) == 0 {
		return ""
	}
	slot := wire.Slot(keys[0])
	owner, importer := v.view()[slot/width].primary, s.Importers[slot/width]
	isImporting := wasAsking && importer != nil && v == importer.Primary
	isExporting := v == owner.server && importer != nil
	switch {
	case v.hasLeft:
		return "CLUSTERDOWN Hash slot not served"
	case slices.ContainsFunc(keys, func(key string) bool { return wire.Slot(key) != slot }):
		return "CROSSSLOT Keys in request don't hash to the same slot"
	case v.isClusterDown(), v.isRejoining():
		return "CLUSTERDOWN The cluster is down"
	case isExporting && missing == len(keys):
		v.asks++
		return fmt.Sprintf("ASK %d %s", slot, importer.Primary.Name)
	case (isExporting || isImporting) && missing > 0 && len(keys) > 1:
		return "TRYAGAIN Multiple keys request during rehashing of slot"
	case v == owner.server, isImporting:
		return ""
	}
	return fmt.Sprintf("MOVED %d %s", slot, owner.addr)
}

// slots returns the reply to CLUSTER SLOTS. The caller holds site.mu.
func (v *Server) slots() wire.Value {
	if v.hasLeft {
		return list()
	}
	var spans []wire.Value
	for r, owners := range v.view() {
		span := list(number(r*width), number(min((r+1)*width, wire.Slots)-1))
		for _, e := range []entry{owners.primary, owners.replica} {
			if host, digits, err := net.SplitHostPort(e.addr); err == nil {
				port, _ := strconv.Atoi(digits) // all addresses here have one
				span.List = append(span.List, list(text(host), number(port), text(e.server.id)))
			}
		}
		spans = append(spans, span)
	}
	return list(spans...)
}

// broadcast passes a message on to the other members of a Cluster, or else to the replica. The caller holds site.mu.
func (v *Server) broadcast(channel, message string) {
	for _, sh := range v.site.Shards {
		for _, other := range []*Server{sh.Primary, sh.Replica} {
			if other != v && (v.site.Kind == Cluster || v == sh.Primary) {
				v.site.gossip.Go(func() { other.Server().Publish(channel, message) })
			}
		}
	}
}

// BeginMove makes the owner of a range answer ASK for the keys that it lacks.
func (s *Site) BeginMove(r int, to *Shard) { s.Locked(func() { s.Importers[r] = to }) }

// MoveKeys moves up to n keys of a range that is moving, like MIGRATE.
func (s *Site) MoveKeys(r, n int) {
	var from, to *Server
	s.Locked(func() {
		from, to = s.Owners[r].Primary, s.Importers[r].Primary
		from.Exports++
	})
	keys := slices.DeleteFunc(from.Server().Keys(), func(key string) bool { return RangeOf(key) != r })
	keys = keys[:min(n, len(keys))]
	copyKeys(from, to, keys)
	for _, key := range keys {
		from.Server().Del(key)
	}
}

// EndMove moves the last keys of a range, and gives it to its importer.
func (s *Site) EndMove(r int) {
	s.MoveKeys(r, wire.Slots)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Owners[r].Primary.belief, s.Importers[r].Primary.belief = nil, nil
	s.Owners[r], s.Importers[r] = s.Importers[r], nil
}

// Remove takes a shard without slots out of the Cluster. Its servers keep running.
func (s *Site) Remove(sh *Shard) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sh.Primary.hasLeft, sh.Replica.hasLeft = true, true
	s.Shards = slices.DeleteFunc(s.Shards, func(other *Shard) bool { return other == sh })
}

// Relocate gives a server that has crashed another address. It goes on telling the former one, which leads nowhere.
func (s *Site) Relocate(v *Server, addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.routes, v.Name)
	s.routes[addr], v.Name, v.OwnName = v, addr, v.Name
}
