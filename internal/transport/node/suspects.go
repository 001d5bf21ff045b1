package node

import (
	"errors"
	"hash/maphash"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	suspectPeriod = time.Minute // how long a key is suspected of making a go-redis hook stop pipelines
	maxSuspects   = 1 << 14     // when this many keys are suspects, all are forgotten, to limit memory
	maxHeldUp     = 3           // how many pipelines for one key may be stuck in the client
	maxAllHeldUp  = 12          // how many pipelines may be stuck in the client for all suspected keys together
	oneClass      = 0           // a special group.width: each pipeline has one key, and calls of only one Class
)

var errHeldUp = errors.New("earlier commands are still held up in the client, probably by a hook")

// keyID identifies the keys of a call. It is a hash to save memory, since a key that a go-redis hook refuses may be huge.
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

func (r *request) keys() []string {
	switch {
	case r.cmd.Args != nil:
		return wire.KeysOf(r.cmd.Args)
	case r.cmd.Own():
		return []string{r.cmd.Set.Key.(string)}
	}
	return []string{r.cmd.Release.Key.(string)}
}

// suspects holds the keys that a hook of the client may refuse or hold up. A key becomes a suspect when a hook stops a pipeline with
// that key, and stays a suspect across reconnections. lane.go searches them for the culprit. The type is safe for concurrent use.
type suspects struct {
	mu     sync.Mutex // guards all other fields
	byKey  map[keyID]suspect
	until  clock.Instant // when the last suspicion expires, so that byKey can be dropped
	budget int           // the search for a culprit ends once this many more pipelines of suspects have succeeded
	open   []keyID       // the pipelines of suspects that are still in the client: for each, its only key, or 0 if it has several
}

type suspect struct {
	group
	until   clock.Instant // when the key stops being a suspect, unless a hook stops another pipeline with the key
	classes uint8         // a bit for each Class of call that a hook has stopped for this key, and has not let through since
}

// group says how a suspect is sent. Only keys with equal groups share a pipeline.
type group struct {
	width     int  // how many keys the pipeline may have
	isCulprit bool // a pipeline with only this key was stopped, so no other key can be the cause
}

var cleared = group{width: maxBatch}

// add makes suspects of the keys of a stopped pipeline. From now on each is sent alone, or in one of about four groups if there
// are more than maxAlone. add reports whether all calls have the same key and Class, so that they cannot be split further.
func (s *suspects) add(calls []request, maxAlone int, now clock.Instant) (areAlike bool) {
	classes, width := make(map[keyID]uint8), 1
	for _, r := range calls {
		classes[r.keyID()] |= 1 << r.call.Class
	}
	if len(classes) > maxAlone {
		width <<= bits.Len(uint(len(classes)-1) / 4) // about a quarter of the keys; a power of two, so that more groups are equal
	} else if len(classes) == 1 {
		width = oneClass
		areAlike = bits.OnesCount8(classes[calls[0].keyID()]) == 1
		// A lock with several keys has one ID for them all. But its debts are paid key by key, so each key needs its own entry too.
		if calls[0].call.Key == AnyKey {
			for _, key := range calls[0].keys() {
				classes[keyID(maphash.String(keySeed, wire.KeyOf(key)))] |= 1 << Release
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey == nil || len(s.byKey) >= maxSuspects {
		s.byKey = make(map[keyID]suspect)
	}
	s.until = now.Add(suspectPeriod)
	for id, stopped := range classes {
		was := s.byKey[id]
		s.byKey[id] = suspect{group{width, was.isCulprit || width == oneClass}, s.until, was.classes | stopped}
	}
	if !areAlike {
		s.budget = 2 * maxSingles // enough for up to maxSingles keys to send a rollback and a new acquire, each alone
	}
	return areAlike
}

// acquit notes that these calls were answered. A key stops being a suspect once each Class that was stopped has got through.
func (s *suspects) acquit(calls []request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.budget = max(0, s.budget-1)
	for _, r := range calls {
		k := s.byKey[r.keyID()]
		k.classes &^= 1 << r.call.Class
		if k.classes == 0 {
			delete(s.byKey, r.keyID())
		} else {
			s.byKey[r.keyID()] = k
		}
	}
}

// merge ends the search for a culprit, because the failure seems to lie with the server and not with a key. Suspects then
// share large pipelines again until the next [suspects.add], but known culprits never share one with other suspects.
func (s *suspects) merge() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.budget = 0
}

// groupOf returns the group of a key, or [cleared] if its calls may go in ordinary pipelines. Once [maxAllHeldUp] pipelines are
// stuck in the client, lanes can send no more. A key then stays a suspect only if it is alone in one of these stuck pipelines.
func (s *suspects) groupOf(id keyID, now clock.Instant) group {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch k, found := s.byKey[id]; {
	case slices.Contains(s.open, id):
		return group{oneClass, true}
	case !found || k.until.Over(now) || len(s.open) == maxAllHeldUp:
		return cleared
	case s.budget == 0:
		return group{maxChunk, k.isCulprit}
	default:
		return k.group
	}
}

// count returns how many keys are suspects, including expired suspects, and how many pipelines of suspects are still in the client.
func (s *suspects) count(now func() clock.Instant) (keys, open int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey != nil && s.until.Over(now()) {
		s.byKey = nil
	}
	return len(s.byKey), len(s.open)
}

// has reports whether the calls with this [Call.Key] go to a lane. It is false for [AnyKey].
func (s *suspects) has(key string, now func() clock.Instant) bool {
	keys, _ := s.count(now)
	return keys > 0 && key != AnyKey && s.groupOf(keyID(maphash.String(keySeed, key)), now()) != cleared
}

// enter adds a pipeline to s.open until [suspects.leave]. If too many are stuck in the client, it returns an error instead.
func (s *suspects) enter(id keyID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := slices.DeleteFunc(slices.Clone(s.open), func(other keyID) bool { return other != id || id == 0 })
	isFull := len(s.open) == maxAllHeldUp
	if len(own) == maxHeldUp || len(own) > 0 && isFull {
		return pipeline.HookError{Err: errHeldUp, Unsent: true}
	}
	if isFull {
		return errHeldUp // not a HookError, so the connection ends; the next one sends these calls in ordinary pipelines
	}
	s.open = append(s.open, id)
	return nil
}

func (s *suspects) leave(id keyID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.open, id)
	s.open = slices.Delete(s.open, i, i+1)
}
