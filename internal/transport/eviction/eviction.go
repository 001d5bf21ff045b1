// Package eviction tells from a server's INFO whether it is about to evict lock keys.
//
// A policy alone proves no danger: managed services evict by default, and most never fill up. A server is in danger while it
// may evict, and is nearly full or has evicted since it was last asked. But a cache is always full, and under LRU it evicts all
// older keys before a lock. So LRU is exempt while it has many such keys, and needs long to use them up.
package eviction

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// Period is how often a server that may evict must be asked again.
const Period = 10 * time.Second

const (
	fullPercent = 90
	manyKeys    = 1000 // LRU picks the oldest of five samples, which among fewer keys is too often a lock
	manyLives   = 10   // how many lives of a lock the evictable keys must last, because of those samples too

	shortestSpan = Period / 2 // over less time, as between two connections, a pause in the evictions would pass for their end
)

// Server is one server behind a node.
type Server struct {
	Info  string           // its default sections of INFO
	Addr  string           // of a Cluster's primary; otherwise ""
	Slots []slotdate.Range // nil if it has all keys
}

// Book has the latest news of a node's servers. Its zero value knows of no danger. It is safe for one writer and many readers.
type Book struct {
	servers atomic.Pointer[[]reading] // nil if none may evict
}

// reading is what INFO has told of one server.
type reading struct {
	addr   string
	slots  []slotdate.Range
	run    string
	policy string
	isFull bool
	keys   int64 // that the policy may evict

	evicted    int64 // keys so far, at countedAt
	countedAt  clock.Instant
	isEvicting bool
	rate       float64 // evicted keys a second: lately, or at first since the server's start
}

// Saw replaces what is known of the servers.
func (b *Book) Saw(now clock.Instant, servers ...Server) {
	readings := make([]reading, len(servers))
	for i, s := range servers {
		readings[i] = read(s, now)
		if former := b.find(readings[i].run); former != nil {
			readings[i].follow(former)
		}
	}
	if slices.ContainsFunc(readings, reading.mayEvict) {
		b.servers.Store(&readings)
	} else {
		b.servers.Store(nil)
	}
}

func (b *Book) find(run string) *reading {
	if servers := b.servers.Load(); servers != nil {
		if i := slices.IndexFunc(*servers, func(r reading) bool { return r.run == run }); i >= 0 {
			return &(*servers)[i]
		}
	}
	return nil
}

// MayEvict reports whether a server has a policy that evicts, so that the Book needs news in each Period.
func (b *Book) MayEvict() bool { return b.servers.Load() != nil }

// Danger returns why a key that must live so long may be evicted, or nil. For the key "", all servers must be in danger.
func (b *Book) Danger(prefix, key string, life time.Duration) (why error) {
	servers := b.servers.Load()
	if servers == nil {
		return nil
	}
	for _, r := range *servers {
		if key == "" || r.slots == nil || r.serves(wire.Slot(prefix+key)) {
			if why = r.danger(life); why == nil {
				break
			}
		}
	}
	return why
}

// AnyDanger is Danger for a key on the first server that has one.
func (b *Book) AnyDanger(life time.Duration) (why error) {
	if servers := b.servers.Load(); servers != nil {
		for _, r := range *servers {
			why = cmp.Or(why, r.danger(life))
		}
	}
	return why
}

func read(s Server, now clock.Instant) reading {
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(wire.InfoField(s.Info, name), 10, 64) // what a server does not tell shows no danger
		return n
	}
	r := reading{addr: s.Addr, slots: s.Slots, run: strings.Clone(wire.RunOf(s.Info)), evicted: number("evicted_keys"), countedAt: now}
	r.policy = strings.Clone(wire.InfoField(s.Info, "maxmemory_policy"))
	used, limit := number("used_memory")-number("mem_not_counted_for_evict"), number("maxmemory")
	r.isFull = limit > 0 && float64(used) >= float64(limit)*fullPercent/100
	r.rate = float64(r.evicted) / float64(max(1, number("uptime_in_seconds")))
	for line := range strings.Lines(s.Info) {
		var db, all, expiring int64
		if !strings.HasPrefix(line, "db") {
			continue
		}
		_, _ = fmt.Sscanf(line, "db%d:keys=%d,expires=%d", &db, &all, &expiring)
		if strings.HasPrefix(r.policy, "volatile-") {
			all = expiring
		}
		r.keys += all
	}
	return r
}

// follow takes the recent rate of evictions from a former reading of the same run.
func (r *reading) follow(former *reading) {
	evicted, span := r.evicted-former.evicted, r.countedAt.Since(former.countedAt)
	if evicted < 0 { // after CONFIG RESETSTAT
		evicted = r.evicted
	}
	r.isEvicting, r.rate = evicted > 0, float64(evicted)/max(span, shortestSpan).Seconds()
	if span < shortestSpan {
		r.isEvicting, r.rate = r.isEvicting || former.isEvicting, max(r.rate, former.rate)
		r.evicted, r.countedAt = former.evicted, former.countedAt
	}
}

func (r reading) mayEvict() bool {
	return strings.HasPrefix(r.policy, "volatile-") || strings.HasPrefix(r.policy, "allkeys-")
}

func (r reading) serves(slot int) bool {
	return slices.ContainsFunc(r.slots, func(s slotdate.Range) bool { return s.First <= slot && slot <= s.Last })
}

func (r reading) danger(life time.Duration) error {
	isCache := strings.HasSuffix(r.policy, "-lru") && r.keys >= manyKeys
	if !r.mayEvict() || !r.isFull && !r.isEvicting || isCache && float64(r.keys) >= r.rate*manyLives*life.Seconds() {
		return nil
	}
	who, what := "it", "held locks: "
	if r.addr != "" {
		who = "its primary " + r.addr
	}
	if isCache {
		what = fmt.Sprintf("a lock within %v: shorten the TTL or hold, ", life)
	}
	return fmt.Errorf("%s has no vote while it is nearly full, because maxmemory-policy %.20q can evict %s"+
		"raise maxmemory, or give locks a server with noeviction", who, r.policy, what)
}
