package node

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// A cluster client reads its map of slots again only once a minute or after a redirection, and a dead primary sends no
// redirection. That reload, which ReloadState also starts, asks one server after the other in random order, so a
// single dead address holds it up for half a minute. The node therefore runs reloads of its own beside it.

const (
	reloadPause = 200 * time.Millisecond // between the starts of two reloads
	reloadTries = 5                      // how many reloads begin unless one comes back
	maxReloads  = 128                    // how many may wait for dead servers
)

// reloader is the state of [opaqueClient.reload].
type reloader struct {
	running atomic.Bool  // a goroutine starts the reloads
	wanted  atomic.Int32 // how many more it should start
	open    atomic.Int32 // how many have not come back
}

// reload makes the client read its map of slots again soon. It does not wait.
func (o *opaqueClient) reload() {
	r := &o.reloads
	r.wanted.Store(reloadTries)
	if r.running.Swap(true) {
		return
	}
	o.group.Go(func() {
		defer r.running.Store(false)
		for r.wanted.Add(-1) >= 0 && r.open.Load() < maxReloads {
			r.open.Add(1)
			o.group.Go(o.reloadOnce)
			if !sleep(o.node.life, reloadPause) {
				return
			}
		}
	})
}

// reloadOnce calls a method that begins by reading the map. It sets no time limit, because the client would conclude
// that all servers are dead, and go back to every address that it has ever known.
func (o *opaqueClient) reloadOnce() {
	ctx := o.node.life
	_ = safely("the client", func() error {
		switch client := o.Client.(type) {
		case clusterClient:
			return client.ForEachMaster(ctx, func(context.Context, *redis.Client) error { return nil })
		case redis.UniversalClient:
			return client.DBSize(ctx).Err()
		}
		return nil
	})
	o.reloads.wanted.Store(0)
	o.reloads.open.Add(-1)
}

// sleep waits for d, and returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
