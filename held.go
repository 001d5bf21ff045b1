package redlock

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

const (
	watchPeriod = 500 * time.Millisecond
	wallJump    = 100 * time.Millisecond // in one period; time services slew by less
)

// id is the key of a lock in Locker.held: its token, unless other handles may have that too.
func (k *Lock) id() any {
	if k.shared {
		return k
	}
	return k.value
}

// track records a held lock, so that it is restored, and ended by Close. It returns false once
// the Locker is closed.
func (l *Locker) track(k *Lock) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return false
	}
	l.held[k.id()] = k
	if l.watcher == nil {
		l.watchNodes(true)
		l.watch(l.clock(), l.today())
	}
	return true
}

func (l *Locker) untrack(k *Lock) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.held, k.id())
}

// watch looks at the wall clock again and again while locks are held. After a hypervisor has paused
// this machine, its jump is the first sign. The caller holds l.mu.
func (l *Locker) watch(then clock.Instant, wallThen time.Time) {
	l.watcher = time.AfterFunc(watchPeriod, func() {
		l.mu.Lock()
		if len(l.held) == 0 {
			l.watcher = nil
			l.watchNodes(false)
			l.mu.Unlock()
			return
		}
		now, wall := l.clock(), l.today()
		l.watch(now, wall)
		l.mu.Unlock()
		if wall.Round(0).Sub(wallThen)-now.Ago(then) > wallJump {
			l.doubtClock(now, 0)
		}
	})
}

// watchNodes makes the nodes look out for restarts, or ends that. The caller holds l.mu.
func (l *Locker) watchNodes(on bool) {
	for _, n := range l.nodes {
		n.Watch(on && !l.guard.Off)
	}
}

// keep goes on restoring the keys of a released lock for the rest of its MinHold. The caller holds
// k.mu.
func (k *Lock) keep(rest time.Duration) {
	k.locker.kept.Add(1)
	k.timer = time.AfterFunc(rest, k.stopKeeping)
}

func (k *Lock) stopKeeping() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.stage == kept {
		k.stage = freed
		k.timer.Stop()
		k.locker.untrack(k)
		k.locker.kept.Add(-1)
	}
}

// locks returns the held locks, and the released ones within MinHold, those that end first first.
func (l *Locker) locks() []*Lock {
	type ending struct {
		lock  *Lock
		until clock.Instant
	}
	l.mu.Lock()
	all := make([]ending, 0, len(l.held))
	for _, k := range l.held {
		all = append(all, ending{lock: k})
	}
	l.mu.Unlock()
	for i, e := range all {
		e.lock.mu.Lock()
		if all[i].until = e.lock.until; e.lock.stage == asking { // its votes did not stand
			all[i].lock = nil
		}
		e.lock.mu.Unlock()
	}
	all = slices.DeleteFunc(all, func(e ending) bool { return e.lock == nil })
	slices.SortFunc(all, func(a, b ending) int { return cmp.Compare(a.until.Since(b.until), 0) })
	locks := make([]*Lock, len(all))
	for i, e := range all {
		locks[i] = e.lock
	}
	return locks
}

// endFormer ends the handle with a token that another one has swapped or released, if it belongs to this Locker.
func (l *Locker) endFormer(token any) {
	l.mu.Lock()
	k := l.held[token]
	l.mu.Unlock()
	if k != nil {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.lose("Resume has taken it over")
	}
}
