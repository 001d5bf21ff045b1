// Package demo is the stage of the examples: nodes, and several instances of a service in one process.
// Your own program needs none of it, only redlock.Open and Close.
package demo

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9/logging"

	"github.com/redlock-go/redlock"
)

// Nodes are the servers of an example.
type Nodes struct {
	urls     []string
	inMemory []*miniredis.Miniredis
}

// Start returns the nodes of the flag -nodes, or else starts three in memory, which end with the process.
// It exits on an error.
func Start() *Nodes {
	given := flag.String("nodes", "", "comma-separated `URLs` of your own nodes, like host:6379 or redis://:password@host:6379")
	flag.Parse()
	log.SetOutput(os.Stdout)
	log.SetFlags(log.Ltime)
	logging.Disable() // go-redis would log every dial to the stopped node

	nodes := &Nodes{}
	if *given != "" {
		for url := range strings.SplitSeq(*given, ",") {
			nodes.urls = append(nodes.urls, strings.TrimSpace(url))
		}
		return nodes
	}
	for range 3 {
		server, err := miniredis.Run()
		if err != nil {
			log.Fatal("starting a node in memory: ", err)
		}
		server.ClockTTL(true) // or keys would never expire
		nodes.inMemory = append(nodes.inMemory, server)
		nodes.urls = append(nodes.urls, "redis://"+server.Addr())
	}
	log.Print("started 3 nodes in memory")
	return nodes
}

// StopOne stops a node in memory. It leaves the user's own nodes alone.
func (n *Nodes) StopOne() {
	if n.inMemory == nil {
		log.Print("your own nodes are left running; stop one yourself to see that nothing changes")
		return
	}
	n.inMemory[0].Close()
	log.Print("stopped 1 of 3 nodes")
}

// Instance stands for one process of a service.
type Instance struct {
	Number int // from 1
	Locker *redlock.Locker
	Log    *log.Logger
}

// Run runs three instances at once and waits for them. It exits if one of them has failed.
func (n *Nodes) Run(serve func(Instance) error) {
	errs := make([]error, 3)
	var instances sync.WaitGroup
	for i := range errs {
		instances.Go(func() { errs[i] = n.RunOne(i+1, serve) })
	}
	instances.Wait()
	if err := errors.Join(errs...); err != nil {
		log.Fatal(err)
	}
}

// RunOne runs the instance with this number, and closes its Locker when serve has returned.
func (n *Nodes) RunOne(number int, serve func(Instance) error) error {
	owner := redlock.WithOwner(fmt.Sprint("instance-", number))
	locker, err := redlock.Open(n.urls, owner, redlock.WithNodeTimeout(time.Second)) // all share one busy machine
	if err != nil {
		log.Fatal(err)
	}
	logger := log.New(os.Stdout, fmt.Sprintf("instance %d: ", number), log.Ltime|log.Lmsgprefix)
	err = serve(Instance{Number: number, Locker: locker, Log: logger})
	return errors.Join(err, locker.Close())
}

// Sleep waits for d, or returns the error of ctx if that ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
