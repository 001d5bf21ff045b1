package redsync

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/contrib/redsync/redis"
	"github.com/redlock-go/redlock/internal/dropin"
)

// Redsync makes mutexes over one set of nodes. It is safe for concurrent use.
type Redsync struct {
	locker *redlock.Locker // with From
	user   *user           // with New
}

// user is what a Redsync knows of the Locker that it shares with others.
type user struct {
	clients []goredis.UniversalClient
	key     any           // of their shared Locker
	shared  *sharedLocker // the latest that it has used; guarded by lockers

	life context.Context // ends with Close
	end  context.CancelFunc
}

var errClosed = fmt.Errorf("redsync: %w", redlock.ErrClosed)

// New makes a Redsync over pools, one for each node. It sends nothing, starts no goroutine and needs no
// Close, so you can call it for each lock. If it cannot use the pools, each Lock returns the reason.
func New(pools ...redis.Pool) *Redsync {
	u := &user{clients: make([]goredis.UniversalClient, len(pools))}
	for i, pool := range pools {
		u.clients[i] = pool.Client()
	}
	u.key = keyOf(u.clients)
	if u.key == nil {
		u.key = u
	}
	u.life, u.end = context.WithCancel(context.Background())
	return &Redsync{user: u}
}

// From makes a Redsync over a Locker of yours, with its restart guard and its timeouts.
func From(locker *redlock.Locker) *Redsync { return &Redsync{locker: locker} }

// Close makes all calls fail, and closes the Locker unless another Redsync over the same clients has used
// it. Held locks live out their expiry.
func (r *Redsync) Close() error {
	if r.user == nil {
		return r.locker.Close()
	}
	r.user.end()
	return r.user.quit()
}

// use calls f with the Locker, for a key with this expiry.
func (r *Redsync) use(expiry time.Duration, f func(*redlock.Locker) error) error {
	if r.user == nil {
		return f(r.locker)
	}
	s, err := r.user.join()
	if err != nil {
		return err
	}
	defer s.leave(expiry)
	return f(s.Locker)
}

// NewMutex returns a mutex with that name.
func (r *Redsync) NewMutex(name string, options ...Option) *Mutex {
	m := &Mutex{
		state: newState(r), name: strings.Clone(name), expiry: 8 * time.Second, tries: 32,
		driftFactor: defaultDriftFactor, timeoutFactor: 0.05,
		delayFunc: func(int) time.Duration { return 50*time.Millisecond + rand.N(200*time.Millisecond) },
	}
	for _, o := range options {
		o.Apply(m)
	}
	return m
}

// A DelayFunc says how long to wait before a try.
type DelayFunc func(tries int) time.Duration

// An Option configures a mutex.
type Option interface {
	Apply(*Mutex)
}

// OptionFunc is a function that configures a mutex.
type OptionFunc func(*Mutex)

// Apply calls f(mutex).
func (f OptionFunc) Apply(mutex *Mutex) { f(mutex) }

// WithExpiry sets the TTL (default 8 s).
func WithExpiry(expiry time.Duration) Option {
	return OptionFunc(func(m *Mutex) { m.expiry = expiry })
}

// WithTries sets the number of tries (default 32). Lock waits as long as they would take.
func WithTries(tries int) Option { return OptionFunc(func(m *Mutex) { m.tries = tries }) }

// WithRetryDelay sets the delay between two tries (default 50 to 250 ms).
func WithRetryDelay(delay time.Duration) Option {
	return WithRetryDelayFunc(func(int) time.Duration { return delay })
}

// WithRetryDelayFunc sets the delays between tries.
func WithRetryDelayFunc(delayFunc DelayFunc) Option {
	return OptionFunc(func(m *Mutex) { m.delayFunc = delayFunc })
}

// WithGenValueFunc sets the value, which is stored as given and may repeat. Lock then takes two round trips,
// and a node that misses Unlock keeps the key until it expires. Do not return a Value that this package has made.
// As in redsync, an Unlock that the network has delayed can free a later lock with the same value.
func WithGenValueFunc(genValueFunc func() (string, error)) Option {
	return OptionFunc(func(m *Mutex) { m.genValueFunc = genValueFunc })
}

// WithValue sets the value of a lock that another Mutex made, to extend or unlock it here.
func WithValue(v string) Option {
	v = strings.Clone(v)
	return OptionFunc(func(m *Mutex) { m.holding = holding{value: v, mayRepeat: !dropin.IsToken(v)} })
}

// WithSetNXOnExtend changes nothing: Extend always repairs a minority of the nodes.
func WithSetNXOnExtend() Option { return OptionFunc(func(m *Mutex) { m.setNXOnExtend = true }) }

// defaultDriftFactor covers chrony, which corrects a clock by running it up to 8.3 % fast or slow.
const defaultDriftFactor = 0.09

// WithDriftFactor sets the part of the expiry that Until leaves out (default 0.09). It is 0.01 at least, or 0.09 with From.
func WithDriftFactor(factor float64) Option {
	return OptionFunc(func(m *Mutex) { m.driftFactor = factor })
}

// WithTimeoutFactor sets the part of the expiry for which a try waits for the nodes (default 0.05). As in
// redsync, it applies only to clients with ContextTimeoutEnabled; others wait for their ReadTimeout.
func WithTimeoutFactor(factor float64) Option {
	return OptionFunc(func(m *Mutex) { m.timeoutFactor = factor })
}

// WithFailFast changes nothing: a call never waits for more nodes than it needs.
func WithFailFast(bool) Option { return OptionFunc(func(*Mutex) {}) }

// WithShufflePools changes nothing: all nodes are asked at once.
func WithShufflePools(bool) Option { return OptionFunc(func(*Mutex) {}) }
