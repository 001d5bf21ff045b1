// Partitions spreads six partitions evenly over the live instances, while three instances join one after the other,
// and the first one leaves. The recipe is in spread.go.
//
//	go run ./examples/partitions [-nodes URL,URL,URL]
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redlock-go/redlock/examples/internal/demo"
)

const partitions = 6

// board has the number of the instance that has last worked on each partition.
var board [partitions]atomic.Int64

func main() {
	nodes := demo.Start()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var instances sync.WaitGroup
	join := func(ctx context.Context, number int) {
		instances.Go(func() {
			if err := nodes.RunOne(number, func(in demo.Instance) error { return serve(ctx, in) }); err != nil {
				log.Fatal(err)
			}
		})
	}

	first, leave := context.WithCancel(ctx)
	join(first, 1)
	showWhenEven(ctx, 1)
	join(ctx, 2)
	showWhenEven(ctx, 1, 2)
	join(ctx, 3)
	showWhenEven(ctx, 1, 2, 3)
	leave()
	showWhenEven(ctx, 2, 3)
	stop()
	instances.Wait()
}

func serve(ctx context.Context, in demo.Instance) error {
	in.Log.Print("joins")
	defer in.Log.Print("has left")
	step := func(ctx context.Context, partition int) {
		board[partition].Store(int64(in.Number))
		_ = demo.Sleep(ctx, 100*time.Millisecond) // a real step would read a batch of messages
	}
	return consumer{locker: in.Locker, log: in.Log, partitions: partitions, step: step}.spread(ctx)
}

// showWhenEven prints the board as soon as each of these instances has its share, unless ctx ends first.
func showWhenEven(ctx context.Context, live ...int64) {
	for demo.Sleep(ctx, 100*time.Millisecond) == nil {
		byInstance := make(map[int64][]int)
		for partition := range board {
			instance := board[partition].Load()
			byInstance[instance] = append(byInstance[instance], partition)
		}
		even := true
		for _, instance := range live {
			even = even && len(byInstance[instance]) == partitions/len(live)
		}
		if even {
			log.Print("partitions by instance: ", byInstance)
			return
		}
	}
}
