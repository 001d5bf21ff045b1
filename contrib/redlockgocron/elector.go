package redlockgocron

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/dropin"
)

// ErrNotLeader means that another process leads, or none at the moment.
var ErrNotLeader = errors.New("redlockgocron: not the leader")

// Elector is a gocron.Elector. It is safe for concurrent use.
type Elector struct {
	ttl       time.Duration
	ctx       context.Context // ends with Close
	cancel    context.CancelFunc
	tried     chan struct{} // closed after the first attempt
	markTried func()
	done      chan struct{} // closed when the elections are over
	err       error         // their result; read after done
	tasks     sync.WaitGroup

	mu     sync.Mutex
	lock   *redlock.Lock // nil unless tasks may start
	reason error         // why there is no lock; nil if another process has it
}

// NewElector makes an Elector and takes part in elections in the background. All schedulers with
// the same jobs need the same key and ttl. If the leader crashes, the next one leads within ttl and
// a second. Use the key for nothing else: any holder of it, even a reader, is taken for the leader.
// Close the Elector before the Locker.
func NewElector(locker *redlock.Locker, key string, ttl time.Duration) *Elector {
	key = strings.Clone(key)
	e := &Elector{ttl: ttl, tried: make(chan struct{}), done: make(chan struct{})}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	e.markTried = sync.OnceFunc(func() { close(e.tried) })
	go func() {
		defer close(e.done)
		e.err = locker.Lead(e.ctx, key, ttl, e.lead, redlock.OnWait(e.standBy))
		e.set(nil, e.err)
		e.markTried()
	}()
	return e
}

// lead lets tasks start until ctx ends. The key is released when it returns.
func (e *Elector) lead(ctx context.Context, lock *redlock.Lock) error {
	e.set(lock, nil)
	e.markTried()
	<-ctx.Done()
	ended := lock.Err()
	e.set(nil, ended)
	// A lost key protects no task, and waiting for a slow one would only hold up the other jobs.
	if ended == nil || errors.Is(ended, redlock.ErrClosed) {
		e.tasks.Wait()
	}
	return nil
}

// tieTime is how long a refusal is not taken as final. Electors that start together may all be refused
// just before one wins, and then none would run the jobs that are due at the start.
const tieTime = 500 * time.Millisecond

func (e *Elector) standBy(reason error) {
	undecided := tieTime
	if dropin.WaitsOut(reason) { // Redis has started together with the service, and the first election is still to come
		undecided += dropin.PauseLeft(reason)
	}
	if errors.Is(reason, redlock.ErrHeld) {
		reason = nil
	}
	e.set(nil, reason)
	time.AfterFunc(undecided, e.markTried)
}

func (e *Elector) set(lock *redlock.Lock, reason error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lock, e.reason = lock, reason
}

// String returns the name of the type, so that printing reads no field that may be changing.
func (*Elector) String() string { return "redlockgocron.Elector" }

// IsLeader returns nil while this process leads, and otherwise ErrNotLeader. Unless another process
// leads, the error also wraps the reason, such as redlock.ErrNoQuorum with the errors of the nodes.
//
// It waits until the Elector's first attempt is over or ctx ends, so that jobs at the start are not
// skipped. That attempt takes as long as redlock.Locker.TryAcquire, and half a second more if it
// fails. If Redis has just started, that can be a whole ttl: see [redlock.GuardAuto]. Later calls return
// at once.
func (e *Elector) IsLeader(ctx context.Context) error {
	e.awaitFirstAttempt(ctx)
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.status()
}

func (e *Elector) awaitFirstAttempt(ctx context.Context) {
	select {
	case <-e.tried:
	case <-ctx.Done():
	}
}

// status returns the result of IsLeader. The caller holds e.mu.
func (e *Elector) status() error {
	reason := e.reason
	if e.lock != nil {
		reason = e.lock.Err()
	}
	switch {
	case reason != nil:
		return fmt.Errorf("%w: %w", ErrNotLeader, reason)
	case e.lock == nil || e.ctx.Err() != nil:
		return ErrNotLeader
	}
	return nil
}

// Task makes a task for a job. The ctx of fn ends when this process stops leading, or with the job.
// If this process does not lead, the task returns the error of IsLeader and does not run fn. It
// reports a loss as [Locker.Task] does.
func (e *Elector) Task(fn func(ctx context.Context) error) gocron.Task {
	return gocron.NewTask(func(ctx context.Context) error {
		lock, err := e.beginTask(ctx)
		if err != nil {
			return err
		}
		defer e.tasks.Done()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(e.ctx, cancel)()
		return under(ctx, lock, e.ttl, fn)
	})
}

func (e *Elector) beginTask(ctx context.Context) (*redlock.Lock, error) {
	e.awaitFirstAttempt(ctx)
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := e.status(); err != nil {
		return nil, err
	}
	e.tasks.Add(1)
	return e.lock, nil
}

// closeLimit is how long Close waits for tasks. gocron's Shutdown has the same default.
const closeLimit = 10 * time.Second

// Close ends the ctxs of running tasks, and releases the key once they have returned. Another process
// leads a round trip later. Close knows only the tasks made by Task, so shut the scheduler down first.
//
// If tasks are still running after ten seconds, Close returns an error, and the key is renewed until
// they return or the Locker is closed. Close also returns an error if the elections had ended before,
// for a bad ttl for instance.
func (e *Elector) Close() error {
	e.cancel()
	select {
	case <-e.done:
		return e.err
	case <-time.After(closeLimit):
		return fmt.Errorf("redlockgocron: close: tasks are still running after %v, and keep the key", closeLimit)
	}
}
