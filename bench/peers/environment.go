package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/bench/internal/nodes"
)

// printEnvironment says how to repeat the run, and what each library was given.
func (b *bench) printEnvironment(ctx context.Context) error {
	server, err := serverVersion(ctx, b.urls[0])
	if err != nil {
		return err
	}
	b.out.list(
		"command: "+codeSpan("cd bench/peers && go run . "+strings.Join(os.Args[1:], " ")),
		"date: "+time.Now().UTC().Format(time.RFC3339),
		fmt.Sprintf("machine: %s/%s, %s (GOMAXPROCS %d, GOGC %s), shared by the callers and the servers", runtime.GOOS,
			runtime.GOARCH, count(runtime.NumCPU(), "CPU"), runtime.GOMAXPROCS(0), cmp.Or(os.Getenv("GOGC"), "100")),
		"load average before the first measurement: "+loadAverage(),
		"versions: "+strings.Join(versions(), ", "))
	if b.cfg.maintenance {
		b.out.list("servers: " + server + " on loopback, no persistence")
		b.out.list(explainMaintenance()...)
		return nil
	}
	setup := count(b.cfg.nodes, "redis-server")
	if len(b.cfg.shards) > 0 {
		setup = "one Cluster without replicas"
	}
	if b.cfg.tls {
		setup += " with TLS"
	}
	b.out.list(fmt.Sprintf("nodes: %s (%s) on loopback, no persistence", setup, server))
	b.out.list(b.explain()...)
	given := mapped(b.contestants(), func(lib library) string { return lib.name + ": " + lib.given })
	if !b.cfg.trials {
		b.out.list("PoolSize of the go-redis clients: "+b.cfg.poolGiven(),
			"the libraries take turns within each round, and each is open only during its turn")
		given = mapped(b.libraries(), func(lib library) string {
			if b.cfg.waiting {
				return lib.name + ": " + lib.waits
			}
			return lib.name + ": " + lib.given
		})
	}
	b.out.printf("\nWhat each was given:\n\n")
	b.out.list(given...)
	return nil
}

// explain describes the workload and the words of the tables.
func (b *bench) explain() []string {
	if b.cfg.trials {
		return []string{
			fmt.Sprintf("each library works in a process of its own, on new servers for each trial; ttl %v "+
				"unless a row says otherwise", ttl),
			fmt.Sprintf("a row counts calls that fail or take longer than %v, unless it names something else",
				patience),
		}
	}
	if len(b.cfg.shards) > 0 {
		return explainShards(b.cfg)
	}
	if len(b.cfg.paces) > 0 {
		return explainPaced()
	}
	if b.cfg.waiting {
		return []string{
			fmt.Sprintf("workload: lockers that want one key and wait for it, ttl %v; a locker shares no "+
				"connection with another", ttl),
			"failed: calls that returned an error before the end; violations: two holders at once",
		}
	}
	return []string{
		fmt.Sprintf("workload: every caller acquires and releases a new key per cycle, with a deadline, ttl %v",
			ttl),
		fmt.Sprintf("failed: calls that returned an error; stuck: callers still in a call %v after the end", grace),
		"CPU/cycle: CPU time of this process and the servers; on a busy machine it tells more than cycles/s",
		"heap/cycle: bytes allocated per cycle",
	}
}

// loadAverage tells how busy the machine is. Linux only.
func loadAverage() string {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "unknown"
	}
	fields := strings.Fields(string(text))
	return strings.Join(fields[:min(3, len(fields))], " ")
}

var shownModules = []string{
	"github.com/go-redsync/redsync/v4",
	"github.com/bsm/redislock",
	"github.com/redis/rueidis",
	"github.com/redis/go-redis/v9",
}

// librarySource is set by scripts/peers-at.
var librarySource = "this working tree"

func versions() []string {
	all := []string{runtime.Version(), "redlock from " + librarySource}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if slices.Contains(shownModules, module.Path) {
				all = append(all, module.Path+" "+module.Version)
			}
		}
	}
	return all
}

func serverVersion(ctx context.Context, url string) (string, error) {
	clients, err := newClients([]string{url}, 1)
	if err != nil {
		return "", err
	}
	info, err := clients[0].Info(ctx, "server").Result()
	return nodes.VersionOf(info), errors.Join(err, closeClients(clients))
}
