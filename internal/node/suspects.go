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
	suspectTimeouts = 2           // node timeouts for which the keys of a failed pipeline are suspects
	culpritPeriod   = time.Minute // … and a key whose own pipeline has failed
	maxSuspects     = 1 << 14     // all are forgotten beyond this number
	maxHeldUp       = 3           // pipelines of one key that may be stuck in the client
)

// keyID stands for the keys of a call. It is a hash, because a hook may have refused them for their length.
type keyID uint64

var keySeed = maphash.MakeSeed()

// keyID is the same for all commands of one lock.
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

// keys returns those that the command declares.
func (r *request) keys() []string {
	switch {
	case r.cmd.Args != nil:
		return wire.KeysOf(r.cmd.Args)
	case r.cmd.Own():
		return []string{r.cmd.Set.Key.(string)}
	}
	return []string{r.cmd.Release.Key.(string)}
}

// suspects are the keys that a hook of the client may refuse or hold up. They outlive the bridge that met the trouble.
// The methods are safe for concurrent use.
type suspects struct {
	exist atomic.Bool  // false while there are none, so that the usual batch needs no mutex
	open  atomic.Int32 // their pipelines that are in the client

	mu    sync.Mutex
	byKey map[keyID]suspect
	until clock.Instant // the latest of all
}

type suspect struct {
	until clock.Instant
	open  int // its pipelines that are in the client; it stays a suspect meanwhile
}

// add makes the keys of these requests suspects up to until, at least.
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

// update changes the entry of a key, which it makes if there is none. The caller holds s.mu.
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

// remain reports whether there may be suspects, and frees their memory once there are none.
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

// enter counts a pipeline of a key until leave. It returns false instead if too many are stuck in the client.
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
