package ask

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// findPermits is [inspectPermits] for a key whose number of permits is unknown.
func findPermits(ctx context.Context, s cli.Settings, l *redlock.Locker, key string) (permits, error) {
	found, err := inspectPermits(ctx, l, key, 1)
	if err != nil || errors.Is(found.err(), redlock.ErrNoQuorum) {
		return found, err
	}
	n, err := countPermits(ctx, s, l, found[0].state)
	if err != nil {
		return nil, err
	}
	if n == 1 {
		return found, nil
	}
	return inspectPermits(ctx, l, key, n)
}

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
	n, err := countPermits(ctx, s, l, state)
	if err != nil {
		return nil, err
	}
	if n == 1 {
		return nil, lost
	}
	return l.Resume(ctx, key, token, ttl, redlock.KeepToken(), redlock.Permits(n))
}

// counting limits how many counts are under way. Each takes a server up to 3 ms, and a batch must be answered within the node
// timeout, even by a server that has only a tenth of a core.
var counting = make(chan struct{}, 3)

// countPermits returns the smallest n that includes every permit of a key that is in use. It skips
// the nodes that were silent in state, and needs answers from a quorum.
func countPermits(ctx context.Context, s cli.Settings, l *redlock.Locker, state *redlock.State) (int, error) {
	counting <- struct{}{}
	defer func() { <-counting }()
	nodes, most := seam.LayersOf(l).Nodes, keyname.MostPermits([]string{state.Key}, s.Prefix)
	counts, err := nodes.CountPermits(ctx, s.Prefix+state.Key, most, silentIn(state))
	if err != nil || counts.Count() >= nodes.Quorum {
		return slices.Max(counts.Values), err
	}
	var failed wire.Faults
	for i, err := range counts.Errs {
		if err != nil {
			failed = append(failed, wire.Fault{Node: state.Nodes[i].Node, Err: err})
		}
	}
	return 0, fmt.Errorf("the holders of %q are unknown: %w", state.Key, tooFewListed(failed))
}
