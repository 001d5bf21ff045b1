package sim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
)

// finale is the end of a run, without faults. Lockers wait for new keys.
type finale struct {
	*world
	calls *calls
	rng   *rand.Rand
	ttl   time.Duration
	cast  []*locker
	way   time.Duration // the longest time that a message takes between the cast and a node
}

func (w *world) finale(c *calls) *finale {
	f := &finale{world: w, calls: c, rng: stream(w.plan.seed, "finale"), ttl: 2 * w.plan.ttl}
	for _, i := range f.rng.Perm(w.plan.lockers) {
		if l := w.lockers[i]; i != w.plan.stray && (8+f.asking())*l.way() < min(w.plan.timeout(), f.ttl/4) {
			f.cast, f.way = append(f.cast, l), max(f.way, l.way())
		}
	}
	return f
}

// way is the longest time that a message takes between the locker and a node. A locker joins the
// cast only if it can make several round trips within a node timeout.
func (l *locker) way() (longest time.Duration) {
	for _, w := range l.wires[l.id] {
		for _, k := range []*link{w.up, w.down} {
			longest = max(longest, k.delay+k.jitter+2*time.Microsecond)
		}
	}
	return longest
}

// limit is how long a key may stay free while somebody waits for it:
//
//	3 ways           the release reaches all nodes, behind an earlier batch
//	8 ways           an earlier attempt ends: the gate and the other nodes, each behind a batch
//	longest back-off the waiter sleeps
//	8 ways           the next attempt
//	4 ways           with fences: a second round in both attempts
//	2 node timeouts  a broken connection is noticed
//
// These are nine batches. Each takes 2 ways more if the client hides its connections.
func (f *finale) limit() time.Duration {
	return (19+2*f.raising()+18*f.asking()/4)*f.way + f.backoff() + 2*f.plan.timeout()
}

func (f *finale) backoff() time.Duration { return cmp.Or(f.plan.backoffMax, defaultBackoff) }

const (
	defaultBackoff = 500 * time.Millisecond
	listTTL        = 30 * time.Second
)

// usual is how long a hand-over takes if the wake-up arrives: one way to the gate, one to the
// waiter, then a round trip to the gate and one to the other nodes.
func (f *finale) usual() time.Duration { return (6 + f.raising() + f.asking()) * f.way }

// raising returns the ways of the extra round that may raise a fence.
func (f *finale) raising() time.Duration {
	if f.plan.fenced {
		return 2
	}
	return 0
}

// asking returns the extra ways of an attempt if the client hides its connections. Each batch then
// asks for the run_id.
func (f *finale) asking() time.Duration {
	if f.plan.hidden {
		return 4
	}
	return 0
}

// lineUp is more than a waiter needs to ask all nodes, to subscribe and to enter the list.
func (f *finale) lineUp() time.Duration {
	return (16+2*f.asking())*f.way + f.searching() + 60*time.Millisecond
}

// play returns the locker that was cut off for good, nil for none.
func (f *finale) play() (dead *locker) {
	if f.rest(); len(f.cast) < 2 {
		return nil
	}
	f.atOnce()
	if f.plan.permits > 1 {
		f.fill()
	}
	f.inLine()
	f.inACrowd()
	if chance(f.rng, 0.05) {
		f.onManyKeys()
	}
	return f.exit()
}

// rest waits until all lockers have noticed the restarts, and trust the nodes again.
func (f *finale) rest() {
	for _, l := range f.cast {
		if k, err := l.current.TryAcquire(context.Background(), "rest", f.ttl, redlock.Owner(l.name())); err == nil {
			_ = k.Release(context.Background())
		}
		time.Sleep(f.way)
	}
	time.Sleep(stretched(f.plan.window(), f.plan.lag()) + 10*time.Second)
}

// agreeing returns the lockers that choose the same gates.
func (f *finale) agreeing() []*locker {
	return slices.DeleteFunc(slices.Clone(f.cast), func(l *locker) bool { return l.id == f.plan.speller })
}

// atOnce makes lockers ask for a free key together. One of them must get it, or one for each permit.
func (f *finale) atOnce() {
	cast := f.agreeing()
	if len(cast) < 2 {
		return
	}
	var group sync.WaitGroup
	locks := make([]*operation, len(cast))
	for i, l := range cast {
		after := time.Duration(1 + f.rng.Int64N(int64(f.way)))
		group.Go(func() {
			time.Sleep(after)
			locks[i] = f.calls.try(l, "together", "together", f.ttl)
		})
	}
	group.Wait()
	granted := 0
	for _, o := range locks {
		if o != nil {
			granted++
			f.calls.release(o)
		}
	}
	if granted < min(len(cast), f.plan.permits) {
		f.check.violate(TieIsSettled, "%d lockers asked together for %d free permits, and got %d",
			len(cast), f.plan.permits, granted)
	}
	time.Sleep(f.lineUp())
}

// inLine makes lockers wait in a line, with one place each. The first may give up. In some runs the
// waiting list expires meanwhile. Then the lockers enter it again with their old places. Some holders
// let the key expire, or keep it for a MinHold.
func (f *finale) inLine() {
	cast := f.agreeing()
	if len(cast) < 2 {
		return
	}
	s := f.scene("line")
	f.check.watches(s.hands)
	s.expiring = max(time.Second, 4*f.plan.timeout()) // a round still has the whole node timeout
	s.hands.usual = f.usual()
	first := s.hold(cast[0])
	var cancels []func()
	for _, l := range cast[1:] {
		s.hands.arrives(l.id)
		hold := 8*f.way + time.Millisecond // a locker that was woken in vain is in the list again by then
		end := choose(f.rng, releasing, releasing, releasing, releasing, forgetting, reserving)
		if !f.keepsTurn(s.ttlFor(end)) {
			end = releasing
		}
		cancels = append(cancels, s.waits(l, 1, hold, end))
		time.Sleep(6*f.way + f.searching() + time.Millisecond)
	}
	time.Sleep(f.lineUp())
	if chance(f.rng, 0.1) {
		time.Sleep(listTTL*102/100 + f.limit())
	}
	if chance(f.rng, 0.3) {
		cancels[0]()
		time.Sleep((4 + f.asking()) * f.way) // its last attempt may still be under way
		s.hands.leaves(cast[1].id)
	}
	s.pass(first)
	s.finish()
}

// keepsTurn reports whether the first waiter gets a key that expires within the gate's promise, which is never
// extended. Afterwards the next one may take it. The key may expire at the gate first:
//
//	2 skews     the clocks of the nodes differ, and the waiter's pauses double meanwhile
//	3 attempts  one is refused by the other nodes, a pause is as long, and the next one reaches the gate
func (f *finale) keepsTurn(ttl time.Duration) bool {
	skew := ttl * time.Duration(slices.Max(f.plan.rates)-slices.Min(f.plan.rates)) / 1_000_000
	return 2*skew+3*f.usual() < promise*99/100
}

// inACrowd makes several callers of each locker wait, some of them twice. One may forget its lock.
func (f *finale) inACrowd() {
	s := f.scene("crowd")
	if len(f.agreeing()) == len(f.cast) {
		s.hands.usual = f.usual()
	} else { // a waiter at another gate is not woken, and after a long wait it sleeps for up to eight back-offs
		s.hands.limit += 7 * f.backoff()
		s.longest += 7 * f.backoff()
	}
	first := s.hold(f.cast[0])
	forgetful := f.rng.IntN(10)
	for _, l := range f.cast {
		for range 1 + f.rng.IntN(3) {
			hold := between(f.rng, time.Millisecond, 10*time.Millisecond)
			end := releasing
			if s.asked == forgetful {
				end = forgetting
			}
			s.waits(l, 1+f.rng.IntN(2), hold, end)
			time.Sleep(time.Duration(1 + f.rng.Int64N(int64(4*f.way))))
		}
	}
	time.Sleep(f.lineUp())
	s.pass(first)
	s.finish()
}

// onManyKeys makes lockers hold dozens of keys for some renewals, while others wait for them. All
// of this is over before the first waiting list expires.
func (f *finale) onManyKeys() {
	cast := f.agreeing()
	if len(cast) < 2 {
		return
	}
	var scenes []*scene
	var firsts []*operation
	for i := range (24 + f.rng.IntN(13)) / f.plan.permits {
		s := f.scene(fmt.Sprintf("many%d", i))
		scenes, firsts = append(scenes, s), append(firsts, s.hold(cast[i%len(cast)]))
		s.waits(cast[(i+1)%len(cast)], 1, time.Millisecond, releasing)
		time.Sleep(f.way) // its next call must not fall on the same instant
	}
	time.Sleep(f.lineUp() + min(f.ttl, listTTL*2/3))
	all := &handOvers{check: f.check, key: "many keys", usual: f.usual()}
	for i, s := range scenes {
		s.pass(firsts[i])
	}
	for _, s := range scenes {
		s.finish()
		all.took = append(all.took, s.hands.took...)
	}
	all.judge()
}

// exit ends lockers that wait. One is cut off for good, one is closed, and the others give up. The
// wake-up of a dead locker is lost, but the others must still get the key.
func (f *finale) exit() (dead *locker) {
	dead = f.cast[1]
	scenes := []*scene{f.scene("grave"), f.scene("end")}
	var firsts []*operation
	var last []func()
	for _, s := range scenes {
		firsts = append(firsts, s.hold(f.cast[0]))
		last = append(last, s.waits(dead, 1, time.Millisecond, releasing))
		time.Sleep(6 * f.way)
		for _, l := range f.cast[2:] {
			s.waits(l, 1, time.Millisecond, releasing)
			time.Sleep(f.way)
		}
	}
	time.Sleep(f.lineUp())
	f.log.add("finale", "client %d is cut off for good", dead.id)
	f.eachLink(dead.id, anyone, (*link).block)
	for _, giveUp := range last {
		giveUp()
		time.Sleep(2 * f.way)
	}
	scenes[0].mourns(dead)
	scenes[0].pass(firsts[0])
	scenes[0].finish()
	if len(f.cast) > 2 {
		l := f.cast[2]
		f.calls.close(l)
		time.Sleep(f.way)
	}
	scenes[1].cancel()
	scenes[1].waiting.Wait()
	return dead
}
