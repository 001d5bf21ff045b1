// Leader elects one of three instances. It stays the leader when a node stops, and a standby takes over
// when it shuts down.
//
//	go run ./examples/leader [-nodes URL,URL,URL] [-batch 1s] [-forever]
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/examples/internal/demo"
)

// dispatch is the recipe. Until ctx ends, it calls step again and again whenever this process leads.
// A step that hangs would keep the lead, so each gets a time limit.
func dispatch(ctx context.Context, locker *redlock.Locker, logger *log.Logger, step func(context.Context)) error {
	tell := redlock.OnWait(func(reason error) {
		if errors.Is(reason, redlock.ErrHeld) {
			logger.Print("stands by")
		} else {
			logger.Print("cannot lead: ", reason) // an outage, or a wrong password
		}
	})
	// The TTL is short so that renewals happen while you watch. In production, 10 to 15 s is usual.
	return locker.Lead(ctx, "lock:dispatcher", 3*time.Second, func(ctx context.Context, _ *redlock.Lock) error {
		logger.Print("leads")
		for ctx.Err() == nil { // it ends with the lock, and at shutdown
			stepCtx, cancel := context.WithTimeout(ctx, time.Minute)
			step(stepCtx)
			cancel()
		}
		logger.Print("steps down: ", context.Cause(ctx))
		return nil
	}, tell)
}

func main() {
	batch := flag.Duration("batch", time.Second, "how long the leader takes for one batch")
	forever := flag.Bool("forever", false, "lead until Ctrl-C, so that you can stop and start nodes meanwhile")
	nodes := demo.Start()
	stopNode := sync.OnceFunc(nodes.StopOne)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	nodes.Run(func(in demo.Instance) error {
		ctx, shutDown := context.WithCancelCause(ctx)
		defer shutDown(nil)
		batches := 0
		return dispatch(ctx, in.Locker, in.Log, func(ctx context.Context) {
			select {
			case <-time.After(*batch):
			case <-ctx.Done():
				return
			}
			batches++
			in.Log.Print("dispatched batch ", batches)
			switch {
			case *forever:
			case batches == 2:
				stopNode()
			case batches == 4:
				shutDown(errors.New("shutting down"))
			}
		})
	})
}
