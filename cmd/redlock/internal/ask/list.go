package ask

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/wire"
)

// A listing is bounded: it is for people, and the nodes have other work.
const (
	maxExamined = 5_000_000     // keys under the prefix, on each node
	maxFound    = 2 * maxListed // keys with a token, on each node
	maxListed   = 1_000         // locks shown
	scanStep    = 2_000
)

// listKeys returns the keys that begin with start and have one of our tokens on any node, each with a
// number of permits that includes all in use. With cut, some may be missing. More than half of the
// nodes must answer.
func listKeys(ctx context.Context, s cli.Settings, start string) (keys map[string]int, cut bool, err error) {
	nodes, err := s.ClientOptions()
	if err != nil {
		return nil, false, err
	}
	return search(ctx, nodes, func(_ int, c redis.UniversalClient) (map[string]int, bool, error) {
		keys, cut, err := scanPrimaries(ctx, c, s.Prefix, start)
		err = wire.Redact(err)
		if redis.HasErrorPrefix(err, "NOPERM") || redis.HasErrorPrefix(err, "ERR unknown command") {
			// Locks do without SCAN, so the usual advice would be wrong.
			err = fmt.Errorf("%w; give the keys to redlock status", err)
		} else if err != nil {
			err = wire.Explain(err)
		}
		return keys, cut, err
	})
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

// storedName returns the name under which a node has a permit or the waiting list of a key.
func storedName(n address.Node, key, name string) string {
	if n.IsCluster() {
		return wire.ColocatedName(key, name)
	}
	return name
}

// search calls find for all nodes at the same time, each with a client of its own, and merges the results. More
// than half of the calls must succeed.
func search[K comparable](
	ctx context.Context, nodes []address.Node,
	find func(node int, c redis.UniversalClient) (keys map[K]int, cut bool, err error),
) (keys map[K]int, cut bool, err error) {
	var (
		group  sync.WaitGroup
		mu     sync.Mutex
		failed []wire.Fault
	)
	keys = make(map[K]int)
	for node, n := range nodes {
		group.Go(func() {
			c := n.NewClient()
			defer func() { _ = c.Close() }()
			defer context.AfterFunc(ctx, func() { _ = c.Close() })() // ctx alone does not end a read
			found, partial, err := find(node, c)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed = append(failed, wire.Fault{Node: n.Addr, Cause: err.Error()})
				return
			}
			cut = cut || partial
			for key, n := range found {
				keys[key] = max(keys[key], n)
			}
		})
	}
	group.Wait()
	if err := ctx.Err(); err != nil {
		return nil, false, err
	}
	if reached, quorum := len(nodes)-len(failed), len(nodes)/2+1; reached < quorum {
		slices.SortFunc(failed, func(a, b wire.Fault) int { return strings.Compare(a.Node, b.Node) })
		return nil, false, cli.Exit(cli.ExitNoQuorum, fmt.Errorf(
			"too few nodes listed their keys: %s", wire.TellFaults(failed)))
	}
	return keys, cut, nil
}
