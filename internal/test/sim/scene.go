package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	words "github.com/redlock-go/redlock/internal/wire"
)

// scene is one key of the finale and its waiters. All its permits but one are held throughout.
type scene struct {
	*finale
	hands    *handOvers
	asked    int
	staying  []*operation  // the holders of the other permits
	expiring time.Duration // the longest TTL of a lock whose key is left to expire
	longest  time.Duration // how long the scene may take
	waiting  sync.WaitGroup
	ctx      context.Context
	cancel   context.CancelFunc
}

func (f *finale) scene(key string) *scene {
	s := &scene{finale: f, hands: &handOvers{check: f.check, key: key, limit: f.limit()}, expiring: f.ttl}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

func (s *scene) asks(l *locker) *operation {
	o := s.check.asks(l, fmt.Sprintf("%s-%s%d", l.name(), s.hands.key, s.asked), s.plan.permits, s.hands.key)
	s.asked++
	return o
}

// hold acquires all permits of the free key for a locker, and returns the one to pass on.
func (s *scene) hold(l *locker) *operation {
	for range s.plan.permits - 1 {
		if o := s.take(l); o.lock != nil {
			s.staying = append(s.staying, o)
		}
	}
	return s.take(l)
}

func (s *scene) take(l *locker) *operation {
	o := s.asks(l)
	s.hands.frees(time.Now(), false)
	if !s.get(s.ctx, l, o, s.ttl, redlock.AutoRenew()) {
		s.hands.nobody()
	}
	time.Sleep(2 * s.way) // for the others to answer too
	return o
}

// ending is how a holder parts with its key.
type ending int

const (
	releasing  ending = iota
	forgetting        // it lets the key expire
	reserving         // it releases within a MinHold of one TTL
)

// waits makes a locker wait for the key, hold it and release it, several times. last is the ending of
// the last lock. giveUp ends the waiting.
func (s *scene) waits(l *locker, times int, hold time.Duration, last ending) (giveUp func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	var turns []*operation
	for range times {
		turns = append(turns, s.asks(l))
		s.longest += s.limit() + hold
	}
	if last != releasing {
		s.longest += 2 * s.ttl
	}
	s.waiting.Go(func() {
		for i, o := range turns {
			end := releasing
			if i == times-1 {
				end = last
			}
			if !s.get(ctx, l, o, s.ttlFor(end), s.optionsFor(end)...) {
				return
			}
			granted := time.Now()
			time.Sleep(hold)
			s.part(o, end, granted)
		}
	})
	return cancel
}

func (s *scene) get(ctx context.Context, l *locker, o *operation, ttl time.Duration, options ...redlock.AcquireOption) bool {
	s.log.add(o.name, "waits for %s", s.hands.key)
	lock, err := l.current.Acquire(ctx, s.hands.key, ttl, append(o.with(options...), redlock.Owner(o.name))...)
	s.check.gets(o, lock)
	if err != nil {
		s.log.add(o.name, "gets nothing: %v", err)
		return false
	}
	s.hands.takes(o, l.id)
	s.log.add(o.name, "holds %s, on %d nodes, fence %d", o.keys, lock.Nodes(), lock.Fence())
	return true
}

// pass releases the lock. Without a lock, the scene has failed before.
func (s *scene) pass(o *operation) {
	if o.lock != nil {
		s.check.lives(o)
		s.hands.frees(time.Now(), true)
		s.calls.release(o)
	}
}

func (s *scene) ttlFor(end ending) time.Duration {
	if end == releasing {
		return s.ttl
	}
	return min(s.ttl, s.expiring)
}

func (s *scene) optionsFor(end ending) []redlock.AcquireOption {
	options := []redlock.AcquireOption{redlock.Wait(0)}
	switch end {
	case releasing:
		return append(options, redlock.AutoRenew())
	case reserving:
		return append(options, redlock.MinHold(s.ttlFor(end)))
	}
	return options
}

// part ends a lock. A key that stays expires last on the node with the slowest clock.
func (s *scene) part(o *operation, end ending, granted time.Time) {
	switch end {
	case releasing:
		s.pass(o)
	case forgetting:
		s.log.add(o.name, "forgets its lock")
		s.hands.frees(time.Now().Add(stretched(s.ttlFor(end), -maxRate)), false)
	case reserving:
		s.hands.frees(granted.Add(stretched(s.ttlFor(end)+2*time.Millisecond, -maxLag)+2*s.way), false)
		s.calls.release(o)
	}
}

// finish waits until all have had the key.
func (s *scene) finish() {
	finished := make(chan struct{})
	go func() {
		s.waiting.Wait()
		close(finished)
	}()
	select {
	case <-finished:
	case <-time.After(s.longest):
		s.hands.nobody()
	}
	s.cancel()
	<-finished
	s.hands.judge()
	s.releaseAll(s.staying)
}

// mourns allows for a locker that was cut off during an attempt. It cannot undo that, so the key
// may stay on a node for the rest of its TTL.
func (s *scene) mourns(dead *locker) {
	s.hands.limit += stretched(promise, -maxRate) // the key is promised to it
	s.longest += stretched(promise, -maxRate)
	if slices.ContainsFunc(s.nodes, func(n *node) bool {
		for permit := range s.plan.permits {
			if strings.HasPrefix(owner(n.value(words.PermitName(s.hands.key, permit))), dead.owner()+".") {
				return true
			}
		}
		return false
	}) {
		s.hands.limit += 2 * s.ttl
		s.longest += 2 * s.ttl
		s.hands.usual = 0
	}
}
