// Nightly runs a scheduled job on one machine: three instances start it one after the other, and it runs
// once a night. A run that fails, or that a deploy stops, is reported but not repeated in that night.
//
//	go run ./examples/nightly [-nodes URL,URL,URL]
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/examples/internal/demo"
)

func main() {
	// Without this, a deploy would be like a crash, after which the key stays only for the TTL.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	nodes := demo.Start()
	night := func(key string, hold time.Duration) {
		nodes.Run(func(in demo.Instance) error {
			time.Sleep(time.Duration(in.Number) * 100 * time.Millisecond) // no two schedulers agree
			err := in.Locker.TryDo(ctx, "lock:"+key, 20*time.Second, func(context.Context, *redlock.Lock) error {
				in.Log.Print("writes ", key) // a real job must stop when its ctx ends
				return nil
			}, redlock.Scheduled(hold, time.Hour))
			if errors.Is(err, redlock.ErrHeld) {
				in.Log.Print("skips ", key)
				return nil
			}
			return err // the job has failed, or may have run nowhere, so raise an alert
		})
	}

	// With one key, the hold must be longer than the starts are apart, and end before the next night.
	log.Print("the first night")
	night("report", 5*time.Minute)
	nodes.StopOne()
	log.Print("more instances start late in that night")
	night("report", 5*time.Minute)

	// If a start can be hours late, let the key name the tick. Its hold may then outlast the next night.
	// Use the time for which the job was scheduled, not the time at which it starts.
	const hold = 25 * time.Hour
	tick := time.Now().UTC()
	keyOf := func(tick time.Time) string { return "report:" + tick.Format(time.DateOnly) }
	log.Print("two nights with keys that name their ticks")
	night(keyOf(tick), hold)
	night(keyOf(tick.AddDate(0, 0, 1)), hold)
	log.Print("the schedulers start the earlier night's job again")
	night(keyOf(tick), hold)
}
