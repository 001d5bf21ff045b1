// Orders handles one request at a time: three instances receive the same order, and it is charged once.
//
//	go run ./examples/orders [-nodes URL,URL,URL]
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/examples/internal/demo"
)

// order stands for a row in your database.
type order struct {
	id   string
	paid atomic.Bool
}

// pay is the recipe. The class of the error tells whether charge ran.
func pay(ctx context.Context, locker *redlock.Locker, logger *log.Logger, o *order) error {
	err := locker.Do(ctx, "order:"+o.id, 20*time.Second, func(ctx context.Context, _ *redlock.Lock) error {
		if o.paid.Load() { // a lock does not remember finished work
			logger.Printf("order %s is already paid", o.id)
			return nil
		}
		logger.Printf("charges order %s", o.id)
		return charge(ctx, o)
	}, redlock.Wait(10*time.Second))
	switch {
	case errors.Is(err, redlock.ErrNotAcquired): // ErrHeld or ErrNoQuorum
		return fmt.Errorf("not charged, try again: %w", err)
	case errors.Is(err, redlock.ErrLost):
		return fmt.Errorf("may have been charged, check before you retry: %w", err)
	}
	return err
}

func charge(ctx context.Context, o *order) error {
	select {
	case <-time.After(200 * time.Millisecond): // the bank has answered
		o.paid.Store(true)
		return nil
	case <-ctx.Done(): // the lock is lost, or the request was cancelled
		return context.Cause(ctx)
	}
}

func main() {
	nodes := demo.Start()
	deliver := func(o *order) {
		nodes.Run(func(in demo.Instance) error { return pay(context.Background(), in.Locker, in.Log, o) })
	}
	deliver(&order{id: "example-1"})
	nodes.StopOne()
	deliver(&order{id: "example-2"})
}
