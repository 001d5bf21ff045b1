package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/bench/internal/units"
)

// count joins a number and its noun.
var count = units.Counted

// mapped returns f of each item, in order.
func mapped[T, U any](items []T, f func(T) U) []U {
	all := make([]U, len(items))
	for i, item := range items {
		all[i] = f(item)
	}
	return all
}

// forAll calls do for each item, even after an error, and joins the errors.
func forAll[T any](items []T, do func(T) error) error { return errors.Join(mapped(items, do)...) }

// sleep ends early with ctx.
func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// waitAtMost waits until the group is done, d has passed or ctx ends.
func waitAtMost(ctx context.Context, group *sync.WaitGroup, d time.Duration) {
	ctx, done := context.WithCancel(ctx)
	go func() { // ends with the group
		group.Wait()
		done()
	}()
	sleep(ctx, d)
}

// failures counts errors and keeps the last one. It is safe for concurrent use.
type failures struct {
	failed atomic.Int64
	last   atomic.Pointer[error]
}

func (f *failures) fail(err error) {
	f.last.Store(&err)
	f.failed.Add(1)
}

func (f *failures) failure() error {
	if err := f.last.Load(); err != nil {
		return *err
	}
	return nil
}
