package fakesite

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/transport/address"
)

// Kind is how the servers of a site work together.
type Kind int

// These are the kinds.
const (
	Independent Kind = iota
	SentinelSet
	Cluster
)

// Site is the servers of one run, and the network that leads to them. Its methods are safe for concurrent use.
type Site struct {
	Kind      Kind
	Sentinels []*Server
	Trace     func(addr, format string, args ...any) // logs each command, with a null if miniredis answers it; may be nil

	Commands, Dials atomic.Int64 // of all clients so far
	Connections     atomic.Int64 // that neither end has closed

	t      testing.TB
	gossip sync.WaitGroup

	// mu guards the fields below, and the state of all servers and shards; see [Site.Locked]. Scripts take it while their server is
	// locked, so its holder must not call a miniredis.
	mu        sync.Mutex
	Servers   []*Server
	Shards    []*Shard       // an independent server or a Sentinel set is one shard
	Owners    [Ranges]*Shard // of the ranges of slots in a Cluster
	Importers [Ranges]*Shard // where the keys of a range go while it moves, or nil
	Failed    int            // how many primaries a Cluster has marked as failed; it is down unless that is 0
	Epoch     int            // the config-epoch, which grows with each failover

	routes  map[string]*Server // where each address leads
	sockets []*socket          // that are open or blocked
	exiting map[string]bool    // the users whose logins fail
	blocks  map[path]int       // how many calls of Block are in force
}

// Shard is a primary with its replica. After a failover, Replica is the former primary, even before it knows that.
type Shard struct{ Primary, Replica *Server }

// New starts the servers, makes URLs lead to them, and stops them at the end of the test.
func New(t testing.TB, k Kind, shards int) *Site {
	s := &Site{t: t, Kind: k, routes: make(map[string]*Server), blocks: make(map[path]int), exiting: make(map[string]bool)}
	for range shards {
		s.AddShard()
	}
	for r := range Ranges {
		s.Owners[r] = s.Shards[r*shards/Ranges]
	}
	if k == SentinelSet {
		s.addSentinels()
	}
	connect := address.Connect
	address.Connect = s.Dial
	t.Cleanup(func() {
		time.Sleep(time.Minute) // the dials of closed clients must end before the bubble does
		s.gossip.Wait()
		for _, v := range s.Servers {
			v.End()
		}
		address.Connect = connect
	})
	return s
}

// Locked calls f, which may use the fields of the site, its shards and its servers, but none of their methods.
func (s *Site) Locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *Site) addServer(r Role) *Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := newServer(s, len(s.Servers), r)
	s.Servers = append(s.Servers, v)
	s.routes[v.Addr] = v
	return v
}

// AddShard starts a primary without slots, and its replica.
func (s *Site) AddShard() *Shard {
	added := &Shard{s.addServer(Primary), s.addServer(Replica)}
	s.Locked(func() {
		added.Replica.History, added.Replica.linkedAt = added.Primary.History, added.Primary.Started()
		s.Shards = append(s.Shards, added)
	})
	return added
}

// shardOf returns nil for a Sentinel, and for a server that has left. The caller holds mu.
func (s *Site) shardOf(v *Server) *Shard {
	for _, sh := range s.Shards {
		if v == sh.Primary || v == sh.Replica {
			return sh
		}
	}
	return nil
}

// Primaries returns those of all shards.
func (s *Site) Primaries() (found []*Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sh := range s.Shards {
		found = append(found, sh.Primary)
	}
	return found
}

// AddrsOf returns the addresses that lead to these servers now, in their alphabetical order.
func (s *Site) AddrsOf(servers ...*Server) (addrs []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for addr, v := range s.routes {
		if slices.Contains(servers, v) {
			addrs = append(addrs, addr)
		}
	}
	slices.Sort(addrs)
	return addrs
}

// HomesOf returns the primaries on which a lock stores key. While its slot moves, the key is on either of two.
func (s *Site) HomesOf(key string) []*Server {
	if s.Kind != Cluster {
		return s.Primaries()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	homes := []*Server{s.Owners[RangeOf(key)].Primary}
	if importer := s.Importers[RangeOf(key)]; importer != nil {
		homes = append(homes, importer.Primary)
	}
	return homes
}

// Replicate gives the replica the keys that its primary has now. Later writes are lost in a failover.
func (s *Site) Replicate(sh *Shard) {
	var from, to *Server
	s.Locked(func() { from, to = sh.Primary, sh.Replica })
	to.Server().FlushAll()
	copyKeys(from, to, from.Server().Keys())
}

// Promote makes the replica the primary. The former primary goes on as before until [Site.Demote], and each Sentinel names it until
// [Site.Tell]. In a Sentinel set, the clients of the replica lose their connections.
func (s *Site) Promote(sh *Shard) { s.disconnectClients(s.swapRoles(sh)) }

// swapRoles returns the new primary.
func (s *Site) swapRoles(sh *Shard) *Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	former, next := sh.Primary, sh.Replica
	former.believe(forever)
	s.Epoch++
	sh.Primary, sh.Replica = next, former
	if next.Role == Replica { // Sentinels also promote a former primary that they have not demoted yet
		next.Role, next.formerHistory, next.History = Primary, next.History, next.newHistory()
	}
	if s.Kind != Cluster {
		next.Promotions++
	}
	next.belief, next.linkedAt = nil, time.Time{}
	return next
}

// Demote makes the former primary a replica of its successor. Unless the successor has all its writes, it needs a full
// synchronization, for which it empties itself. In a Sentinel set, its clients lose their connections.
func (s *Site) Demote(sh *Shard, isLossless bool) {
	var former *Server
	s.Locked(func() {
		former = sh.Replica
		former.Role, former.belief, former.linkedAt = Replica, nil, time.Now()
		former.formerHistory, former.History = "", sh.Primary.History
		if isLossless {
			former.formerHistory = sh.Primary.formerHistory
		}
		if s.Kind != Cluster {
			former.Promotions++
		}
	})
	if !isLossless {
		former.Flush()
		s.noteFullSync(sh)
	}
	s.Replicate(sh)
	s.disconnectClients(former)
}

// noteFullSync makes the replica's INFO show a full synchronization. A Locker reads that once the replica is promoted.
func (s *Site) noteFullSync(sh *Shard) {
	var primary, replica *Server
	s.Locked(func() { primary, replica = sh.Primary, sh.Replica })
	keys := len(primary.Server().Keys())
	s.Locked(func() { replica.formerHistory, replica.syncedKeys = "", keys })
}

// disconnectClients is the CLIENT KILL that Sentinels send with each change of a server's role.
func (s *Site) disconnectClients(v *Server) {
	if s.Kind == SentinelSet {
		v.Cut()
	}
}

// copyKeys copies strings and sorted sets, which are all that locks store.
func copyKeys(from, to *Server, keys []string) {
	source, target := from.Server(), to.Server()
	for _, key := range keys {
		ttl := source.TTL(key)
		target.Del(key)
		if value, err := source.Get(key); err == nil {
			_ = target.Set(key, value) // fails only for a key of another type
		}
		members, _ := source.SortedSet(key) // none for a string
		for member, score := range members {
			_, _ = target.ZAdd(key, score, member)
		}
		if ttl > 0 {
			target.SetTTL(key, ttl)
		}
	}
}
