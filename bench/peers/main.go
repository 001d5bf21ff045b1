// Command peers runs the same workload over this library and over others that do the same work, side by side, on
// redis-servers it spawns itself.
//
// The workload is acquire and release of a key that nobody else wants. With -rtt the nodes are at a
// distance, and with -every one caller takes a lock only now and then. With -waiting several lockers want
// the same key and wait for it. With -trials the nodes, the network and the process fail, and a table
// shows who fails how often. With -maintenance a table shows what stalls, restarts and failovers cost a
// busy service. With -shards redlock and redsync work on Clusters of several sizes. -tls adds TLS
// to those, or to the plain workload.
//
// The speed of a machine drifts by more than the differences of interest. So the libraries take
// turns within every round. Three numbers are shown for each quantity: the median of the rounds,
// the smallest and the largest.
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
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

func main() {
	logging.Disable() // or go-redis would print every failed dial into the tables
	if isChild() {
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
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err = run(ctx, cfg, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", explain(err))
		os.Exit(1)
	}
}

// isChild reports whether another peers has started this process.
func isChild() bool { return len(os.Args) > 1 && os.Args[1] == machineCommand }

// run spawns the nodes, measures and prints. However it ends, the nodes are stopped before it returns.
func run(ctx context.Context, cfg config, out io.Writer) (err error) {
	if cfg.tls {
		rigErr := redistest.Run(func(tb testing.TB) {
			servers, urls := startTLS(tb, cfg.nodes)
			err = runOn(ctx, cfg, out, servers, urls)
		})
		return errors.Join(err, rigErr)
	}
	servers, err := redistest.Start(cfg.nodes)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, redistest.StopAll(servers)) }()
	return runOn(ctx, cfg, out, servers, redistest.URLs(servers))
}

// startTLS returns URLs that verify no certificate, which would only cost time in a handshake.
func startTLS(tb testing.TB, n int) (servers []*redistest.Server, urls []string) {
	certificate := redistest.CertificateForTest(tb, "127.0.0.1")
	for range n {
		server, addr := redistest.TLSForTest(tb, certificate, "--tls-auth-clients", "no")
		servers, urls = append(servers, server), append(urls, "rediss://"+addr+"?skip_verify=true")
	}
	return servers, urls
}

func runOn(ctx context.Context, cfg config, out io.Writer, servers []*redistest.Server, urls []string) (err error) {
	b := &bench{cfg: cfg, servers: servers, urls: urls, out: output{Writer: out}}
	if b.probes, err = newClients(redistest.URLs(servers), 1); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeClients(b.probes)) }()
	if err := b.printEnvironment(ctx); err != nil {
		return err
	}
	if err := b.runWorkload(ctx); err != nil {
		return err
	}
	return errors.Join(b.broken...)
}

func (b *bench) runWorkload(ctx context.Context) error {
	switch {
	case b.cfg.maintenance:
		return b.runMaintenance(ctx)
	case len(b.cfg.shards) > 0:
		return b.runShards(ctx)
	case b.cfg.trials:
		return b.runTrials(ctx)
	case b.cfg.waiting:
		return b.runWaiting(ctx)
	case len(b.cfg.paces) > 0:
		return b.runPaced(ctx)
	case len(b.cfg.rtts) > 0:
		return b.runDistance(ctx)
	}
	return b.runHealthy(ctx)
}

// bench is the common part of all sections.
type bench struct {
	cfg     config
	servers []*redistest.Server
	urls    []string
	out     output

	probes probes
	broken []error // promises that redlock broke; they fail the run after everything is printed
}

// turns lets the libraries take turns, for all rounds.
func (b *bench) turns(ctx context.Context, libs []library, turn func(lib library) error) error {
	for range b.cfg.rounds {
		for _, lib := range libs {
			if err := errors.Join(turn(lib), ctx.Err()); err != nil {
				return fmt.Errorf("%s: %w", lib.name, err)
			}
		}
	}
	return nil
}

// print prints a report below a heading.
func (b *bench) print(r *report, heading string, args ...any) {
	b.out.printf("\n%s; %s: median (min–max)\n\n", fmt.Sprintf(heading, args...), count(b.cfg.rounds, "round"))
	r.render(b.out)
}

func explain(err error) string {
	switch {
	case errors.Is(err, redistest.ErrNoServer):
		return "no redis-server, memurai or valkey-server found: install one (Debian: apt-get install redis-server) " +
			"and run again"
	case errors.Is(err, context.Canceled):
		return "interrupted"
	}
	return err.Error()
}
