package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	words "github.com/redlock-go/redlock/internal/wire"
)

// promise is how long a gate keeps a free key for the waiter that it has woken.
const promise = 250 * time.Millisecond

// share gives the keys of some runs several permits, and more actors than permits.
func (p *plan) share(rng *rand.Rand) {
	if p.permits = 1; !chance(rng, 0.4) {
		return
	}
	p.permits, p.mixed = choose(rng, 2, 2, 2, 3, 3, 5), chance(rng, 0.4)
	actors := max(p.actors, (2*p.permits+p.lockers-1)/p.lockers)
	p.actors, p.operations = actors, max(2, p.operations*p.actors/actors)
}

// choosing is how much longer a single attempt may take that has a choice of permits. Its search begins
// steps for three node timeouts, and the last one is a round at the gate and one at the other nodes: five
// instead of one, for any number of permits. Acquire needs no such allowance, since its searches end with
// the time that it has for a tie.
func choosing(permits int, round time.Duration) time.Duration {
	if permits == 1 {
		return 0
	}
	return 4 * round
}

// searching is how much longer a refusal takes with permits: one survey of all nodes follows it.
func (f *finale) searching() time.Duration {
	if f.plan.permits == 1 || f.plan.nodes == 1 {
		return 0
	}
	return (2 + f.asking()/2) * f.way
}

// lockKeys returns the names of all permits that actors may hold.
func (p plan) lockKeys() (names []string) {
	for key := range p.keys {
		for permit := range p.permits {
			names = append(names, words.PermitName(fmt.Sprintf("key%d", key), permit))
		}
	}
	return names
}

// drawPermits draws how many holders the actor allows. With 1 it asks for a plain lock.
func (a *actor) drawPermits() int {
	if a.plan.mixed {
		return 1 + a.rng.IntN(a.plan.permits)
	}
	return a.plan.permits
}

// with adds Shared, or the number of permits, to the options of a call.
func (o *operation) with(options ...redlock.AcquireOption) []redlock.AcquireOption {
	if o.reads {
		return append(options, redlock.Shared())
	}
	if o.permits == 1 {
		return options
	}
	return append(options, redlock.Permits(o.permits))
}

// names returns the keys under which nodes store a permit of o.
func (o *operation) names(permit int) (names []string) {
	for _, key := range o.asked {
		names = append(names, words.PermitName(key, permit))
	}
	return names
}

// permitted checks the number of a permit, and notes its keys. c.mu is held.
func (c *checker) permitted(o *operation) {
	permit := o.lock.Permit()
	if permit < 0 || permit >= o.permits {
		c.violate(PermitFits, "%s asked for one of %d permits, and got number %d", o.name, o.permits, permit)
	}
	if o.keys == nil {
		o.keys = o.names(permit)
	} else if !slices.Equal(o.keys, o.names(permit)) {
		c.violate(PermitFits, "%s had %q, and was resumed with permit %d", o.name, o.keys, permit)
	}
}

// few counts the holders of a key, whatever their numbers. For each n, at most n of them may have
// asked for n permits or fewer. c.mu is held.
func (c *checker) few(key string) {
	var allowed []int
	for permit := range c.plan.permits {
		for _, h := range c.holders[words.PermitName(key, permit)] {
			if !h.isOver() && !h.surplus {
				allowed = append(allowed, h.permits)
			}
		}
	}
	slices.Sort(allowed)
	for i, n := range allowed {
		if n > 1 && i >= n {
			c.violate(AtMostN, "%q has %d holders that allow at most %d", key, i+1, n)
		}
	}
}

// fill makes lockers take all permits of a key, one after the other. Then permits are released and
// taken again. While one is free, the first call must get it.
func (f *finale) fill() {
	var held []*operation
	for i := range f.plan.permits + 2 {
		if len(held) == f.plan.permits {
			f.calls.try(choose(f.rng, f.cast...), fmt.Sprintf("surplus%d", i), "full", f.ttl)
			time.Sleep(f.lineUp())
			k := f.rng.IntN(len(held))
			f.calls.release(held[k])
			held = slices.Delete(held, k, k+1)
			time.Sleep(f.lineUp())
		}
		o := f.calls.try(choose(f.rng, f.cast...), fmt.Sprintf("full%d", i), "full", f.ttl, redlock.AutoRenew())
		f.check.expect(o != nil, FreeIsGranted, "a call was refused with %d of %d permits held", len(held), f.plan.permits)
		if o != nil {
			held = append(held, o)
		}
		time.Sleep(4 * f.way)
	}
	f.releaseAll(held)
}

// releaseAll releases locks that renew themselves, none of which may be lost.
func (f *finale) releaseAll(held []*operation) {
	for _, o := range held {
		f.check.lives(o)
		f.calls.release(o)
		time.Sleep(f.way)
	}
}
