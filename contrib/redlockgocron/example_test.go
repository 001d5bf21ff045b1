package redlockgocron_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/contrib/redlockgocron"
)

// Two instances of a service have the same schedule. The job runs on one of them.
func Example() {
	node := miniredis.NewMiniRedis() // yours: three Redis nodes
	if err := node.Start(); err != nil {
		panic(err)
	}
	defer node.Close()

	outcomes := make(chan string, 2)

	tick := gocron.OneTimeJob(gocron.OneTimeJobStartDateTime(time.Now().Add(3 * time.Second))) // yours: a CronJob
	listeners := gocron.WithEventListeners(                                                    // without them, nothing tells you of a run that has failed or run nowhere
		gocron.AfterJobRunsWithError(func(_ uuid.UUID, job string, err error) {
			slog.Error("job failed", "job", job, "error", err)
		}),
		gocron.AfterLockError(func(_ uuid.UUID, job string, err error) {
			if !errors.Is(err, redlock.ErrHeld) {
				slog.Error("job skipped", "job", job, "error", err)
			}
			outcomes <- "skipped"
		}))
	for _, instance := range []string{"a", "b"} {
		nodes, err := redlock.Open([]string{"redis://" + node.Addr()}, redlock.WithOwner(instance))
		if err != nil {
			panic(err)
		}
		defer nodes.Close()
		locker := redlockgocron.NewLockerWithMaxHold(nodes, 30*time.Second, time.Minute, time.Hour)
		scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
		if err != nil {
			panic(err)
		}
		defer scheduler.Shutdown()
		report := locker.Task(func(ctx context.Context) error { // ctx ends if the lock is lost
			outcomes <- "the report"
			return nil
		})
		if _, err := scheduler.NewJob(tick, report, gocron.WithName("report"), listeners); err != nil {
			panic(err)
		}
		scheduler.Start()
	}
	fmt.Println(<-outcomes)
	fmt.Println(<-outcomes)

	// Unordered output:
	// the report
	// skipped
}
