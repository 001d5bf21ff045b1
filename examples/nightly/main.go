// Nightly runs a scheduled job on one machine: three instances start it one after the other, and it runs
// once a night.
//
//	go run ./examples/nightly [-nodes URL,URL,URL]
package main

import (
	"context"
	"errors"
	"log"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/examples/internal/demo"
)

// report is the recipe. It writes the report unless another instance has begun it within the hold.
func report(ctx context.Context, locker *redlock.Locker, logger *log.Logger, key string, hold time.Duration) error {
	err := locker.TryDo(ctx, key, 20*time.Second, func(context.Context, *redlock.Lock) error {
		logger.Print("writes ", key)
		return nil
	}, redlock.MinHold(hold))
	if errors.Is(err, redlock.ErrHeld) {
		logger.Print("skips ", key)
		return nil
	}
	return err // after ErrNoQuorum the job may not have run anywhere, so raise an alert
}

func main() {
	const day = 4 * time.Second // so that you can watch
	nodes := demo.Start()
	night := func(key string, hold time.Duration) {
		nodes.Run(func(in demo.Instance) error {
			time.Sleep(time.Duration(in.Number) * 100 * time.Millisecond) // no two schedulers agree
			return report(context.Background(), in.Locker, in.Log, key, hold)
		})
	}

	// With one key, the hold must be longer than the starts are apart, and end before the next night.
	log.Print("the first night")
	night("report", day*3/4)
	nodes.StopOne()
	time.Sleep(day)
	log.Print("the second night")
	night("report", day*3/4)

	// If a start can be hours late, let the key name the tick. Its hold may then outlast the next night.
	// Use the time for which the job was scheduled, not the time at which it starts.
	tick := time.Now().UTC()
	keyOf := func(tick time.Time) string { return "report:" + tick.Format(time.DateOnly) }
	log.Print("two nights with keys that name their ticks")
	night(keyOf(tick), 2*day)
	night(keyOf(tick.AddDate(0, 0, 1)), 2*day)
	log.Print("the schedulers start the earlier night's job again")
	night(keyOf(tick), 2*day)
}
