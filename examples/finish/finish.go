package main

import (
	"context"
	"errors"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redlock-go/redlock"
)

const ttl = 15 * time.Second // the key of a crashed instance stays this long

// job is work that must finish although a deploy or a crash interrupts it.
type job struct {
	locker *redlock.Locker
	log    *log.Logger

	// records is a folder with a file for each finished run. It stands for a table in your database, with the
	// run's name as its primary key. Redis is the wrong place, because a node may forget keys.
	records string

	// work must stop when its ctx ends. It must also be safe to repeat: an instance may be interrupted halfway,
	// or between the work and its record. In a database, you can instead commit both in one transaction.
	// Turn a panic into an error, or it may end one instance after the other.
	work func(ctx context.Context, run string) error
}

// finishAll is for start-up. Give it all runs that are overdue, because a deploy may have replaced all instances that were
// waiting for them. It finishes them side by side, so that a run which always fails holds up no other.
func (j job) finishAll(ctx context.Context, runs []string) error {
	var group errgroup.Group
	for _, run := range runs {
		group.Go(func() error { return j.finish(ctx, run) })
	}
	return group.Wait()
}

// finish is the recipe. It returns nil when the run is recorded as finished, or when ctx ends. Every instance calls it
// when a run is due. It uses Do and not Lead, whose locks the alert RedlockHeldTooLong leaves out.
func (j job) finish(ctx context.Context, run string) error {
	limit := redlock.MaxHold(time.Hour) // replaces an instance that hangs, so work that needs longer never finishes
	tell := redlock.OnWait(func(reason error) { j.log.Print("waits: ", reason) })
	for ctx.Err() == nil {
		err := j.locker.Do(ctx, "lock:"+run, ttl, func(ctx context.Context, _ *redlock.Lock) error {
			return j.workUnlessRecorded(ctx, run)
		}, redlock.WaitForever(), limit, tell)
		if err == nil || ctx.Err() != nil {
			return nil
		}
		if errors.Is(err, redlock.ErrClosed) {
			return err
		}
		j.log.Print("has failed: ", err)
		select { // the key is free meanwhile, in case the fault is only on this instance
		case <-time.After(10 * time.Second):
		case <-ctx.Done():
		}
	}
	return nil
}

// workUnlessRecorded needs the lock, or another instance could finish the run just after the check.
func (j job) workUnlessRecorded(ctx context.Context, run string) error {
	record := filepath.Join(j.records, run)
	_, err := os.Stat(record)
	if err == nil {
		j.log.Print("skips ", run)
		return nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	j.log.Print("begins ", run)
	if err := j.work(ctx, run); err != nil {
		return err
	}

	// An instance that was paused may get here after its successor has finished. O_EXCL refuses its second record.
	file, err := os.OpenFile(record, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	j.log.Print("records ", run)
	return file.Close()
}
