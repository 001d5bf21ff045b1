package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// A cluster client reads its map of slots again only once a minute or after a redirection, and a dead primary sends no
// redirection. That reload, which ReloadState also starts, asks one server after the other in random order, so a
// single dead address holds it up for half a minute. The node therefore runs reloads of its own. The client
// shares one reload among all callers, and another caller takes over when the first one's ctx ends.

const (
	reloadPause = 200 * time.Millisecond // the time between the starts of two reloads
	reloadTries = 5                      // how many reloads are started in a row while none returns
	maxReloads  = 128                    // how many reloads may be under way at a time
	reloadLimit = 7 * time.Second        // a reload's timeout; outlasts the default ReadTimeout, so a hung server is skipped
)

// primaryVisitor is a client with ForEachMaster. [clusterClient] does not require this method, because a wrapper may lack it.
type primaryVisitor interface {
	ForEachMaster(ctx context.Context, fn func(context.Context, *redis.Client) error) error
}

type reloader struct {
	running atomic.Bool  // the goroutine that starts the reloads is running; there is at most one
	wanted  atomic.Int32 // how many more reloads that goroutine should start; any reload that returns sets this to 0
	open    atomic.Int32 // how many reloads have started and not returned
}

// reload makes the client read its map of slots again soon. It does not wait.
func (c *Cluster) reload() {
	r := &c.reloads
	r.wanted.Store(reloadTries)
	if r.running.Swap(true) {
		return
	}
	c.sender.Go(func() {
		defer r.running.Store(false)
		for r.wanted.Add(-1) >= 0 && r.open.Load() < maxReloads {
			c.startReload()
			if !clock.Sleep(c.cfg.Life, reloadPause) {
				return
			}
		}
	})
}

// startReload starts one reload at once, unless too many are under way. It does not wait.
func (c *Cluster) startReload() {
	if c.reloads.open.Load() < maxReloads {
		c.reloads.open.Add(1)
		go c.reloadOnce()
	}
}

// reloadOnce calls a method of the client that begins by reloading the map of slots. The node's Close waits neither for
// reloadOnce nor for the client's own reloads, because a hung replica would make Close fail.
func (c *Cluster) reloadOnce() {
	ctx, cancel := context.WithTimeout(c.cfg.Life, reloadLimit)
	defer cancel()
	_ = pipeline.Safely("the client", func() error {
		switch client := c.sender.Client.(type) {
		case primaryVisitor:
			return client.ForEachMaster(ctx, func(context.Context, *redis.Client) error { return nil })
		case clusterClient:
			client.ReloadState(ctx)
		case redis.UniversalClient:
			return client.DBSize(ctx).Err()
		}
		return nil
	})
	c.reloads.wanted.Store(0)
	c.reloads.open.Add(-1)
}

// reloadDegraded makes the client read its map of slots again while a primary of t is down. For a wrapped client,
// [Cluster.reload] does that by sending DBSIZE, but the application's hooks would see each DBSIZE fail, or may refuse it. So a
// script makes a working primary reply with MOVED, which also causes a reload. DBSIZE is sent as well only if t has a new
// primary that has not been reached yet.
func (c *Cluster) reloadDegraded(t *topology) {
	if c.showsPrimaries() || slices.ContainsFunc(t.primaries, primary.isUnreachedSuccessor) {
		c.reload()
	}
	if c.showsPrimaries() {
		return
	}
	i := slices.IndexFunc(t.primaries, func(p primary) bool { return p.err == nil })
	from := t.primaries[i]
	to := t.primaries[(i+1)%len(t.primaries)] // another primary, as go-redis may disconnect if a server redirects to itself
	moved := fmt.Sprintf("MOVED %d %s", wire.Slot(to.route), to.addr())
	script := []any{"eval", "return redis.error_reply(ARGV[1])", 1, from.route, moved}
	c.sender.Go(func() { _, _ = c.sender.Send(c.cfg.Life, script) })
}

// mayHaveSuccessor reports whether a reply may come from a primary that is parted from its cluster, or has left it. Such a
// server cannot redirect to its successor.
func mayHaveSuccessor(reply wire.Value) bool {
	return reply.Kind == wire.Failure && strings.HasPrefix(reply.Text, "CLUSTERDOWN")
}

// isFromRemovedServer reports whether a reply may come from a server that has left the cluster, and so cannot redirect.
func isFromRemovedServer(reply wire.Value) bool {
	return reply.Kind == wire.Failure && strings.HasPrefix(reply.Text, "CLUSTERDOWN Hash slot not served")
}
