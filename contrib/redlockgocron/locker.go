package redlockgocron

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/redlock-go/redlock"
)

// ErrNoName refuses a job without a name, because all jobs made with Task would share one lock.
var ErrNoName = errors.New("redlockgocron: the job has no name: give it one with gocron.WithName")

// unnamed is the end of the default name of a job: gocron takes the name of the function.
const unnamed = "/redlockgocron.(*task).run-fm"

// Locker is a gocron.Locker. It uses the name of a job as the key, so give each job a name with
// gocron.WithName.
type Locker struct {
	locker  *redlock.Locker
	ttl     time.Duration
	options []redlock.AcquireOption

	mu   sync.Mutex
	held map[context.Context]*redlock.Lock // by the ctx of the job that runs
}

// NewLocker makes a Locker. It renews the lock while the job runs, for however long. If the process
// crashes, other instances can run the job after ttl.
//
// Schedulers start the same tick at different moments, so the key is kept for minHold from the start
// of the job, even if the job ends earlier. If the starts may differ by d, including any time in
// gocron's queues, choose more than d and less than the period minus d. Half the period allows for the
// largest d. With 0 the key is free when the job ends.
//
// ttl and minHold have the limits of redlock. If one is out of range, no job runs. gocron tells the
// reason to its listener AfterLockError.
func NewLocker(locker *redlock.Locker, ttl, minHold time.Duration) *Locker {
	options := []redlock.AcquireOption{redlock.AutoRenew()}
	if minHold > 0 {
		options = append(options, redlock.MinHold(minHold))
	}
	return &Locker{locker: locker, ttl: ttl, options: options, held: make(map[context.Context]*redlock.Lock)}
}

// Lock makes one attempt to get the lock of a run. gocron calls it, and skips the run after an
// error:
//   - redlock.ErrHeld: the job runs elsewhere, or has just run there;
//   - redlock.ErrNoQuorum: too few nodes answered, or are old enough to vote;
//   - ErrNoName.
//
// If all nodes have just started, it waits about two seconds until they vote.
func (l *Locker) Lock(ctx context.Context, key string) (gocron.Lock, error) {
	if strings.HasSuffix(key, unnamed) {
		return nil, ErrNoName
	}
	lock, err := l.locker.TryAcquire(ctx, key, l.ttl, l.options...)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held[ctx] = lock
	return &run{locker: l, job: ctx, lock: lock}, nil
}

// Task makes a task for a job. The ctx of fn ends with the lock of the run, or with the job. When fn
// returns, the task renews the lock once to see whether the nodes still hold it. After a loss, the
// error of the run wraps fn's error, and matches redlock.ErrLost and no other class. Nodes that merely
// do not answer are not a loss. In a scheduler without this Locker, fn runs without a lock.
func (l *Locker) Task(fn func(ctx context.Context) error) gocron.Task {
	return gocron.NewTask((&task{l, fn}).run)
}

// task runs fn under the lock of its job. Unlike a closure, a method has the same name in each
// build.
type task struct {
	locker *Locker
	fn     func(ctx context.Context) error
}

func (t *task) run(ctx context.Context) error {
	t.locker.mu.Lock()
	lock := t.locker.held[ctx]
	t.locker.mu.Unlock()
	if lock == nil {
		return t.fn(ctx)
	}
	return under(ctx, lock, t.locker.ttl, t.fn)
}

// run is the lock of one run of a job.
type run struct {
	locker *Locker
	job    context.Context
	lock   *redlock.Lock
}

// Unlock frees the key, at once or after minHold. It fails only if the lock had ended before, or
// if the release proves that it was lost.
func (r *run) Unlock(ctx context.Context) error {
	r.locker.mu.Lock()
	if r.locker.held[r.job] == r.lock {
		delete(r.locker.held, r.job)
	}
	r.locker.mu.Unlock()
	ended := r.lock.Err()
	failure, ok := errors.AsType[*redlock.QuorumError](r.lock.Release(ctx))
	if ok && failure.Op == "release" && errors.Is(failure, redlock.ErrLost) {
		return failure
	}
	return ended // an unconfirmed release reaches the nodes later
}
