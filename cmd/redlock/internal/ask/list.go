package ask

import (
	"context"
	"errors"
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
	maxExamined = 5_000_000     // keys under the prefix, on each node
	maxFound    = 2 * maxListed // keys with a token, on each node
	maxListed   = 1_000         // locks shown
	scanStep    = 4_000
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

// scanner is listKeys for one node.
type scanner struct {
	prefix, start string
	keys          map[string]int
	whole         bool // the node refuses GETRANGE, so whole values are read
}

// scan fills s.keys. Each round trip reads the values of one page of names, and the next page.
func (s *scanner) scan(ctx context.Context, c *redis.Client) (cut bool, err error) {
	pattern := ""
	if s.prefix+s.start != "" {
		pattern = "*" + escaped(s.prefix+s.start) + "*" // the names of permits may begin with a brace
	}
	names, cursor, err := c.Scan(ctx, 0, pattern, scanStep).Result()
	c = c.WithTimeout(max(c.Options().ReadTimeout, minSearchTimeout))
	for examined := 0; err == nil; {
		names = slices.DeleteFunc(names, func(name string) bool {
			return !strings.HasPrefix(name, s.prefix+s.start) && !strings.HasPrefix(name, "{"+s.prefix+s.start)
		})
		next := redis.NewScanCmdResult(nil, 0, nil)
		pipeline := c.Pipeline()
		values := s.askValues(ctx, pipeline, names)
		if cursor != 0 {
			next = pipeline.Scan(ctx, cursor, pattern, scanStep)
		}
		if _, err = pipeline.Exec(ctx); err == nil || wire.IsReply(err) || errors.Is(err, redis.Nil) {
			err = s.keepLocks(names, values)
		}
		if err != nil && !s.whole && wire.Barred(err) {
			s.whole, err = true, nil
			continue
		}
		if examined += len(names); err != nil || cursor == 0 || examined >= maxExamined || len(s.keys) >= maxFound {
			break
		}
		names, cursor, err = next.Result()
	}
	return cursor != 0, err
}

// askValues asks only for the end of each value if it may, because other programs' values can be large.
func (s *scanner) askValues(ctx context.Context, pipeline redis.Pipeliner, names []string) []*redis.StringCmd {
	values := make([]*redis.StringCmd, len(names))
	for i, name := range names {
		if s.whole {
			values[i] = pipeline.Get(ctx, name)
		} else {
			values[i] = pipeline.GetRange(ctx, name, -tokenEnd, -1)
		}
	}
	return values
}

// keepLocks adds the names whose values are our tokens to s.keys.
func (s *scanner) keepLocks(names []string, values []*redis.StringCmd) error {
	for i, reply := range values {
		value, err := reply.Result()
		if err != nil && !isOtherData(err) {
			return err
		}
		if !isOurs(value) {
			continue
		}
		stored, permit := wire.SplitPermit(names[i])
		key, under := strings.CutPrefix(stored, s.prefix)
		if under && permit < cli.MaxHolders && keyname.Check([]string{key}, s.prefix) == nil {
			s.keys[key] = max(s.keys[key], permit+1)
		}
	}
	return nil
}

// isOtherData reports whether a read failed because the key is gone, is not a string, or is outside the
// user's keys.
func isOtherData(err error) bool {
	text := err.Error()
	return errors.Is(err, redis.Nil) || strings.HasPrefix(text, "WRONGTYPE") ||
		strings.HasPrefix(text, "NOPERM") && strings.Contains(text, "to access")
}

// escaped makes a text stand for itself in a pattern.
func escaped(text string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(text)
}
