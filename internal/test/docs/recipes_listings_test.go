package docs

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
)

// This file has the listings of docs/recipes.md as a user copies them. recipes_test.go runs each against the fault that it is for.

func TestEachListingOfTheRecipesRunsHere(t *testing.T) {
	const page, copied = "docs/recipes.md", "internal/test/docs/recipes_listings_test.go"
	files := readFiles(t, "^"+page+"$|^"+copied+"$")
	copies := strings.ReplaceAll(files[copied], "\n\t", "\n")
	for _, listing := range goBlock.FindAllStringSubmatch(files[page], -1) {
		if !strings.Contains(listing[1], "lock:partitions") { // it only outlines examples/partitions, which has tests
			require.Contains(t, copies, " {\n"+listing[1])
		}
	}
}

// work is the user's function under a lock.
type work = func(context.Context, *redlock.Lock) error

func runNightly(ctx context.Context, locker *redlock.Locker, job work, alert func(error)) (err error) {
	err = locker.TryDo(ctx, "lock:nightly", 20*time.Second, job, redlock.Scheduled(5*time.Minute, time.Hour))
	if err != nil && !errors.Is(err, redlock.ErrHeld) {
		alert(err) // the job failed here, or may have run nowhere
	}
	return err
}

func finishBilling(ctx context.Context, locker *redlock.Locker, day string,
	isRecorded func(context.Context, string) (bool, error), billAndRecord step[string],
) (err error) {
	err = locker.Do(ctx, "lock:bill:"+day, 15*time.Second, func(ctx context.Context, _ *redlock.Lock) error {
		if done, err := isRecorded(ctx, day); done || err != nil {
			return err
		}
		return billAndRecord(ctx, day)
	}, redlock.WaitForever(), redlock.MaxHold(time.Hour))
	return err
}

func dispatch(ctx context.Context, locker *redlock.Locker, step func(context.Context)) (err error) {
	err = locker.Lead(ctx, "lock:dispatcher", 15*time.Second, func(ctx context.Context, _ *redlock.Lock) error {
		for ctx.Err() == nil {
			step(ctx)
		}
		return nil
	}, redlock.OnWait(func(reason error) { log.Println("not leading:", reason) }))
	return err
}

func export(ctx context.Context, locker *redlock.Locker, job work) (err error) {
	err = locker.Do(ctx, "lock:exports", 20*time.Second, job, redlock.Permits(5), redlock.WaitForever())
	return err
}

func exportOnAnyKey(ctx context.Context, locker *redlock.Locker, job work) (err error) {
	hasBegun := false
	for wait := time.Second; wait <= 30*time.Second && !hasBegun; wait += time.Second { // eight minutes in all
		key := fmt.Sprint("lock:exports:", rand.N(10))
		err = locker.Do(ctx, key, 20*time.Second, func(ctx context.Context, lock *redlock.Lock) error {
			hasBegun = true
			return job(ctx, lock)
		}, redlock.Permits(100), redlock.Wait(wait))
	}
	return err
}

//lint:file-ignore SA4006 a listing may show the calls of two processes

//nolint:ineffassign // the listing shows the calls of two processes
func readThenMigrate(ctx context.Context, locker *redlock.Locker, job, migrate work) (err error) {
	err = locker.Do(ctx, "lock:schema", 20*time.Second, job, redlock.Shared(), redlock.WaitForever())
	err = locker.Do(ctx, "lock:schema", 20*time.Second, migrate, redlock.WaitForever())
	return err
}

func nest(ctx context.Context, locker *redlock.Locker, job work) (err error) {
	err = locker.Do(ctx, "lock:orders", 20*time.Second, func(ctx context.Context, _ *redlock.Lock) error {
		return locker.Do(ctx, "lock:orders", 20*time.Second, job, redlock.Reentrant())
	}, redlock.Reentrant())
	return err
}

func settleAccount(ctx context.Context, locker *redlock.Locker, db *sql.DB, settle func(int64) int64) (err error) {
	const (
		claim = `UPDATE account SET fence = $1 WHERE id = $2 AND fence <= $1 AND $1::bigint > 0 RETURNING balance`
		write = `UPDATE account SET balance = $3 WHERE id = $2 AND fence = $1 RETURNING balance`
	)
	err = locker.Do(ctx, "lock:account:anna", 20*time.Second, func(ctx context.Context, lock *redlock.Lock) error {
		var balance int64
		if err := db.QueryRowContext(ctx, claim, lock.Fence(), "anna").Scan(&balance); err != nil {
			return err
		}
		return db.QueryRowContext(ctx, write, lock.Fence(), "anna", settle(balance)).Scan(&balance)
	})
	return err
}

func lockBoth(ctx context.Context, locker *redlock.Locker) (lock *redlock.Lock, err error) {
	keys := []string{"lock:account:anna", "lock:account:ben"}
	lock, err = locker.AcquireAll(ctx, keys, 20*time.Second, redlock.AutoRenew(), redlock.Wait(time.Second))
	return lock, err
}

//nolint:errcheck // the listing's deferred Release is only for its early return
func passOn(ctx context.Context, lock *redlock.Lock, enqueue func(key, token string) error) error {
	defer lock.Release(ctx) // does nothing after Detach
	if err := enqueue(lock.Key(), lock.Token()); err != nil {
		return err
	}
	lock.Detach()
	return nil
}

func remind(ctx context.Context, locker *redlock.Locker, job work) (err error) {
	err = locker.TryDo(ctx, "lock:remind:anna", 20*time.Second, job, redlock.MinHold(time.Hour))
	return err
}

func freeStuckImport(ctx context.Context, locker *redlock.Locker) (err error) {
	state, err := locker.Inspect(ctx, "lock:import")
	if err != nil || state.Age < time.Hour {
		return err
	}
	_, err = locker.ForceRelease(ctx, state.Key, func(token string) bool { return token == state.Token })
	return err
}

func handle(locker *redlock.Locker, id string, job work) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second) // also ends a wait after a restart
	defer cancel()
	err = locker.Do(ctx, "lock:account:"+id, 20*time.Second, job, redlock.Wait(time.Second))
	return err
}
