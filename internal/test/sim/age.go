package sim

import (
	"fmt"
	"time"
)

// ageing tests the life of fence numbers: more time passes than they live, and one locker's time of
// day is ahead.
type ageing struct {
	life time.Duration // of numbers
	lead time.Duration // of one locker's time of day
	wait time.Duration // between two grants
}

// age gives a key to one locker after the other, with hours between them. It closes all lockers
// first: an open one sends something every few seconds, and simulating hours of that takes long.
func (f *finale) age() {
	a, c := f.plan.ageing, f.calls
	if a.life == 0 || len(f.cast) == 0 {
		return
	}
	for _, l := range f.lockers {
		c.close(l)
		l.machine.set(time.Since(l.machine.Today()))
		time.Sleep(time.Millisecond)
	}
	rng := stream(f.plan.seed, "age")
	for i := range 4 {
		l := f.cast[rng.IntN(len(f.cast))]
		l.reopen()
		time.Sleep(stretched(f.plan.window(), f.plan.lag()) + time.Second) // for the guard
		if i == 0 {
			f.log.add("age", "the time of day of client %d is %v ahead", l.id, a.lead)
			l.machine.set(a.lead)
			defer l.machine.set(-a.lead)
		}
		o := c.try(l, fmt.Sprintf("age%d", i), "age", f.ttl)
		f.check.expect(o != nil, FreeIsGranted, "client %d was refused a key that has been free for hours", l.id)
		if o != nil {
			time.Sleep(4 * l.way())
			c.release(o)
		}
		c.close(l)
		time.Sleep(a.wait)
	}
	for _, l := range f.cast {
		l.reopen()
		time.Sleep(time.Millisecond)
	}
	time.Sleep(stretched(f.plan.window(), f.plan.lag()) + time.Second)
}
