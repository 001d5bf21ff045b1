package ask

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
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
	clients, err := s.Clients()
	if err != nil {
		return nil, false, err
	}
	return search(ctx, clients, func(node int) (map[string]int, bool, error) {
		n := scanner{prefix: s.Prefix, start: start, keys: make(map[string]int)}
		cut, err := n.scan(ctx, clients[node])
		err = wire.Redact(err)
		if redis.HasErrorPrefix(err, "NOPERM") || redis.HasErrorPrefix(err, "ERR unknown command") {
			// Locks do without SCAN, so the usual advice would be wrong.
			err = fmt.Errorf("%w; give the keys to redlock status", err)
		} else if err != nil {
			err = wire.Explain(err)
		}
		return n.keys, cut, err
	})
}

// search calls find for all nodes at the same time, merges the results, and closes the clients. More
// than half of the calls must succeed.
func search[K comparable](
	ctx context.Context, clients []*redis.Client, find func(node int) (keys map[K]int, cut bool, err error),
) (keys map[K]int, cut bool, err error) {
	var (
		group  sync.WaitGroup
		mu     sync.Mutex
		failed []string
	)
	keys = make(map[K]int)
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
