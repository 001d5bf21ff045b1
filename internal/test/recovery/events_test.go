package recovery

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakesite"
	"github.com/redlock-go/redlock/internal/test/world"
)

// story makes the events of one run. Only one goroutine calls its methods, so the seed decides all events. Faults
// end in the background, and may overlap with later events. Changes of the servers follow one another.
type story struct {
	site    *site
	random  *rand.Rand
	traffic *traffic
	began   time.Time
	log     []string
	faults  sync.WaitGroup

	hasFaultySentinels bool
}

func (s *story) String() string { return strings.Join(s.log, "\n") }

func (s *story) note(format string, args ...any) {
	s.log = append(s.log, fmt.Sprintf("%8.3fs  ", time.Since(s.began).Seconds())+fmt.Sprintf(format, args...))
}

func pick[T any](s *story, choices ...T) T { return choices[s.random.IntN(len(choices))] }

func (s *story) flip() bool { return pick(s, false, true) }

// between returns a random time, of which each order of magnitude is equally likely.
func (s *story) between(least, most time.Duration) time.Duration {
	factor := math.Pow(float64(most)/float64(least), s.random.Float64())
	return time.Duration(float64(least) * factor).Round(time.Millisecond)
}

// faultKinds lists the events that need no Locker, and leave the servers as they were.
func (s *story) faultKinds() []func() {
	return []func(){s.slowDials, s.refusedWrites, s.pausedWrites, s.hang, s.refusedLogins}
}

// calm is the longest pause that the manual names.
const calm = time.Minute

// chapter makes a few events happen while l has traffic, and returns when all has been calm for long enough.
func (s *story) chapter(l *redlock.Locker) {
	s.traffic = startTraffic(s.site, l)
	for range 1 + s.random.IntN(3) {
		s.next()
	}
	s.faults.Wait()
	busy := s.between(time.Millisecond, calm)
	s.note("all is calm, and the traffic goes on for %v", busy)
	time.Sleep(busy)
	s.traffic.stop()
	time.Sleep(calm - busy)
}

// next makes one event happen, and lets some time pass.
func (s *story) next() {
	events := append(s.faultKinds(), s.peak, s.restart, s.failover, s.brokenSubscriptions)
	if s.site.Kind == fakesite.Cluster && s.flip() { // often, since most faults make the Locker forget what it knew of the slots
		events = []func(){s.newShard, s.newShard, s.removedShard, s.resharding, s.abandonedShard}
	}
	if s.hasFaultySentinels {
		events = append(events, s.sentinelOutage)
	}
	pick(s, events...)()
	time.Sleep(s.between(50*time.Millisecond, 10*time.Second))
}

// victims returns one primary, or sometimes all.
func (s *story) victims() []*fakesite.Server {
	all := s.site.Primaries()
	if s.random.IntN(4) == 0 {
		return all
	}
	return []*fakesite.Server{pick(s, all...)}
}

// fault calls set with true for each server now, and with false after a random time. set runs with site.mu held.
func (s *story) fault(what string, servers []*fakesite.Server, set func(v *fakesite.Server, isOn bool)) {
	lasts := s.between(100*time.Millisecond, 30*time.Second)
	for _, v := range servers {
		s.note("%s %s for %v", v.Addr, what, lasts)
		s.site.Locked(func() { set(v, true) })
		s.faults.Go(func() {
			time.Sleep(lasts)
			s.site.Locked(func() { set(v, false) })
		})
	}
}

// mayCut breaks the connections to the servers half of the time, so that a fault of new connections shows.
func (s *story) mayCut(servers []*fakesite.Server) {
	if s.flip() {
		s.note("their connections break")
		for _, v := range servers {
			v.Cut()
		}
	}
}

func (s *story) slowDials() {
	servers, takes := s.victims(), s.between(world.DefaultNodeTimeout/4, 15*world.DefaultNodeTimeout)
	s.fault(fmt.Sprint("takes ", takes, " to dial"), servers, func(v *fakesite.Server, isOn bool) {
		v.DialTime = 0
		if isOn {
			v.DialTime = takes
		}
	})
	s.mayCut(servers)
}

func (s *story) refusedWrites() {
	refusal := pick(s, fakesite.NoReplicas, fakesite.CannotSave, fakesite.OutOfMemory)
	s.fault("answers writes with "+strings.Fields(refusal)[0], s.victims(), func(v *fakesite.Server, isOn bool) {
		v.Refusal = ""
		if isOn {
			v.Refusal = refusal
		}
	})
}

func (s *story) pausedWrites() {
	lasts := s.between(100*time.Millisecond, 30*time.Second)
	for _, v := range s.victims() {
		s.note("%s pauses writes for %v", v.Addr, lasts)
		s.site.Locked(func() { v.PausedUntil = time.Now().Add(lasts) })
	}
	s.faults.Go(func() { time.Sleep(lasts) })
}

func (s *story) hang() {
	s.fault("hangs", s.victims(), func(v *fakesite.Server, isOn bool) {
		if isOn {
			v.Hang()
		} else {
			v.Resume()
		}
	})
}

func (s *story) refusedLogins() {
	servers := s.victims()
	s.fault("refuses logins", servers, func(v *fakesite.Server, isOn bool) { v.RefusesLogin = isOn })
	s.mayCut(servers)
}

func (s *story) brokenSubscriptions() {
	s.note("all subscriptions break")
	s.site.BreakSubscriptions()
}

func (s *story) peak() {
	callers := 10 + s.random.IntN(30)
	s.note("a peak of %d callers", callers)
	s.traffic.peak(callers)
}

func (s *story) restart() { s.restartAll(s.victims()) }

func (s *story) sentinelOutage() { s.restartAll(s.site.Sentinels[s.random.IntN(3):]) }

func (s *story) restartAll(servers []*fakesite.Server) {
	down, keepsKeys := s.between(time.Millisecond, 20*time.Second), s.flip()
	for _, v := range servers {
		s.note("%s restarts after %v (keeps its keys: %t)", v.Addr, down, keepsKeys)
		v.Crash()
	}
	time.Sleep(down)
	for _, v := range servers {
		v.Boot(keepsKeys)
	}
}

// failover replaces a primary by its replica, as planned or after a crash. The address of an independent server follows
// some time later, as with a managed service.
func (s *story) failover() {
	sh, isPlanned, takes := pick(s, s.site.Shards...), s.flip(), s.between(10*time.Millisecond, 20*time.Second)
	former := sh.Primary
	s.note("%s fails over to %s in %v (planned: %t)", former.Addr, sh.Replica.Addr, takes, isPlanned)
	if !isPlanned {
		former.Crash()
		time.Sleep(takes / 2)
	}
	s.site.promote(sh, isPlanned)
	time.Sleep(takes / 2)
	s.site.leadAway(sh)
	if !isPlanned {
		former.Boot(false)
	}
}

// newShard adds a shard, whose first dial may be slow, and gives it slots.
func (s *story) newShard() {
	added := s.site.AddShard()
	s.note("%s joins", added.Primary.Addr)
	if s.flip() {
		added.Primary.StartedAgo(0)
	}
	if s.random.IntN(4) > 0 {
		takes := s.between(world.DefaultNodeTimeout/4, world.DefaultNodeTimeout/2)
		s.note("its first dial takes %v", takes)
		s.site.Locked(func() { added.Primary.FirstDialTime = takes })
	}
	s.moveSome(added)
}

// abandonedShard adds a shard, and removes it while it imports its first slots. So it votes, but the primaries never change.
func (s *story) abandonedShard() {
	added, r := s.site.AddShard(), s.random.IntN(fakesite.Ranges)
	s.note("%s imports range %d for a second, and leaves", added.Primary.Addr, r)
	s.site.Locked(func() { s.site.Importers[r] = added })
	s.traffic.visit(r)
	time.Sleep(time.Second)
	s.site.Locked(func() { s.site.Importers[r] = nil })
	s.site.Remove(added)
}

func (s *story) resharding() { s.moveSome(pick(s, s.site.Shards...)) }

func (s *story) moveSome(to *fakesite.Shard) {
	for _, r := range s.random.Perm(fakesite.Ranges)[:3+s.random.IntN(3)] {
		if s.site.Owners[r] != to {
			s.move(r, to)
		}
	}
}

func (s *story) move(r int, to *fakesite.Shard) {
	takes := s.between(time.Millisecond, time.Second)
	s.note("range %d moves from %s to %s in %v", r, s.site.Owners[r].Primary.Addr, to.Primary.Addr, takes)
	s.traffic.visit(r)
	time.Sleep(10 * time.Millisecond)
	s.site.move(r, to, takes)
	s.traffic.visit(r)
	time.Sleep(s.between(50*time.Millisecond, 3*time.Second))
}

// removedShard empties and removes a shard, but never the first, so that an address of the old Locker stays in the Cluster.
func (s *story) removedShard() {
	if len(s.site.Shards) == 1 {
		return
	}
	leaving := pick(s, s.site.Shards[1:]...)
	others := slices.DeleteFunc(slices.Clone(s.site.Shards), func(sh *fakesite.Shard) bool { return sh == leaving })
	for r, owner := range s.site.Owners {
		if owner == leaving {
			s.move(r, pick(s, others...))
		}
	}
	stops := s.flip()
	s.note("%s leaves (stops: %t)", leaving.Primary.Addr, stops)
	s.site.Remove(leaving)
	if stops {
		leaving.Primary.Crash()
		leaving.Replica.Crash()
	}
}
