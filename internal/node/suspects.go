package node

import (
	"hash/maphash"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	suspectTimeouts = 2           // how long the keys of a failed pipeline stay suspects, in node timeouts
	culpritPeriod   = time.Minute // how long a key stays a suspect after a pipeline with only this key has failed
	maxSuspects     = 1 << 14     // at this many suspects, all that have no pipeline in the client are forgotten
	maxHeldUp       = 3           // how many pipelines for one key may be stuck in the client
)

// keyID identifies the keys of a call. It is a hash, because a hook may have refused the keys for being too long.
type keyID uint64

var keySeed = maphash.MakeSeed()

// keyID returns the ID of the request's keys, which is the same for all commands of one lock.
func (r *request) keyID() keyID {
	name := r.call.Key
	if name == AnyKey {
		for _, key := range r.keys() {
			if !strings.HasSuffix(key, wire.FenceSuffix) {
				name += key
			}
		}
	}
	return keyID(maphash.String(keySeed, name))
}

// keys returns the keys that the request's command declares.
func (r *request) keys() []string {
	switch {
	case r.cmd.Args != nil:
		return wire.KeysOf(r.cmd.Args)
	case r.cmd.Own():
		return []string{r.cmd.Set.Key.(string)}
	}
	return []string{r.cmd.Release.Key.(string)}
}

// suspects holds the keys that a hook of the client may refuse or hold up. A key stays a suspect after the end of the
// bridge on which its pipeline failed. The methods are safe for concurrent use.
type suspects struct {
	exist atomic.Bool  // false while there are no suspects, so that the usual batch needs no mutex
	open  atomic.Int32 // how many pipelines of suspects are in the client

	mu    sync.Mutex
	byKey map[keyID]suspect
	until clock.Instant // the latest until of any suspect
}

type suspect struct {
	until clock.Instant
	open  int // how many of the key's pipelines are in the client; the key stays a suspect while there are any
}

// add makes the keys of these requests suspects, at least until the given instant.
func (s *suspects) add(requests []request, until clock.Instant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.byKey) >= maxSuspects {
		maps.DeleteFunc(s.byKey, func(_ keyID, k suspect) bool { return k.open == 0 })
	}
	for i := range requests {
		s.update(requests[i].keyID(), func(k *suspect) { k.until = clock.Later(k.until, until) })
	}
	s.until = clock.Later(s.until, until)
}

// update applies change to the entry of a key, and first creates the entry if it is missing. The caller holds s.mu.
func (s *suspects) update(id keyID, change func(*suspect)) {
	if s.byKey == nil {
		s.byKey = make(map[keyID]suspect)
		s.exist.Store(true)
	}
	k := s.byKey[id]
	change(&k)
	s.byKey[id] = k
}

func (s *suspects) has(id keyID, now clock.Instant) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	k, found := s.byKey[id]
	return found && (k.open > 0 || !k.until.Over(now))
}

// remain reports whether there may be suspects. Once all suspicions have expired, it frees the map.
func (s *suspects) remain(now func() clock.Instant) bool {
	if !s.exist.Load() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open.Load() == 0 && s.until.Over(now()) {
		s.byKey = nil
		s.exist.Store(false)
	}
	return s.byKey != nil
}

// enter counts a pipeline for a key as being in the client, until leave is called. If [maxHeldUp] pipelines for the key
// are in the client already, enter counts nothing and returns false.
func (s *suspects) enter(id keyID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey[id].open >= maxHeldUp {
		return false
	}
	s.update(id, func(k *suspect) { k.open++ })
	s.open.Add(1)
	return true
}

func (s *suspects) leave(id keyID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.update(id, func(k *suspect) { k.open-- })
	s.open.Add(-1)
}
