package ask

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/config"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/wire"
)

// A listing is bounded: it is for people, and the nodes have other work.
const (
	maxExamined = 5_000_000     // keys under the prefix, on each node
	maxFound    = 2 * maxListed // keys with a token, on each node
	maxListed   = 1_000         // locks shown, or keys named
	scanStep    = 2_000
)

// laggardTimeouts is how many node timeouts a listing waits after a quorum, so that a distant node is not shown as silent.
const laggardTimeouts = 3

// listing is what a node has.
type listing struct {
	node string
	keys map[string]int
	cut  bool
	err  error
}

// listKeys returns the keys that begin with start and have one of our tokens, each with a number of permits that includes
// all in use. With cut, some may be missing. A quorum of the nodes is enough, because every held lock is on one of those.
func listKeys(ctx context.Context, s cli.Settings, start string) (keys map[string]int, cut bool, err error) {
	nodes, err := config.ClientOptions(s)
	if err != nil {
		return nil, false, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends the other scans
	listings := make(chan listing, len(nodes))
	for _, n := range nodes {
		go func() { listings <- listNode(ctx, n, s.Prefix, start) }()
	}
	keys = make(map[string]int)
	var failed wire.Faults
	var enough <-chan time.Time // nil until a quorum has answered
	for heard := 1; heard <= len(nodes); heard++ {
		var found listing
		select {
		case found = <-listings:
		case <-enough:
			return keys, cut, nil
		}
		if found.err != nil {
			failed = append(failed, wire.Fault{Node: found.node, Err: found.err})
			continue
		}
		cut = cut || found.cut
		for key, n := range found.keys {
			keys[key] = max(keys[key], n)
		}
		if heard-len(failed) == len(nodes)/2+1 {
			enough = time.After(laggardTimeouts * s.Timeout())
		}
	}
	if enough == nil {
		return nil, false, cmp.Or(ctx.Err(), tooFewListed(failed))
	}
	return keys, cut, ctx.Err()
}

func tooFewListed(failed wire.Faults) error {
	slices.SortFunc(failed, func(a, b wire.Fault) int { return strings.Compare(a.Node, b.Node) })
	return cli.Exit(cli.ExitNoQuorum, fmt.Errorf("too few nodes listed their keys: %w", failed))
}

// listNode scans a node with a client of its own, because a scan may take far longer than the node timeout.
func listNode(ctx context.Context, n address.Node, prefix, start string) listing {
	c := n.NewClient()
	defer func() { _ = c.Close() }()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })() // ctx alone does not end a read
	keys, cut, err := scanPrimaries(ctx, c, prefix, start)
	err = wire.Redact(err)
	if redis.HasErrorPrefix(err, "NOPERM") || redis.HasErrorPrefix(err, "ERR unknown command") {
		// Locks do without SCAN, so the usual advice would be wrong.
		err = fmt.Errorf("%w; give the keys to redlock status", err)
	} else if err != nil {
		err = wire.Explain(err)
	}
	return listing{n.Addr, keys, cut, err}
}

// scanPrimaries is listKeys for one node, which may be a Cluster.
func scanPrimaries(
	ctx context.Context, c redis.UniversalClient, prefix, start string,
) (keys map[string]int, cut bool, err error) {
	var mu sync.Mutex
	keys = make(map[string]int)
	scan := func(ctx context.Context, primary *redis.Client) error {
		s := scanner{prefix: prefix, start: start, keys: make(map[string]int)}
		partial, err := s.scan(ctx, primary)
		mu.Lock()
		defer mu.Unlock()
		cut = cut || partial
		maps.Copy(keys, s.keys) // all permits of a key lie on one primary
		return err
	}
	if cluster, ok := c.(*redis.ClusterClient); ok {
		err = cluster.ForEachMaster(ctx, scan)
	} else {
		err = scan(ctx, c.(*redis.Client))
	}
	return keys, cut, err
}
