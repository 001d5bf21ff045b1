package cluster

import (
	"context"
	"errors"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// Client is the application's client of a Cluster. Locks do not pass through it. But it may list the slots itself, and its hooks
// may rename keys. A nil Client does neither.
type Client struct {
	outer redis.UniversalClient // as the application has given it
	inner *redis.ClusterClient  // the same, or the one that it embeds

	isUnchanged func() bool // no hook has been added since NewClient, at which there was none; nil if there was, or in any doubt
	hasMap      atomic.Bool // inner has loaded its map of slots, so MasterForKey does not block
}

// NewClient returns the Client for outer, which is or embeds inner.
func NewClient(outer redis.UniversalClient, inner *redis.ClusterClient) *Client {
	c := &Client{outer: outer, inner: inner}
	if !c.isWrapped() {
		c.isUnchanged = watchHooks(inner)
	}
	return c
}

func (c *Client) isWrapped() bool {
	_, isBare := c.outer.(*redis.ClusterClient)
	return !isBare
}

// hasHooks reports whether code of the application may see the client's commands. Unless isThorough is set, it misses a hook that
// was added to the client of a single server.
func (c *Client) hasHooks(isThorough bool) bool {
	return c.isUnchanged == nil || !c.isUnchanged() || isThorough && watchHooks(c.inner) == nil
}

// watchHooks returns nil if a client has hooks, or else a function that reports whether it still has none. go-redis tells neither,
// so this reads its private fields. If they are not as expected, the result is nil.
func watchHooks(client *redis.ClusterClient) (isUnchanged func() bool) {
	defer func() {
		if recover() != nil {
			isUnchanged = nil
		}
	}()
	fields := reflect.ValueOf(client).Elem()
	nodes := fields.FieldByName("nodes").Elem()
	mu, callbacks := exported(nodes.FieldByName("mu")).(*sync.RWMutex), nodes.FieldByName("onNewNode")
	mu.RLock()
	defer mu.RUnlock()
	place, hooks, count := hooksOf(fields)
	hasHooks := count > 0 || !isOfGoRedis(reflect.ValueOf(client.Options().NewClient))
	for _, callback := range callbacks.Seq2() {
		hasHooks = hasHooks || !isOfGoRedis(callback)
	}
	for _, node := range nodes.FieldByName("nodes").Seq2() {
		_, _, count := hooksOf(node.Elem().FieldByName("Client").Elem())
		hasHooks = hasHooks || count > 0
	}
	if hasHooks {
		return nil
	}
	known := callbacks.Len()
	return func() bool {
		mu.RLock()
		defer mu.RUnlock()
		return atomic.LoadPointer(place) == hooks && callbacks.Len() == known
	}
}

// hooksOf returns where a client keeps its hooks, what is there now, and their number. AddHook replaces what is there.
func hooksOf(client reflect.Value) (place *unsafe.Pointer, hooks unsafe.Pointer, count int) {
	state := client.FieldByName("hooksMixin").FieldByName("state").Elem() // an atomic.Pointer
	place = exported(state.FieldByName("v")).(*unsafe.Pointer)
	hooks = atomic.LoadPointer(place)
	load, _ := reflect.PointerTo(state.Type()).MethodByName("Load")
	return place, hooks, reflect.NewAt(load.Type.Out(0).Elem(), hooks).Elem().FieldByName("slice").Len()
}

// exported returns a pointer to a private field.
func exported(field reflect.Value) any {
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Interface()
}

func isOfGoRedis(function reflect.Value) bool {
	return strings.HasPrefix(runtime.FuncForPC(function.Pointer()).Name(), reflect.TypeFor[redis.Client]().PkgPath()+".")
}

// warmUp lets a client with hooks connect to each primary, so that no acquire has to wait for that. Nothing waits for its goroutine,
// because a hung server would then make Close fail.
func (c *Client) warmUp(ctx context.Context) {
	if c == nil || !c.hasHooks(true) {
		return
	}
	go func() {
		_ = pipeline.Safely("the client", func() error {
			return c.inner.ForEachMaster(ctx, func(ctx context.Context, primary *redis.Client) error {
				_, _, err := pipeline.Run(ctx, primary, [][]any{{"ping"}}, nil)
				return err
			})
		})
	}()
}

// reload makes the client read its map of slots again, which it does by itself only once a minute, or after a redirection.
func (c *Client) reload() { c.inner.ReloadState(context.Background()) }

// listsSlots reports whether the client has its own function for that, as those from redis.NewFailoverClusterClient do.
func (c *Client) listsSlots() bool { return c != nil && c.inner.Options().ClusterSlots != nil }

// listSlots calls that function, and gives up after limit.
func (c *Cluster) listSlots(limit time.Duration) ([]redis.ClusterSlot, error) {
	type result struct {
		slots []redis.ClusterSlot
		err   error
	}
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	client, results := c.Client, make(chan result, 1)
	go func() { // as in warmUp
		var r result
		r.err = pipeline.Safely("the client", func() (err error) {
			if r.slots, err = client.inner.Options().ClusterSlots(ctx); err == nil && !client.hasMap.Load() {
				_, unloaded := client.inner.MasterForKey(ctx, "")
				client.hasMap.Store(unloaded == nil)
			}
			return err
		})
		results <- r
	}()
	r, inTime := pulse.Receive(ctx, c.Pulse, limit, results)
	if !inTime {
		r.err = wire.NoAnswerWithin(limit)
	}
	if r.err != nil {
		return nil, &wire.Unreached{Err: wire.Redact(r.err)}
	}
	spans := slices.DeleteFunc(slices.Clone(r.slots), func(s redis.ClusterSlot) bool { return !wire.IsSpan(s) })
	if slices.ContainsFunc(spans, func(s redis.ClusterSlot) bool { return wire.MayHoldLogin(s.Nodes[0].Addr) }) {
		return nil, errors.New("the client's ClusterSlots has listed an address that may include a password; " +
			"list only host:port, which redis.ParseURL takes from a URL")
	}
	return spans, nil
}

// hasLeft reports whether the client sends a key to another server than m. A plain server does not redirect after a failover,
// and may go on taking writes.
func (c *Client) hasLeft(t *topology, m *member, key string) (hasLeft bool) {
	if t.isClusterMode || !c.listsSlots() || !c.hasMap.Load() || key == "" {
		return false
	}
	_ = pipeline.Safely("the client", func() error {
		primary, err := c.inner.MasterForKey(context.Background(), m.cluster.naming().Name(key))
		if hasLeft = err == nil && primary.Options().NodeAddress != m.addr && primary.Options().Addr != m.addr; hasLeft {
			c.reload() // its map may be the older one
		}
		return err
	})
	return hasLeft
}
