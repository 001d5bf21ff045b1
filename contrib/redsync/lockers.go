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

var lockers = struct {
	sync.Mutex
	byClients map[any]*sharedLocker
}{byClients: make(map[any]*sharedLocker)}

// sharedLocker is the Locker of some clients. Its other fields are guarded by lockers.
type sharedLocker struct {
	*redlock.Locker
	key     any
	users   int // Redsyncs that have used it, and were not closed
	calls   int
	expires time.Time   // all keys have expired by then, so owed releases no longer matter
	timer   *time.Timer // nil before the end of the first call
}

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

// join returns the Locker for a call, which must end with leave.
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

// guardVariable lets tests that start their own server do without the wait for it, and needs no change of code.
const guardVariable = "REDSYNC_RESTART_GUARD"

func open(clients []goredis.UniversalClient) (*redlock.Locker, error) {
	timeout := minNodeTimeout
	for _, c := range clients {
		timeout = max(timeout, timeoutsOf(c).read)
	}
	options := []redlock.Option{dropin.ThroughClients(timeout).(redlock.Option)}
	switch guard := os.Getenv(guardVariable); {
	case guard == "off":
		options = append(options, redlock.WithRestartGuard(redlock.GuardOff))
	case guard != "":
		return nil, fmt.Errorf("redsync: %s is %q; set it to off, or remove it", guardVariable, guard)
	case len(clients) == 1:
		options = append(options, redlock.WithRestartGuard(redlock.GuardBrief))
	}
	return redlock.New(clients, options...)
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
	case lockers.byClients[s.key] != s:
	case s.timer == nil:
		s.timer = time.AfterFunc(d, s.closeIfIdle)
	default:
		s.timer.Reset(d)
	}
}

func (s *sharedLocker) closeIfIdle() {
	lockers.Lock()
	isOpen := lockers.byClients[s.key] == s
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

// quit follows the end of u's life, and closes its Locker if no other Redsync has used that.
func (u *user) quit() error {
	lockers.Lock()
	s, last := u.shared, false
	if s != nil && lockers.byClients[s.key] == s {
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
