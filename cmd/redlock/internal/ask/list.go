package ask

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/keyname"
	"github.com/redlock-go/redlock/internal/wire"
)

// A listing is bounded: it is for people, and the nodes have other work.
const (
	maxFound  = 100_000 // keys under the prefix, on each node
	maxListed = 1_000   // locks shown
	scanStep  = 1_000
)

// listKeys returns the keys under the prefix, each with a number of permits that includes all in use.
// With cut, some are missing. More than half of the nodes must answer.
func listKeys(ctx context.Context, s cli.Settings) (keys map[string]int, cut bool, err error) {
	clients, err := s.Clients()
	if err != nil {
		return nil, false, err
	}
	return search(ctx, clients, func(node int) (map[string]int, bool, error) {
		keys, cut, err := scan(ctx, clients[node], s.Prefix)
		if redis.HasErrorPrefix(err, "NOPERM") || redis.HasErrorPrefix(err, "ERR unknown command") {
			// Locks do without SCAN, so the usual advice would be wrong.
			err = fmt.Errorf("%w; give the keys to redlock status", err)
		} else if err != nil {
			err = wire.Explain(err)
		}
		return keys, cut, err
	})
}

// search calls find for all nodes at the same time, merges the results, and closes the clients. More
// than half of the calls must succeed.
func search(
	ctx context.Context, clients []*redis.Client, find func(node int) (keys map[string]int, cut bool, err error),
) (keys map[string]int, cut bool, err error) {
	var (
		group  sync.WaitGroup
		mu     sync.Mutex
		failed []string
	)
	keys = make(map[string]int)
	for node, c := range clients {
		group.Go(func() {
			defer func() { _ = c.Close() }()
			defer context.AfterFunc(ctx, func() { _ = c.Close() })() // ctx alone does not end a read
			found, partial, err := find(node)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed = append(failed, fmt.Sprintf("%s: %v", c.Options().Addr, err))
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
	if reached, quorum := len(clients)-len(failed), len(clients)/2+1; reached < quorum {
		slices.Sort(failed)
		return nil, false, cli.Exit(cli.ExitNoQuorum, fmt.Errorf(
			"too few nodes listed their keys: %d of %d needed (failed: %s)", reached, quorum, strings.Join(failed, ", ")))
	}
	return keys, cut, nil
}

// scan is listKeys for one node. It leaves out names that no lock can have: fences, waiting lists,
// and a key that is named like the prefix.
func scan(ctx context.Context, c *redis.Client, prefix string) (keys map[string]int, cut bool, err error) {
	patterns := []string{escaped(prefix) + "*"}
	if prefix != "" { // the names of permits may begin with a brace
		patterns = append(patterns, "{"+patterns[0])
	}
	keys = make(map[string]int)
	for _, pattern := range patterns {
		names := c.Scan(ctx, 0, pattern, scanStep).Iterator()
		for names.Next(ctx) {
			if len(keys) == maxFound {
				return keys, true, nil
			}
			stored, permit := wire.SplitPermit(names.Val())
			key, under := strings.CutPrefix(stored, prefix)
			if under && permit < cli.MaxHolders && keyname.Check([]string{key}, prefix) == nil {
				keys[key] = max(keys[key], permit+1)
			}
		}
		if err := names.Err(); err != nil {
			return nil, false, err
		}
	}
	return keys, false, nil
}

// escaped makes a text stand for itself in a pattern.
func escaped(text string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(text)
}
