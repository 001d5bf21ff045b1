package ask

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/wire"
)

// minSearchTimeout is generous, because only nodes that have just answered are searched.
const minSearchTimeout = 5 * time.Second

// findPermits is [inspectPermits] for a key whose number of permits is unknown.
func findPermits(ctx context.Context, s cli.Settings, l *redlock.Locker, key string) (permits, error) {
	found, err := inspectPermits(ctx, s, l, key, 1)
	if err != nil || errors.Is(found.err(), redlock.ErrNoQuorum) {
		return found, err
	}
	n, err := countPermits(ctx, s, found[0].state)
	if err != nil {
		return nil, err
	}
	if n == 1 {
		return found, nil
	}
	return inspectPermits(ctx, s, l, key, n)
}

// notOneReader refuses the marker of readers as a --token.
const notOneReader = "this --token stands for all readers of a key; redlock status shows the token of each"

// resume adopts the lock, the permit or the reader's part that a token holds, and keeps the token.
func resume(
	ctx context.Context, s cli.Settings, l *redlock.Locker, key, token string, ttl time.Duration,
) (*redlock.Lock, error) {
	lock, lost := l.Resume(ctx, key, token, ttl, redlock.KeepToken())
	if !errors.Is(lost, redlock.ErrLost) || wire.IsReader(token) { // a reader has no permit
		return lock, lost
	}
	state, err := l.Inspect(ctx, key)
	if err != nil {
		return nil, err
	}
	n, err := countPermits(ctx, s, state)
	if err != nil {
		return nil, err
	}
	if n == 1 {
		return nil, lost
	}
	return l.Resume(ctx, key, token, ttl, redlock.KeepToken(), redlock.Permits(n))
}

// countPermits returns the smallest n that includes every permit of a key that is in use. It skips
// the nodes that were silent in state, and needs answers from a quorum.
func countPermits(ctx context.Context, s cli.Settings, state *redlock.State) (int, error) {
	s.NodeTimeout = max(s.NodeTimeout, minSearchTimeout)
	nodes, err := s.ClientOptions()
	if err != nil {
		return 0, err
	}
	key := s.Prefix + state.Key
	found, _, err := search(ctx, nodes, func(node int, c redis.UniversalClient) (map[string]int, bool, error) {
		if n := state.Nodes[node]; isSilent(n) {
			return nil, false, n.Err
		}
		names := make([]string, cli.MaxHolders-1) // the nodes do not know n, so we ask for all but permit 0
		for i := range names {
			names[i] = storedName(nodes[node], key, wire.PermitName(key, i+1))
		}
		last, err := lastStored(ctx, c, names)
		lastPermit := last + 1 // names begins with permit 1
		return map[string]int{state.Key: lastPermit + 1}, false, wire.Redact(err)
	})
	if err != nil {
		return 0, fmt.Errorf("the holders of %q are unknown: %w", state.Key, err)
	}
	return found[state.Key], nil
}

// lastStored returns the index of the last name that has a value, or -1. Names that the node refuses
// have none: this user could not have locked them either.
func lastStored(ctx context.Context, c redis.UniversalClient, names []string) (int, error) {
	values, err := c.MGet(ctx, names...).Result()
	if err != nil && strings.Contains(strings.ToLower(err.Error()), "mget") { // locks need only GET
		values, err = getEach(ctx, c, names)
	}
	if redis.HasErrorPrefix(err, "NOPERM") || redis.HasErrorPrefix(err, "CROSSSLOT") {
		return -1, nil
	}
	for i, value := range slices.Backward(values) {
		if value != nil {
			return i, err
		}
	}
	return -1, err
}

// getEach is MGET for a user who may not call it.
func getEach(ctx context.Context, c redis.UniversalClient, names []string) ([]any, error) {
	pipeline := c.Pipeline()
	for _, name := range names {
		pipeline.Get(ctx, name)
	}
	replies, err := pipeline.Exec(ctx)
	if err != nil && !errors.Is(err, redis.Nil) {
		return nil, err
	}
	values := make([]any, len(names))
	for i, reply := range replies {
		if err := reply.Err(); err == nil {
			values[i] = reply
		} else if !errors.Is(err, redis.Nil) {
			return nil, err
		}
	}
	return values, nil
}
