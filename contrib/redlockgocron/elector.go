package redlockgocron

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/redlock-go/redlock"
)

// ErrNotLeader means that another process leads, or none at the moment.
var ErrNotLeader = errors.New("redlockgocron: not the leader")

// Elector is a gocron.Elector.
type Elector struct {
	lock atomic.Pointer[redlock.Lock] // while this process leads
	end  context.CancelFunc
	done chan struct{}
	err  error // of Lead; read after done
}

// NewElector makes an Elector and takes part in elections in the background. All schedulers with
// the same jobs need the same key and ttl. If the leader crashes, the next one leads within ttl and
// a second. Close the Elector before the Locker.
func NewElector(locker *redlock.Locker, key string, ttl time.Duration) *Elector {
	ctx, cancel := context.WithCancel(context.Background())
	e := &Elector{end: cancel, done: make(chan struct{})}
	go func() {
		defer close(e.done)
		e.err = locker.Lead(ctx, key, ttl, func(ctx context.Context, lock *redlock.Lock) error {
			e.lock.Store(lock)
			defer e.lock.Store(nil)
			<-ctx.Done()
			return ctx.Err()
		})
	}()
	return e
}

// IsLeader returns nil while this process leads, else ErrNotLeader. It does no I/O.
func (e *Elector) IsLeader(context.Context) error {
	if lock := e.lock.Load(); lock != nil && lock.Err() == nil {
		return nil
	}
	select {
	case <-e.done:
		return errors.Join(ErrNotLeader, e.err)
	default:
		return ErrNotLeader
	}
}

// Task makes a task for a job. The ctx of fn ends when this process stops leading, or with the job.
// If this process does not lead, the task returns ErrNotLeader and does not run fn.
func (e *Elector) Task(fn func(ctx context.Context) error) gocron.Task {
	return gocron.NewTask(func(ctx context.Context) error {
		lock := e.lock.Load()
		if lock == nil {
			return ErrNotLeader
		}
		return under(ctx, lock, fn)
	})
}

// Close ends the leadership. The ctxs of running tasks end, and another process leads a round trip
// later. Shut the scheduler down first, so that no job is still running. Close returns an error if
// the elections had failed, for a bad ttl for instance.
func (e *Elector) Close() error {
	e.end()
	<-e.done
	return e.err
}
