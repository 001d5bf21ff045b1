package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
)

// calls checks how long calls take.
type calls struct {
	check    *checker
	watchers sync.WaitGroup // of locks

	mu   sync.Mutex
	open map[string]string
}

func newCalls(check *checker) *calls { return &calls{check: check, open: make(map[string]string)} }

// bounded runs a call and checks that it returns within bound, measured by the slowest locker's
// clock.
func (c *calls) bounded(who, what string, bound time.Duration, call func()) {
	c.judge(who, what, c.measure(who, what, call), bound)
}

// acquiring is bounded for a call that may first wait for nodes that have just started. bound includes
// its wait limit. Its ctx ends after ends, whatever it waits for.
func (c *calls) acquiring(l *locker, who, what string, bound, wait, ends time.Duration, call func()) {
	begin := time.Now()
	took := c.measure(who, what, call)
	c.judge(who, what, took, min(bound+c.check.pauseLeft(l, begin, wait), ends))
}

func (c *calls) measure(who, what string, call func()) time.Duration {
	c.mu.Lock()
	c.open[who] = what
	c.mu.Unlock()
	begin := time.Now()
	call()
	took := time.Since(begin)
	c.mu.Lock()
	delete(c.open, who)
	c.mu.Unlock()
	return took
}

func (c *calls) judge(who, what string, took, bound time.Duration) {
	if bound = stretched(bound, c.check.plan.lag()); took > bound {
		c.check.late(who, what, took, bound)
	}
}

// release releases a lock.
func (c *calls) release(o *operation) {
	c.check.releases(o)
	c.check.log.add(o.name, "releases")
	var err error
	c.bounded(o.name, "release", c.check.plan.timeout(), func() { err = o.lock.Release(context.Background()) })
	c.check.log.add(o.name, "released: %v", err)
	if err == nil {
		c.check.confirms(o)
	}
}

// close closes a locker's Locker.
func (c *calls) close(l *locker) { c.bounded(l.name(), "close", 4*l.plan.timeout(), l.close) }

// discard releases a handle whose lock has been resumed. Otherwise it might restore its token.
func (c *calls) discard(who string, former *redlock.Lock) {
	var err error
	c.bounded(who, "release", c.check.plan.timeout(), func() { err = former.Release(context.Background()) })
	c.check.log.add(who, "released the former handle: %v", err)
}

// renew renews a lock, and reports whether that succeeded.
func (c *calls) renew(ctx context.Context, o *operation, ttl, bound time.Duration) bool {
	begin := time.Now()
	c.check.log.add(o.name, "renews, ttl %v, within %v", ttl, bound)
	var err error
	c.bounded(o.name, "renew", bound, func() { err = o.lock.Renew(ctx, ttl) })
	c.check.log.add(o.name, "renewed: %v; valid for %v", err, o.lock.Validity())
	if err == nil {
		c.check.renews(o, begin)
	}
	return err == nil
}

// try makes one attempt. It returns nil if that fails.
func (c *calls) try(l *locker, name, key string, ttl time.Duration, options ...redlock.AcquireOption) *operation {
	return c.tryAll(l, name, []string{key}, ttl, options...)
}

func (c *calls) tryAll(
	l *locker, name string, keys []string, ttl time.Duration, options ...redlock.AcquireOption,
) *operation {
	o := c.check.asks(l, fmt.Sprintf("%s-%s", l.name(), name), l.plan.permits, keys...)
	return c.attempt(l, o, ttl, options)
}

// tryShared is try for a reader.
func (c *calls) tryShared(l *locker, name, key string, ttl time.Duration, options ...redlock.AcquireOption) *operation {
	o := c.check.asks(l, fmt.Sprintf("%s-%s", l.name(), name), 1, key)
	o.reads = true
	return c.attempt(l, o, ttl, options)
}

func (c *calls) attempt(l *locker, o *operation, ttl time.Duration, options []redlock.AcquireOption) *operation {
	options = append(o.with(options...), redlock.Owner(o.name))
	bound := 10 * l.plan.timeout() // six for a first contact, three for a tie
	if l.plan.fenced {             // for another round
		bound += l.plan.timeout()
	}
	bound += choosing(o.permits, l.plan.timeout())
	l.log.add(o.name, "asks for %s", o.asked)
	var lock *redlock.Lock
	var err error
	c.acquiring(l, o.name, "try", bound, 0, forever, func() {
		lock, err = l.current.TryAcquireAll(context.Background(), o.asked, ttl, options...)
	})
	c.check.gets(o, lock)
	if err != nil {
		l.log.add(o.name, "gets nothing: %v", err)
		return nil
	}
	l.log.add(o.name, "holds %s for %v, on %d nodes, fence %d", o.keys, lock.Validity(), lock.Nodes(), lock.Fence())
	return o
}

// underWay returns the calls that have not returned.
func (c *calls) underWay() (open []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for who, what := range c.open {
		open = append(open, who+": "+what)
	}
	slices.Sort(open)
	return open
}
