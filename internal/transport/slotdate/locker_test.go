package slotdate_test

import (
	"cmp"
	"fmt"
	"maps"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// locker treats a model as a node treats a Cluster, and has a real guard.
type locker struct {
	cluster *cluster
	guard   *guard.Guard
	known   map[*shard]sighting // the shards that had slots at the latest look; nil before the first
	owners  map[*slot]*shard    // at the latest look at which they answered
}

// sighting is the latest answer of a shard's primary.
type sighting struct {
	run      string // "" if it has never answered
	stats    map[string]int
	isSilent bool // at the latest look
}

func newLocker(c *cluster) *locker {
	l := &locker{cluster: c, owners: map[*slot]*shard{}}
	settings := guard.Settings{Strict: true, Allowance: func(d time.Duration) time.Duration { return d / 100 }}
	l.guard = guard.New(settings, []string{"cluster"}, l.now())
	return l
}

func (l *locker) now() clock.Instant { return clock.At(epoch.Add(l.cluster.now), 0) }

func (l *locker) ask(m *server) slotdate.Server { return slotdate.ReadServer(l.cluster.info(m)) }

// look discovers the primaries, and reports whether any has answered.
func (l *locker) look() bool {
	var t slotdate.Topology
	var runs []string
	known, age := map[*shard]sighting{}, 24*time.Hour
	for _, s := range l.cluster.shards {
		seen, slots := l.known[s], l.slotsOf(s)
		switch {
		case slots == nil:
			continue
		case s.isSilent:
			t.Degraded = true
			seen.isSilent = true
		default:
			t.Primaries = append(t.Primaries, slotdate.Primary{Server: l.ask(s.primary), Name: fmt.Sprintf("%p", s.primary), Slots: slots})
			seen = sighting{run: s.primary.run, stats: maps.Clone(s.primary.stats)}
			age = min(age, l.cluster.now-s.primary.started)
			for _, r := range slots {
				l.owners[l.cluster.slots[r.First]] = s
			}
		}
		known[s] = seen
		runs = append(runs, cmp.Or(seen.run, "unmet"))
	}
	if t.Primaries == nil {
		return false
	}
	l.known = known
	l.guard.Slots(0).Saw(t, l.now())
	l.guard.Met(0, wire.Identity{RunID: wire.ClusterRun(runs), AtLeast: age, AtMost: age}, l.now(), l.now())
	return true
}

func (l *locker) slotsOf(s *shard) (slots []slotdate.Range) {
	for i, owned := range l.cluster.slots {
		if owned.owner == s {
			slots = append(slots, slotdate.Range{First: i, Last: i})
		}
	}
	return slots
}

// seesChange reports whether the check before a call would lead to a look.
func (l *locker) seesChange() bool {
	for s, seen := range l.known {
		if s.isSilent != seen.isSilent || !s.isSilent && s.primary.run != seen.run {
			return true
		}
	}
	return l.known == nil
}

// seekProofs offers every replica as a former primary, because an address may lead to the wrong server.
func (l *locker) seekProofs() {
	for _, s := range l.cluster.shards {
		successor := l.ask(s.primary)
		if run, _ := l.guard.Slots(0).Predecessor(successor); run != "" {
			for _, m := range s.replicas {
				l.guard.Slots(0).Prove(l.ask(m), successor)
			}
		}
	}
}

// isPaused reports whether the rule of age alone would withhold votes.
func (l *locker) isPaused() bool {
	return l.guard.Judge(0, guard.Request{TTL: ttl}, l.now()).Err() != nil
}

// counts asks for a key of slot i that the Cluster grants, and reports whether that vote counts.
func (l *locker) counts(i int) bool {
	s, r := l.cluster.slots[i], guard.Request{TTL: ttl, Key: wire.KeyIn(i)}
	if l.guard.Judge(0, r, l.now()).Err() != nil || s.owner.isSilent {
		return false
	}
	voter := s.serve()
	if seen := l.known[voter]; voter.isSilent || seen.run != voter.primary.run {
		return false
	}
	l.guard.Slots(0).Voted(i, voter.primary.run)
	return l.guard.Judge(0, r, l.now()).Err() == nil
}

// goesOn reports whether the holder of a lock in slot i would go on without a restore.
func (l *locker) goesOn(i int, k *lock) bool {
	return l.guard.HasKept(0, guard.Request{TTL: ttl, Key: wire.KeyIn(i)}, l.cluster.now-k.stored, l.now())
}
