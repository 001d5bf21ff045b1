package redlockgocron

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/redlock-go/redlock"
)

// Locker is a gocron.Locker. It uses the name of a job as the key, so give each job a name of its own
// with gocron.WithName. It is safe for concurrent use.
type Locker struct {
	locker                *redlock.Locker
	ttl, minHold, maxHold time.Duration
	names                 names

	mu   sync.Mutex
	held map[context.Context]*run // by the ctx of the job that runs
}

// NewLocker makes a Locker. It renews the lock while the job runs, for however long, so a job that
// hangs keeps all later ticks from running: see [NewLockerWithMaxHold]. If the process crashes, other
// instances can run the job after ttl.
//
// Schedulers start the same tick at different moments, so the key is kept for minHold from the start
// of the tick, even if the job ends earlier. If the starts may differ by d, including any time in
// gocron's queues, choose less than the period minus d. Choose at least a third more than d, because
// [Locker.Lock] may retry for a quarter of minHold. Half the period is a good choice. With 0 the key is
// free when the job ends.
//
// ttl and minHold have the limits of redlock. If one is out of range, no job runs. gocron tells the
// reason to its listener AfterLockError.
func NewLocker(locker *redlock.Locker, ttl, minHold time.Duration) *Locker {
	return NewLockerWithMaxHold(locker, ttl, minHold, 0)
}

// NewLockerWithMaxHold is [NewLocker] with a time limit for each run, or none if maxHold is 0. After
// maxHold the lock is lost and the key is free, even if the job goes on. The ctx of a [Locker.Task] then
// ends, and the run fails with redlock.ErrLost.
//
// maxHold must be at least ttl. Choose at least minHold, because a lost lock leaves no hold, and well above
// the longest normal run. That may exceed the period: ticks during a run are skipped.
func NewLockerWithMaxHold(locker *redlock.Locker, ttl, minHold, maxHold time.Duration) *Locker {
	return &Locker{
		locker: locker, ttl: ttl, minHold: minHold, maxHold: maxHold,
		names: names{jobs: make(map[string]map[jobID]context.Context)},
		held:  make(map[context.Context]*run),
	}
}

// String returns the name of the type, so that printing reads no field that may be changing.
func (*Locker) String() string { return "redlockgocron.Locker" }

// Lock gets the lock of a run. gocron calls it, and skips the run after an error.
//
// redlock.ErrHeld means that the job runs elsewhere, or has just run there. After any other error it
// may have run nowhere:
//   - redlock.ErrNoQuorum: too few nodes answered, or are old enough to vote;
//   - another redlock.ErrNotAcquired, with the reason in its text: readers hold the key, its holder
//     cannot be found, another job of this Locker has the same name, or the job's previous run is still
//     going on in this process after a minHold above 0;
//   - ErrNoName, redlock.ErrClosed or the error of ctx.
//
// Lock does not wait for a running job, and retries like [redlock.Scheduled]. Nodes that have just
// started do not vote for one ttl. A run that is due meanwhile is skipped unless its retries outlast that
// pause, so choose a minHold of at least five times the ttl. With a minHold of 0, it waits like redlock.Locker.TryAcquire.
func (l *Locker) Lock(ctx context.Context, key string) (gocron.Lock, error) {
	if strings.HasSuffix(key, unnamed) {
		return nil, ErrNoName
	}
	l.names.add(ctx, key) // before the attempt, so that the jobs which it refuses find it
	lock, err := l.locker.TryAcquire(ctx, key, l.ttl, redlock.AutoRenew(), redlock.Scheduled(max(0, l.minHold), l.maxHold))
	// This uncovers the refusal by another library's lock, which instances that have not migrated yet take for the job.
	if refusal, ok := errors.AsType[*redlock.QuorumError](err); ok && errors.Is(refusal, redlock.ErrHeld) {
		err = refusal
	}
	if errors.Is(err, redlock.ErrHeld) {
		return nil, cmp.Or(l.localConflict(ctx, key), err)
	}
	if err != nil {
		return nil, err
	}
	r := &run{locker: l, job: ctx, lock: lock, begun: time.Now()}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held[ctx] = r
	return r, nil
}

// localConflict returns an error if this process knows that the key may be held for another job or tick.
func (l *Locker) localConflict(job context.Context, key string) error {
	if l.names.isShared(job, key) {
		return fmt.Errorf("redlockgocron: job %q: %w: several jobs have this name; give each its own with gocron.WithName",
			key, redlock.ErrNotAcquired)
	}
	r := l.runOf(job)
	if r != nil && r.lock.Key() == key && r.lock.Err() == nil && l.minHold > 0 && time.Since(r.begun) > l.minHold {
		limit := "limit runs with NewLockerWithMaxHold"
		if l.maxHold > 0 {
			limit = fmt.Sprintf("it may keep the key for %v", l.maxHold)
		}
		return fmt.Errorf("redlockgocron: job %q: %w: its previous run has lasted %v; %s",
			key, redlock.ErrNotAcquired, time.Since(r.begun).Round(time.Millisecond), limit)
	}
	return nil
}

// runOf returns the latest run of a job, or nil if that has ended.
func (l *Locker) runOf(job context.Context) *run {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.held[job]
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
	r := t.locker.runOf(ctx)
	if r == nil {
		return t.fn(ctx)
	}
	return under(ctx, r.lock, t.locker.ttl, t.fn)
}

// run is the lock of one run of a job.
type run struct {
	locker *Locker
	job    context.Context
	lock   *redlock.Lock
	begun  time.Time
}

// Unlock frees the key, at once or after minHold. It fails only if the lock had ended before, or
// if the release proves that it was lost.
func (r *run) Unlock(ctx context.Context) error {
	r.locker.mu.Lock()
	if r.locker.held[r.job] == r {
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
