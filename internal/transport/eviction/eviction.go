// Package eviction tells from a server's INFO whether it is about to evict lock keys.
//
// A policy alone proves no danger: managed services evict by default, and most never fill up. A server is in danger while it
// may evict and is nearly full, or while it is evicting. That includes an LRU cache: if its other keys are read more often than a
// lock is renewed, the lock is the oldest key, and INFO does not show it.
package eviction

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	// Period is how often every server must be asked again, because its operator may turn eviction on.
	Period = 10 * time.Second

	// Freshness is how old the news of a server that may evict can be at an acquire.
	Freshness = time.Second

	fullPercent = 90
	calmTime    = Period / 2 // a shorter pause in the evictions does not pass for their end
)

// Server is one server behind a node.
type Server struct {
	Info  string           // its reply to INFO without a section
	Addr  string           // of a Cluster's primary; otherwise ""
	Slots []slotdate.Range // nil if it has all keys
}

// Book has the latest news of a node's servers. Its zero value knows of no danger. It is safe for concurrent use.
type Book struct {
	AllowsLRU bool // a server that evicts its oldest keys first is never in danger; set before the first use

	// Warn is called once, when a server is first found that may evict. It may be nil, and must not block. Set it before the first use.
	Warn   func()
	warned sync.Once

	mu       sync.Mutex // guards latest, and changes of evicting
	latest   []reading
	evicting atomic.Pointer[[]reading] // latest, or nil if no server may evict
}

// reading is what INFO has told of one server.
type reading struct {
	addr  string
	slots []slotdate.Range
	run   string
	at    clock.Instant

	mayEvict  bool
	danger    error
	evicted   int64         // keys so far
	evictedAt clock.Instant // when that number was last found to have changed; zero if never
}

// Saw replaces what is known of the servers.
func (b *Book) Saw(now clock.Instant, servers ...Server) {
	b.mu.Lock()
	defer b.mu.Unlock()
	readings := make([]reading, len(servers))
	for i, s := range servers {
		readings[i] = b.read(s, now)
	}
	b.store(readings)
}

// Update takes news of one of the servers that the Book has seen. It ignores the INFO of any other server.
func (b *Book) Update(now clock.Instant, info string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := b.indexOf(wire.RunOf(info)); i >= 0 {
		readings := slices.Clone(b.latest)
		readings[i] = b.read(Server{Info: info, Addr: readings[i].addr, Slots: readings[i].slots}, now)
		b.store(readings)
	}
}

func (b *Book) store(readings []reading) {
	b.latest = readings
	if slices.ContainsFunc(readings, func(r reading) bool { return r.mayEvict }) {
		b.evicting.Store(&readings)
		if b.Warn != nil {
			b.warned.Do(b.Warn)
		}
	} else {
		b.evicting.Store(nil)
	}
}

func (b *Book) indexOf(run string) int {
	return slices.IndexFunc(b.latest, func(r reading) bool { return r.run == run })
}

// MayEvict reports whether a server may evict, so that an acquire needs fresh news.
func (b *Book) MayEvict() bool { return b.evicting.Load() != nil }

// IsStale reports whether the news of a server that may evict is older than Freshness.
func (b *Book) IsStale(now clock.Instant) bool {
	servers := b.evicting.Load()
	return servers != nil && slices.ContainsFunc(*servers, func(r reading) bool { return r.mayEvict && now.Since(r.at) >= Freshness })
}

// Danger returns why a key may be evicted, or nil. For the key "", all servers must be in danger.
func (b *Book) Danger(prefix, key string) (why error) {
	servers := b.evicting.Load()
	if servers == nil {
		return nil
	}
	for _, r := range *servers {
		if key == "" || r.slots == nil || slotdate.Contains(r.slots, wire.Slot(prefix+key)) {
			if why = r.danger; why == nil {
				break
			}
		}
	}
	return why
}

// AnyDanger is Danger for a key on the first server that has one.
func (b *Book) AnyDanger() (why error) {
	if servers := b.evicting.Load(); servers != nil {
		for _, r := range *servers {
			why = cmp.Or(why, r.danger)
		}
	}
	return why
}

// read judges a server by its INFO, and by the former reading of the same run. The caller holds b.mu.
func (b *Book) read(s Server, now clock.Instant) reading {
	r := reading{addr: s.Addr, slots: s.Slots, run: strings.Clone(wire.RunOf(s.Info)), at: now, evicted: wire.InfoNumber(s.Info, "evicted_keys")}
	if i := b.indexOf(r.run); i >= 0 {
		r.evictedAt = b.latest[i].evictedAt
		if r.evicted > 0 && r.evicted != b.latest[i].evicted { // it is lower after CONFIG RESETSTAT
			r.evictedAt = now
		}
	}
	policy := wire.InfoField(s.Info, "maxmemory_policy")
	if policy == "noeviction" || b.AllowsLRU && isLRU(policy) {
		return r
	}
	// A service may hide its policy, or enforce a limit that it does not tell. Its evictions still show what it does.
	hasEvicted := r.evictedAt != clock.Instant{}
	r.mayEvict = hasEvicted || evicts(policy) && wire.InfoField(s.Info, "maxmemory") != "0"
	used, limit := wire.InfoNumber(s.Info, "used_memory")-wire.InfoNumber(s.Info, "mem_not_counted_for_evict"), Limit(s.Info)
	switch {
	case r.mayEvict && limit > 0 && float64(used) >= float64(limit)*fullPercent/100:
		r.danger = refusal(s.Addr, "nearly full", policy)
	case hasEvicted && now.Since(r.evictedAt) < calmTime:
		r.danger = refusal(s.Addr, "evicting", policy)
	}
	return r
}

// evicts reports whether a policy is known to evict. Dragonfly has only one such policy, which it calls "eviction".
func evicts(policy string) bool {
	return strings.HasPrefix(policy, "volatile-") || strings.HasPrefix(policy, "allkeys-") || policy == "eviction"
}

// isLRU reports whether a policy evicts the keys first that were least recently used or modified.
func isLRU(policy string) bool {
	return strings.HasSuffix(policy, "-lru") || strings.HasSuffix(policy, "-lrm")
}

// Limit returns how many bytes a server may use by its INFO. The result is not positive if INFO tells no limit. Azure counts two
// reservations into maxmemory that keys cannot use.
func Limit(info string) int64 {
	return wire.InfoNumber(info, "maxmemory") - wire.InfoNumber(info, "maxmemory_reservation") - wire.InfoNumber(info, "maxfragmentationmemory_reservation")
}

func refusal(addr, state, policy string) error {
	who, cause, choice := "it", "it", ""
	if addr != "" {
		who = "its primary " + addr
	}
	if policy != "" {
		cause = fmt.Sprintf("maxmemory-policy %.20q", policy)
	}
	if isLRU(policy) {
		choice = fmt.Sprintf(", or use %v for locks that only save work", phrase.GuardBrief)
	}
	return wire.Mark(fmt.Errorf("%s has no vote while it is %s, because %s can evict held locks: "+
		"raise maxmemory, or give locks a server with noeviction%s", who, state, cause, choice), wire.ErrFull)
}
