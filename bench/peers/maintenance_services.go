package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"

	"github.com/redlock-go/redlock"
	dropin "github.com/redlock-go/redlock/contrib/redsync"
)

// A service is one instance of a program that takes locks. Both methods make a single attempt.
type service interface {
	try(ctx context.Context, key string) (held, error)
	hold(ctx context.Context, key string, kind lockKind) (renewedLock, error)
}

// lockKind is a kind of held lock. A mutex has only plain ones. The first three exclude a rival's plain lock.
type lockKind int

const (
	plainLock lockKind = iota
	sharedLock
	twoKeys
	fencedLock
	permit
	lockKinds
)

// A renewedLock renews itself. Err returns nil for as long as its holder trusts it.
type renewedLock interface {
	Err() error
	Renew(ctx context.Context, ttl time.Duration) error
}

type lockerService struct{ locker, fencing *redlock.Locker }

func (s lockerService) try(ctx context.Context, key string) (held, error) {
	return s.locker.TryAcquire(ctx, key, maintenanceTTL)
}

func (s lockerService) hold(ctx context.Context, key string, kind lockKind) (renewedLock, error) {
	locker, keys, options := s.locker, []string{key}, []redlock.AcquireOption{redlock.AutoRenew()}
	switch kind {
	case sharedLock:
		options = append(options, redlock.Shared())
	case twoKeys:
		keys = append(keys, key+":second")
	case fencedLock:
		locker = s.fencing
	case permit:
		options = append(options, redlock.Permits(3))
	}
	return locker.TryAcquireAll(ctx, keys, maintenanceTTL, options...)
}

// anyMutex is a mutex of redsync or of the drop-in.
type anyMutex interface {
	TryLockContext(context.Context) error
	ExtendContext(context.Context) (bool, error)
	UnlockContext(context.Context) (bool, error)
	Until() time.Time
}

type mutexService struct {
	stage    *stage
	newMutex func(key string) anyMutex
}

func (s mutexService) try(ctx context.Context, key string) (held, error) {
	mutex := s.newMutex(key)
	return &mutexLock{mutex: mutex}, mutex.TryLockContext(ctx)
}

// hold extends the mutex as often as AutoRenew would, until the stage is cleaned up.
func (s mutexService) hold(ctx context.Context, key string, _ lockKind) (renewedLock, error) {
	lock := &mutexLock{mutex: s.newMutex(key)}
	if err := lock.mutex.TryLockContext(ctx); err != nil {
		return nil, err
	}
	lock.trust(lock.mutex.Until())
	ctx, stop := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for ctx.Err() == nil {
			sleep(ctx, maintenanceTTL/2)
			renewOrLose(ctx, lock)
		}
	})
	s.stage.tb.Cleanup(func() {
		stop()
		renewing.Wait()
	})
	return lock, nil
}

// A mutexLock is trusted until it expires, or the servers refuse to extend it.
type mutexLock struct {
	extending sync.Mutex // redsync's mutex is not safe for concurrent use
	mutex     anyMutex
	until     atomic.Pointer[time.Time]
}

func (l *mutexLock) trust(until time.Time) { l.until.Store(&until) }

func (l *mutexLock) Err() error {
	if time.Now().After(*l.until.Load()) {
		return redlock.ErrLost
	}
	return nil
}

func (l *mutexLock) Renew(ctx context.Context, _ time.Duration) error {
	l.extending.Lock()
	defer l.extending.Unlock()
	extended, err := l.mutex.ExtendContext(ctx)
	if extended && l.Err() == nil {
		l.trust(l.mutex.Until())
		return nil
	}
	if errors.As(err, new(*redsync.ErrTaken)) || errors.As(err, new(*dropin.ErrTaken)) {
		l.trust(time.Time{})
	}
	return errors.Join(redsync.ErrExtendFailed, err)
}

func (l *mutexLock) Release(ctx context.Context) error {
	_, err := l.mutex.UnlockContext(ctx)
	return err
}
