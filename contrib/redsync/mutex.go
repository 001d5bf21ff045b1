package redsync

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/contrib/redsync/redis"
)

// A Mutex is a lock with a name. It is safe for concurrent use, and knows the lock of its last Lock
// only. A copy is the same Mutex.
type Mutex struct {
	name          string
	expiry        time.Duration
	tries         int
	delayFunc     DelayFunc
	genValueFunc  func() (string, error)
	driftFactor   float64
	timeoutFactor float64
	setNXOnExtend bool

	*state // nil in the tests of redsync: they make a Mutex without NewMutex, from the following
	pools  []redis.Pool
	//lint:ignore U1000 they read it
	quorum int
}

// state is what copies of a Mutex share.
type state struct {
	redsync *Redsync

	mu    sync.Mutex
	lock  *redlock.Lock
	value string
}

func (m *Mutex) shared() *state {
	if m.state == nil {
		m.state = &state{redsync: New(m.pools...)}
	}
	return m.state
}

// Name returns the name, which is the key.
func (m *Mutex) Name() string { return m.name }

// Value returns the value on the nodes: empty before Lock, unless WithValue gave it.
func (m *Mutex) Value() string {
	s := m.shared()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.value
}

// Until returns when the validity ends, and zero before Lock.
func (m *Mutex) Until() time.Time { return m.current().Until() }

// TryLock is TryLockContext without a ctx.
func (m *Mutex) TryLock() error { return m.TryLockContext(context.Background()) }

// TryLockContext does not wait for a holder.
func (m *Mutex) TryLockContext(ctx context.Context) error { return m.acquire(ctx, 1) }

// Lock is LockContext without a ctx.
func (m *Mutex) Lock() error { return m.LockContext(context.Background()) }

// LockContext waits for a holder as long as all tries would take. It fails with *ErrTaken if
// somebody else has the lock, with ErrFailed if ctx ended, or else with the errors of the nodes.
func (m *Mutex) LockContext(ctx context.Context) error { return m.acquire(ctx, m.tries) }

func (m *Mutex) acquire(ctx context.Context, tries int) error {
	ctx = orBackground(ctx)
	locker, err := m.locker()
	if err != nil {
		return err
	}
	if tries < 1 {
		return ErrFailed
	}
	var options []redlock.AcquireOption
	if m.genValueFunc != nil {
		value, err := m.genValueFunc()
		if err != nil {
			return err
		}
		options = append(options, redlock.Owner(value))
	}
	call := locker.TryAcquire
	if tries > 1 {
		call = locker.Acquire
		options = append(options, redlock.Wait(m.patience(tries)))
	}
	lock, err := call(ctx, m.name, m.expiry, options...)
	if err != nil {
		return translate(ctx, err)
	}
	m.adopt(lock)
	return nil
}

// patience returns the time of so many tries: between a millisecond, because 0 means for ever, and
// a year. It assumes that the delay stays the same after 1,000 tries.
func (m *Mutex) patience(tries int) time.Duration {
	const known, longest = 1000, 365 * 24 * time.Hour
	var total, last time.Duration
	for i := 1; i < min(tries, known) && total < longest; i++ {
		last = min(m.delayFunc(i), longest)
		total += last
	}
	if more := time.Duration(tries - known); more > 0 && last > 0 {
		if more > longest/last {
			return longest
		}
		total += more * last
	}
	return min(max(total, time.Millisecond), longest)
}

// Unlock is UnlockContext without a ctx.
func (m *Mutex) Unlock() (bool, error) { return m.UnlockContext(context.Background()) }

// UnlockContext frees the lock, even if ctx has ended, and reports whether it was still held.
func (m *Mutex) UnlockContext(ctx context.Context) (bool, error) {
	ctx = context.WithoutCancel(orBackground(ctx))
	lock, err := m.held(ctx)
	if err == nil {
		err = lock.Release(ctx)
	}
	if err == nil {
		return true, nil
	}
	if errors.Is(err, redlock.ErrLost) || errors.Is(err, redlock.ErrReleased) || errors.Is(err, errNoValue) {
		return false, ErrLockAlreadyExpired
	}
	return false, translate(ctx, err)
}

// Extend is ExtendContext without a ctx.
func (m *Mutex) Extend() (bool, error) { return m.ExtendContext(context.Background()) }

// ExtendContext resets the expiry and reports whether the lock is held. After Until it always
// fails.
func (m *Mutex) ExtendContext(ctx context.Context) (bool, error) {
	ctx = orBackground(ctx)
	lock, err := m.held(ctx)
	if err == nil {
		err = lock.Renew(ctx, m.expiry)
	}
	if err == nil {
		return true, nil
	}
	if errors.Is(err, redlock.ErrLost) || errors.Is(err, redlock.ErrReleased) {
		return false, ErrExtendFailed
	}
	return false, translate(ctx, err)
}

// Valid is ValidContext without a ctx.
func (m *Mutex) Valid() (bool, error) { return m.ValidContext(context.Background()) }

// ValidContext reports whether the lock is held. It asks the nodes only for a lock of WithValue.
func (m *Mutex) ValidContext(ctx context.Context) (bool, error) {
	if lock := m.current(); lock != nil || m.Value() == "" {
		return lock.Validity() > 0, nil
	}
	locker, err := m.locker()
	if err != nil {
		return false, err
	}
	state, err := locker.Inspect(orBackground(ctx), m.name)
	if err != nil {
		return false, err
	}
	return state.Held && state.Token == m.Value(), nil
}

// held returns the lock of Lock, or that of WithValue.
func (m *Mutex) held(ctx context.Context) (*redlock.Lock, error) {
	if lock := m.current(); lock != nil {
		return lock, nil
	}
	locker, err := m.locker()
	if err != nil {
		return nil, err
	}
	value := m.Value()
	if value == "" {
		return nil, errNoValue
	}
	lock, err := locker.Resume(ctx, m.name, value, m.expiry, redlock.KeepToken())
	if err != nil {
		return nil, err
	}
	m.adopt(lock)
	return lock, nil
}

func (m *Mutex) current() *redlock.Lock {
	s := m.shared()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lock
}

func (m *Mutex) adopt(lock *redlock.Lock) {
	s := m.shared()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lock, s.value = lock, lock.Token()
}

func (m *Mutex) locker() (*redlock.Locker, error) {
	r := m.shared().redsync
	return r.locker, r.err
}

func orBackground(ctx context.Context) context.Context {
	if ctx == nil {
		return context.Background()
	}
	return ctx
}
