package redsync

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/contrib/redsync/redis"
	"github.com/redlock-go/redlock/internal/dropin"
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
	turn    chan struct{} // full while an Extend or Unlock is under way

	mu      sync.Mutex
	holding // embedded, because the tests of redsync read its value
}

// holding is the lock of the last Lock, or the value of WithValue.
type holding struct {
	lock      *redlock.Lock   // nil if this process has not held it yet
	locker    *redlock.Locker // which has granted lock
	value     string
	mayRepeat bool // the value is the caller's, so a later lock may have it too
}

func newState(r *Redsync) *state { return &state{redsync: r, turn: make(chan struct{}, 1)} }

func (m *Mutex) shared() *state {
	if m.state == nil {
		m.state = newState(New(m.pools...))
	}
	return m.state
}

// String returns the name, so that printing a Mutex does not show its value.
func (m *Mutex) String() string {
	if m == nil { // fmt would print a panic for a struct that embeds it
		return "<nil>"
	}
	return m.name
}

// Name returns the name, which is the key.
func (m *Mutex) Name() string { return m.name }

// Value returns the value on the nodes: empty before Lock, unless WithValue gave it. Another process can
// extend or unlock the lock with it. So from this call on, or always with WithGenValueFunc, local callers wait for
// the lock at the nodes, where a contended key then costs about 25 more commands for each lock.
func (m *Mutex) Value() string {
	h := m.current()
	h.disclose()
	return h.value
}

// Until returns when the validity ends, and zero before Lock.
func (m *Mutex) Until() time.Time {
	allowed := 0.01 // by the Locker
	if m.shared().redsync.user == nil {
		allowed = defaultDriftFactor
	}
	until := m.current().lock.Until()
	if until.IsZero() || m.driftFactor <= allowed {
		return until
	}
	return until.Add(-time.Duration(float64(m.expiry) * (m.driftFactor - allowed)))
}

// TryLock is TryLockContext without a ctx.
func (m *Mutex) TryLock() error { return m.TryLockContext(context.Background()) }

// TryLockContext does not wait for a holder, but like LockContext it waits for up to 65 s after a restart of Redis. The end of
// ctx is an error of the nodes.
func (m *Mutex) TryLockContext(ctx context.Context) error { return m.acquire(ctx, 1) }

// Lock is LockContext without a ctx.
func (m *Mutex) Lock() error { return m.LockContext(context.Background()) }

// LockContext waits for a holder as long as all tries would take, and for up to 65 s more after a restart of Redis. It fails
// with *ErrTaken if somebody else has the lock, with ErrFailed if ctx ended, or else with the errors of the nodes.
func (m *Mutex) LockContext(ctx context.Context) error { return m.acquire(ctx, m.tries) }

func (m *Mutex) acquire(ctx context.Context, tries int) error {
	ctx = orBackground(ctx)
	var options []redlock.AcquireOption
	if m.genValueFunc != nil {
		value, err := m.genValueFunc()
		if err != nil {
			return err
		}
		options = append(options, dropin.Value(strings.Clone(value)).(redlock.AcquireOption))
	}
	if tries < 1 {
		return ErrFailed
	}
	r := m.shared().redsync
	return r.use(m.expiry, func(locker *redlock.Locker) (err error) {
		if r.user != nil && slices.ContainsFunc(r.user.clients, heedsCtx) {
			limit := max(time.Millisecond, time.Duration(float64(m.expiry)*m.timeoutFactor))
			options = append(options, dropin.Limit(limit).(redlock.AcquireOption))
		}
		waiting, cancel := context.WithCancel(ctx)
		defer cancel()
		if r.user != nil { // the Locker may stay open for others
			defer context.AfterFunc(r.user.life, cancel)()
		}
		var lock *redlock.Lock
		if tries == 1 {
			lock, err = locker.TryAcquire(waiting, m.name, m.expiry, options...)
		} else {
			lock, err = m.await(waiting, locker, tries, options)
		}
		switch {
		case err == nil:
		case waiting.Err() != nil && ctx.Err() == nil:
			return errClosed
		case tries > 1 && ctx.Err() != nil:
			return ErrFailed
		default:
			return lockError(ctx, err)
		}
		h := holding{lock: lock, locker: locker, value: lock.Token(), mayRepeat: m.genValueFunc != nil}
		h.endPredecessor()
		m.adopt(h)
		if h.mayRepeat {
			h.disclose()
		}
		return nil
	})
}

var firstAcquire = dropin.Spent(0).(redlock.AcquireOption)

// await waits for the lock as long as so many tries take, unless ctx ends.
func (m *Mutex) await(
	ctx context.Context, locker *redlock.Locker, tries int, options []redlock.AcquireOption,
) (*redlock.Lock, error) {
	begin, patience, queueFor := time.Now(), m.patience(tries), time.Duration(math.MaxInt64)
	deadline, hasDeadline := ctx.Deadline()
	if hasDeadline {
		// On a busy key, the head of the queue has the least time left, and its work would be cut off.
		queueFor = max(time.Millisecond, time.Until(deadline)/2)
	}
	// Any acquire may wait out a restart. If the server keeps crashing, they must not each wait for 65 s.
	again := func(more ...redlock.AcquireOption) []redlock.AcquireOption {
		return append(slices.Concat(options, more), dropin.Spent(time.Since(begin)).(redlock.AcquireOption))
	}
	lock, err := locker.Acquire(ctx, m.name, m.expiry, append(options, firstAcquire, redlock.Wait(min(patience, queueFor)))...)
	if mayPass(err) && ctx.Err() == nil {
		patience += roundTripsOf(tries, locker) // only now, because a new Locker knows no round trip
		if left := min(patience, queueFor) - time.Since(begin); left > 0 && dropin.PauseLeft(err) < left {
			lock, err = locker.Acquire(ctx, m.name, m.expiry, again(redlock.Wait(left))...)
		}
	}
	if q, ok := errors.AsType[*redlock.QuorumError](err); ok && q.Nodes == nil && errors.Is(err, redlock.ErrHeld) {
		// It has only waited for a lock of this process, whose key may have been freed elsewhere.
		lock, err = locker.TryAcquire(ctx, m.name, m.expiry, again()...)
	}
	for try := 1; queueFor < patience && mayPass(err) && ctx.Err() == nil && time.Since(begin) < patience; try++ {
		left := min(patience-time.Since(begin), time.Until(deadline))
		if pause := dropin.PauseLeft(err); pause > 0 {
			if pause >= left {
				break
			}
			// The Locker limits how many calls wait in a pause, and would not count one that sleeps here.
			return locker.Acquire(ctx, m.name, m.expiry, again(redlock.Wait(left))...)
		}
		select {
		case <-time.After(min(max(m.delayFunc(try), time.Millisecond), patience-time.Since(begin))):
			lock, err = locker.TryAcquire(ctx, m.name, m.expiry, again()...)
		case <-ctx.Done():
		}
	}
	return lock, err
}

// mayPass reports whether another try may get the lock after this error.
func mayPass(err error) bool {
	return errors.Is(err, redlock.ErrNotAcquired) && !errors.Is(err, redlock.ErrClosed) && !dropin.IsFinal(err)
}

// longest limits both parts of a wait, so that nothing overflows.
const longest = 365 * 24 * time.Hour

// roundTripsOf returns how long redsync waits for the nodes before the last of so many tries. Each try that fails takes a
// SET and a release, and waits for the slowest node.
func roundTripsOf(tries int, locker *redlock.Locker) time.Duration {
	var slowest time.Duration
	for _, n := range locker.Stats().Nodes {
		if n.Up || n.Cause() == "timeout" { // redsync also waits for a node that is too slow to vote here
			slowest = max(slowest, n.RoundTrip)
		}
	}
	return time.Duration(min(2*float64(tries-1)*float64(slowest), float64(longest)))
}

// patience returns the delays of so many tries: between a millisecond, because 0 means for ever, and
// a year. It assumes that the delay stays the same after 1,000 tries.
func (m *Mutex) patience(tries int) time.Duration {
	const known = 1000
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

// UnlockContext deletes the key where it has the value, even if ctx has ended, and reports whether a quorum had. It
// first waits for an Extend that is under way. It fails with *ErrTaken if somebody else has the lock, with
// ErrLockAlreadyExpired if nobody has, or else with the errors of the nodes.
func (m *Mutex) UnlockContext(ctx context.Context) (bool, error) {
	ctx = context.WithoutCancel(orBackground(ctx))
	err := m.inTurn(ctx, func(locker *redlock.Locker, h holding) (err error) {
		if h.lock.Err() == nil {
			err = h.lock.Release(ctx)
		} else {
			err = dropin.Release(ctx, locker, m.name, h.value, m.expiry, h.mayRepeat)
			if err == nil && dropin.HadGap(h.lock) {
				return ErrLockAlreadyExpired
			}
		}
		if err == nil {
			return nil
		}
		if !errors.Is(err, redlock.ErrLost) {
			return outageError(ctx, err)
		}
		q, ok := errors.AsType[*redlock.QuorumError](err)
		if !ok {
			return ErrLockAlreadyExpired
		}
		return unlockError(q, m.takenOn(ctx, locker, q))
	})
	return err == nil, err
}

// takenOn returns a test for the nodes on which somebody else has the key after a refused release. That does not ask
// all nodes, nor wait for them.
func (m *Mutex) takenOn(ctx context.Context, locker *redlock.Locker, q *redlock.QuorumError) func(node int) bool {
	var state *redlock.State
	if len(q.Nodes) > 1 {
		state, _ = locker.Inspect(ctx, m.name) // the release has told enough to do without
	}
	return func(i int) bool { return dropin.IsTaken(q.Nodes[i].Err) || state != nil && state.Nodes[i].TTL != 0 }
}

// Extend is ExtendContext without a ctx.
func (m *Mutex) Extend() (bool, error) { return m.ExtendContext(context.Background()) }

// ExtendContext resets the expiry where the key has the value, and reports whether a quorum had. It fails with
// *ErrTaken if the key is gone or somebody else has it, or else with the errors of the nodes.
func (m *Mutex) ExtendContext(ctx context.Context) (bool, error) {
	ctx = orBackground(ctx)
	err := m.inTurn(ctx, func(locker *redlock.Locker, h holding) error {
		if h.lock.Err() == nil {
			err := h.lock.Renew(ctx, m.expiry)
			if q, ok := errors.AsType[*redlock.QuorumError](err); err == nil || ok && q.Refused > 0 || h.lock.Err() == nil {
				return extendError(ctx, err)
			}
		}
		if ctx.Err() != nil {
			return outageError(ctx, ctx.Err())
		}
		if h.value == "" || dropin.HadGap(h.lock) {
			return takenOnAll(locker)
		}
		// The handle has ended, or there was none, but the nodes may still have the value.
		options := []redlock.AcquireOption{redlock.KeepToken()}
		if h.mayRepeat {
			options = append(options, dropin.Value(h.value).(redlock.AcquireOption))
		}
		lock, err := locker.Resume(ctx, m.name, h.value, m.expiry, options...)
		if q, ok := errors.AsType[*redlock.QuorumError](err); ok && q.Granted >= q.Quorum {
			return ErrExtendFailed
		}
		if err != nil {
			return extendError(ctx, err)
		}
		h.lock, h.locker = lock, locker
		m.adopt(h)
		return nil
	})
	return err == nil, err
}

// Valid is ValidContext without a ctx.
func (m *Mutex) Valid() (bool, error) { return m.ValidContext(context.Background()) }

// ValidContext asks the nodes whether a quorum has the value. The error is about the nodes that do not, so it may come
// with true.
func (m *Mutex) ValidContext(ctx context.Context) (valid bool, err error) {
	ctx, value := orBackground(ctx), m.current().value
	err = m.shared().redsync.use(m.expiry, func(locker *redlock.Locker) error {
		if value == "" {
			return takenOnAll(locker)
		}
		state, err := locker.Inspect(ctx, m.name)
		if state == nil {
			return outageError(ctx, err)
		}
		valid = state.Held && state.Token == value
		return validError(state, value)
	})
	return valid, err
}

// inTurn calls f once no other Extend or Unlock of this Mutex is under way.
func (m *Mutex) inTurn(ctx context.Context, f func(*redlock.Locker, holding) error) error {
	s := m.shared()
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return outageError(ctx, ctx.Err())
	}
	return s.redsync.use(m.expiry, func(locker *redlock.Locker) error { return f(locker, m.current()) })
}

func (m *Mutex) current() holding {
	s := m.shared()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.holding
}

func (m *Mutex) adopt(h holding) {
	s := m.shared()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holding = h
}

func orBackground(ctx context.Context) context.Context {
	if ctx == nil {
		return context.Background()
	}
	return ctx
}
