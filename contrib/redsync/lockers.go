package redsync

import (
	"fmt"
	"os"
	"reflect"
	"sync"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/dropin"
)

// redsync's New costs nothing and has no Close, so programs call it for each lock. All Redsyncs over the same clients
// therefore share one Locker, which is opened for a call and closes itself after a rest.

const (
	rest = 10 * time.Second

	// A program may also make a client for each lock. Beyond so many Lockers, the rest is short.
	manyLockers = 16
	shortRest   = 100 * time.Millisecond
)

// lockers has the Lockers that are open. Whoever removes one from the map closes it, after unlocking the mutex.
var lockers = struct {
	sync.Mutex
	byClients map[any]*sharedLocker // by the result of keyOf
}{byClients: make(map[any]*sharedLocker)}

// sharedLocker is the Locker of some clients. Locker and key never change, and the mutex of [lockers] guards the other
// fields. Once it is closed it stays so, and the next call over these clients opens another.
type sharedLocker struct {
	*redlock.Locker
	key     any         // its key in lockers
	users   int         // how many Redsyncs have used it, and were not closed
	calls   int         // how many calls are between join and leave
	expires time.Time   // all keys have expired by then, so owed releases no longer matter
	timer   *time.Timer // runs closeIfIdle; nil before the end of the first call
}

// isOpen reports whether s is still the Locker of its clients. The caller holds the mutex of [lockers].
func (s *sharedLocker) isOpen() bool { return lockers.byClients[s.key] == s }

// keyOf returns a map key for a list of clients, or nil if one of them cannot be compared.
func keyOf(clients []goredis.UniversalClient) (key any) {
	type list struct {
		client goredis.UniversalClient
		others any
	}
	for _, c := range clients {
		if !reflect.ValueOf(c).Comparable() {
			return nil
		}
		key = list{c, key}
	}
	return key
}

// join returns the Locker for a call, which must end with [sharedLocker.leave].
func (u *user) join() (*sharedLocker, error) {
	lockers.Lock()
	defer lockers.Unlock()
	if u.life.Err() != nil {
		return nil, errClosed
	}
	s := lockers.byClients[u.key]
	if s == nil {
		locker, err := open(u.clients)
		if err != nil {
			return nil, err
		}
		s = &sharedLocker{Locker: locker, key: u.key}
		lockers.byClients[u.key] = s
	}
	if u.shared != s {
		u.shared = s
		s.users++
	}
	s.calls++
	return s, nil
}

// guardVariable chooses another restart guard, and needs no change of code.
const guardVariable = "REDSYNC_RESTART_GUARD"

var guards = map[string]redlock.GuardMode{"": redlock.GuardAuto, "brief": redlock.GuardBrief, "off": redlock.GuardOff}

func open(clients []goredis.UniversalClient) (*redlock.Locker, error) {
	timeout := minNodeTimeout
	for _, c := range clients {
		timeout = max(timeout, timeoutsOf(c).read)
	}
	name := os.Getenv(guardVariable)
	guard, ok := guards[name]
	if !ok {
		return nil, fmt.Errorf("redsync: %s is %q; set it to brief or off, or remove it", guardVariable, name)
	}
	return redlock.New(clients, dropin.ThroughClients(timeout).(redlock.Option), redlock.WithRestartGuard(guard))
}

// leave ends a call about a key with this expiry.
func (s *sharedLocker) leave(expiry time.Duration) {
	lockers.Lock()
	defer lockers.Unlock()
	s.calls--
	if expires := time.Now().Add(expiry); expires.After(s.expires) {
		s.expires = expires
	}
	d := rest
	if len(lockers.byClients) > manyLockers {
		d = shortRest
	}
	switch {
	case !s.isOpen():
	case s.timer == nil:
		s.timer = time.AfterFunc(d, s.closeIfIdle)
	default:
		s.timer.Reset(d)
	}
}

// closeIfIdle closes s, unless it has calls or work. Then it looks again after another rest.
func (s *sharedLocker) closeIfIdle() {
	lockers.Lock()
	isOpen := s.isOpen()
	idle := isOpen && s.calls == 0 && !s.hasWork()
	if idle {
		delete(lockers.byClients, s.key)
	} else if isOpen {
		s.timer.Reset(rest)
	}
	lockers.Unlock()
	if idle {
		_ = s.Close() // nobody is left to hear that a client is still busy
	}
}

// hasWork reports whether the Locker has locks to restore after a restart, or owes releases.
func (s *sharedLocker) hasWork() bool {
	stats := s.Stats()
	for _, n := range stats.Nodes {
		if n.Debts > 0 && time.Now().Before(s.expires) {
			return true
		}
	}
	return stats.Holding > 0
}

// quit is called after u.life is cancelled. It closes the Locker of u if no other Redsync has used that.
func (u *user) quit() error {
	lockers.Lock()
	s := u.shared
	last := false
	if s != nil && s.isOpen() {
		s.users--
		last = s.users == 0
	}
	u.shared = nil
	if last {
		delete(lockers.byClients, s.key)
		if s.timer != nil {
			s.timer.Stop()
		}
	}
	lockers.Unlock()
	if !last {
		return nil
	}
	return s.Close()
}
