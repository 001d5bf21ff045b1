package redlock

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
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
	if k.shared {
		l.shared[k.Token()] = append(l.shared[k.Token()], k)
		l.sharing.Store(true)
	}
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
	if token := k.Token(); k.shared {
		l.shared[token] = slices.DeleteFunc(l.shared[token], func(other *Lock) bool { return other == k })
		if len(l.shared[token]) == 0 {
			delete(l.shared, token)
		}
	}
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

// endOthers ends this Locker's other handles with a token that k has swapped or is releasing, and a hold
// with that value.
func (l *Locker) endOthers(k *Lock, token, why string) {
	for _, other := range l.handlesOf(token) {
		// Each key of a lock is resumed by itself, so handles of one token may have different keys.
		if other == k || !slices.ContainsFunc(other.keys, func(key any) bool { return slices.Contains(k.keys, key) }) {
			continue
		}
		other.mu.Lock()
		other.lose(why)
		if wire.IsReleased(token) {
			other.stopKeeping() // or a retry would store it again
		}
		other.mu.Unlock()
	}
}

// handlesOf returns the locks whose keys have this value.
func (l *Locker) handlesOf(token string) []*Lock {
	l.mu.Lock()
	defer l.mu.Unlock()
	handles := slices.Clone(l.shared[token])
	if k := l.held[token]; k != nil {
		handles = append(handles, k)
	}
	if wire.IsReleased(token) {
		for _, k := range l.held {
			if k.minHold > 0 && k.releasedValue() == token {
				handles = append(handles, k)
			}
		}
	}
	return handles
}
