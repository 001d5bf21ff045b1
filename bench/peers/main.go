// Command peers runs the same workload over this library and over others that do the same work, side by side, on
// redis-servers it spawns itself.
//
// The workload is acquire and release of a key that nobody else wants. With -rtt the nodes are at a
// distance. With -waiting several lockers want the same key and wait for it. With -trials the nodes,
// the network and the process fail, and a table shows who fails how often.
//
// The speed of a machine drifts by more than the differences of interest. So the libraries take
// turns within every round, and a ratio is taken only between two measurements of one round. Three
// numbers are shown for each quantity: the median of the rounds, the smallest and the largest.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/redistest"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == machineCommand {
		redis.SetLogger(silentLogger{})
		if err := serve(context.Background(), os.Args[2:], os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, "peers:", err)
			os.Exit(1)
		}
		return
	}
	cfg, err := parseFlags(os.Args[1:], os.Stderr)
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(2)
	}
	// Otherwise every failed dial would print a line into the tables.
	redis.SetLogger(silentLogger{})
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err = run(ctx, cfg, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", explain(err))
		os.Exit(1)
	}
}

// run spawns the nodes, measures and prints. However it ends, the nodes are stopped before it returns.
func run(ctx context.Context, cfg config, out io.Writer) (err error) {
	servers, err := redistest.Start(cfg.nodes)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, redistest.StopAll(servers)) }()

	b := &bench{cfg: cfg, servers: servers, urls: redistest.URLs(servers), out: output{Writer: out,
		markdown: cfg.markdown}}
	if cfg.trials {
		b.contestants = b.findContestants()
	}
	if err := b.printEnvironment(ctx); err != nil {
		return err
	}
	if err := b.runWorkload(ctx); err != nil {
		return err
	}
	if cfg.memProfile != "" {
		return writeAllocProfile(cfg.memProfile)
	}
	return nil
}

func (b *bench) runWorkload(ctx context.Context) error {
	if b.cfg.trials {
		return b.runTrials(ctx)
	}
	if b.cfg.waiting {
		return b.runWaiting(ctx, planOf(b.cfg))
	}
	if len(b.cfg.rtts) > 0 {
		return b.runDistance(ctx)
	}
	healthy, err := b.runHealthy(ctx)
	if err != nil {
		return err
	}
	var outage results
	if !b.cfg.healthy {
		if outage, err = b.runOutage(ctx); err != nil {
			return err
		}
	}
	printRatios(b.out, healthy, outage)
	return nil
}

// bench is the common part of all sections.
type bench struct {
	cfg     config
	servers []*redistest.Server
	urls    []string
	out     output

	contestants []contestant // of the trials
	probes      probes       // of the healthy state, to read the servers' CPU time
}

func explain(err error) string {
	switch {
	case errors.Is(err, redistest.ErrNoServer):
		return "no redis-server found: install one (Debian: apt-get install redis-server) and run again"
	case errors.Is(err, context.Canceled):
		return "interrupted"
	}
	return err.Error()
}

type silentLogger struct{}

func (silentLogger) Printf(context.Context, string, ...any) {}
