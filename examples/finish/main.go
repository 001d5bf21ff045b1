// Finish runs a job that must finish. A deploy stops the instance that has begun it, so a second instance begins it
// again and records it as finished, and the third skips it. The recipe is in finish.go.
//
//	go run ./examples/finish [-nodes URL,URL,URL] [-work 2s] [-records FOLDER]
//
// With -records, the process is a single instance. Start several with the same nodes and folder, and kill the one that works.
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/redlock-go/redlock/examples/internal/demo"
)

const run = "invoices-2027-01" // name a run by the time for which it was scheduled

func main() {
	duration := flag.Duration("work", 2*time.Second, "how long the job takes")
	records := flag.String("records", "", "be a single instance, and share this `folder` of finished runs with the others")
	nodes := demo.Start()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	work := func(ctx context.Context, _ string) error { return demo.Sleep(ctx, *duration) }

	var err error
	if *records == "" {
		err = showDeploy(ctx, nodes, work)
	} else {
		err = nodes.RunOne(os.Getpid(), func(in demo.Instance) error {
			return job{locker: in.Locker, log: in.Log, records: *records, work: work}.finishAll(ctx, []string{run})
		})
	}
	if err != nil {
		log.Fatal(err)
	}
}

// showDeploy runs three instances, and shuts down the first one that begins the work.
func showDeploy(ctx context.Context, nodes *demo.Nodes, work func(context.Context, string) error) error {
	records, err := os.MkdirTemp("", "records")
	if err != nil {
		return err
	}
	var deploy sync.Once
	nodes.Run(func(in demo.Instance) error {
		ctx, shutDown := context.WithCancel(ctx)
		defer shutDown()
		interrupted := func(ctx context.Context, run string) error {
			deploy.Do(func() {
				in.Log.Print("is shut down by a deploy")
				shutDown()
			})
			return work(ctx, run)
		}
		return job{locker: in.Locker, log: in.Log, records: records, work: interrupted}.finish(ctx, run)
	})
	return os.RemoveAll(records)
}
