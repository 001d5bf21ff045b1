// Package redlockgocron lets several instances of a service share the jobs of their gocron
// schedulers (github.com/go-co-op/gocron/v2), so that each tick runs on one instance.
//
// # Locker
//
// A [Locker] suits jobs that start at a time of day, and thus at about the same moment on all instances:
// CronJob, DailyJob, WeeklyJob and MonthlyJob, in one time zone, best UTC. The first instance runs the job, and
// the others skip it until minHold has passed:
//
//	const ttl = 20 * time.Second
//	const minHold, maxHold = 30 * time.Minute, 50 * time.Minute // half the period, and the limit of a run
//	locker := redlockgocron.NewLockerWithMaxHold(nodes, ttl, minHold, maxHold)
//	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker), gocron.WithLocation(time.UTC))
//	…
//	_, err = scheduler.NewJob(gocron.CronJob("0 * * * *", false), locker.Task(report), gocron.WithName("report"))
//
// Give jobs with another period a Locker of their own, with gocron.WithDistributedJobLocker.
//
// gocron tells a Locker only the name of a job, which becomes its key. So there are limits to what it can
// report:
//
//   - Jobs with one name share a key, and only one of them runs. The default name is that of the function,
//     whatever its arguments. The others get an error if they use the same Locker, but with different
//     Lockers or processes they look like one job. Conversely, give each scheduler its own Locker.
//   - Any other writer of the key looks like a run of the job. If the job needs a key that others lock too,
//     such as one with readers, take that inside the task with redlock.Locker.Do and redlock.Wait.
//   - RunNow counts as a tick. Within minHold after a run it is skipped with redlock.ErrHeld, and so is a
//     tick within minHold after RunNow.
//   - A run that lasts into the next tick looks like that tick to the other instances. Its own instance
//     reports the skip, unless minHold is 0 or gocron holds the tick back, as in WithSingletonMode. A maxHold
//     below the period prevents this.
//
// # Elector
//
// gocron does not tell a Locker which tick a run belongs to, so an instance that is more than minHold
// late runs the job again. These schedules therefore need an [Elector], with which one instance, the
// leader, runs all jobs:
//
//   - DurationJob, DurationRandomJob and jobs that start immediately, because each instance counts
//     from its own start;
//   - jobs that may be queued behind others for longer than minHold, by LimitModeWait in
//     WithLimitConcurrentJobs or WithSingletonMode.
//
// For example:
//
//	elector := redlockgocron.NewElector(nodes, "scheduler", 15*time.Second)
//	defer elector.Close()
//	scheduler, err := gocron.NewScheduler(gocron.WithDistributedElector(elector))
//	…
//	defer scheduler.Shutdown()
//	_, err = scheduler.NewJob(anySchedule, elector.Task(report))
//
// A new leader follows its own schedule, so a change of leader may skip or repeat a tick. A leader that
// shuts down keeps the key until its running tasks have returned, and no instance starts any job meanwhile.
//
// # Restarts of Redis
//
// After the only server or a majority has started, restarted or failed over, no lock is granted for one ttl. A
// Locker retries for a quarter of minHold, so a run is only delayed if minHold is at least five times the ttl.
// Otherwise the run may be skipped with redlock.ErrNoQuorum.
//
// If Redis starts together with the service, an Elector with a ttl of up to a minute holds back the runs that are
// due until the pause is over, and they then start together. Use gocron.WithSingletonMode for a job that must not
// overlap with itself. After a later restart, the leader normally keeps its key. If it does not, ticks are skipped
// until the pause is over.
//
// # Failures
//
// Task of either gives the job a ctx that ends when the lock is lost. Then the job must stop, because
// another instance may run it. A run that fails, or that Shutdown cuts off, is not repeated before the next
// tick. gocron reports failed and skipped runs only to listeners. Ignore only redlock.ErrHeld, which means
// that another instance has run the tick or is running it:
//
//	gocron.WithEventListeners(
//		gocron.AfterJobRunsWithError(func(_ uuid.UUID, job string, err error) {
//			slog.Error("job failed", "job", job, "error", err)
//		}),
//		gocron.AfterLockError(func(_ uuid.UUID, job string, err error) {
//			if !errors.Is(err, redlock.ErrHeld) {
//				slog.Error("job skipped", "job", job, "error", err)
//			}
//		}))
//
// A job that ignores its ctx is reported only when it returns, but redlock.WithLogger logs the loss of its
// lock immediately. With an Elector, limit a run with context.WithTimeout.
//
// gocron discards the errors of an Elector, so ask it in your health check:
//
//	if err := elector.IsLeader(ctx); errors.Is(err, redlock.ErrNoQuorum) {
//		slog.Error("cannot elect a leader", "error", err)
//	}
package redlockgocron
