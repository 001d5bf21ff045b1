package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// A hook of the application's client may rename keys. Programs that lock through that client then use the new names, and so must
// we. A name may depend on the key or on the caller's ctx, and a hook may refuse a command before it renames anything, so no sample
// tells the name. Each acquire therefore asks the server, through the client, under which names its keys arrive. The first answer
// fixes a prefix and a suffix, which all later commands get, and an acquire with another answer fails.
//
// Once these are fixed, the question goes beside the acquire, whose reply waits for it. After a failure it goes before the acquire
// instead, until a question succeeds, or for good once a key has had another name. The question of the first acquire is followed
// by [pipeline.Sender.CheckNames].

// affixes are what the hooks put around a key.
type affixes struct {
	prefix, suffix string
	isFixed        bool // they come from a lock's key, and not from a question such as Check asks
}

// names is what is known of the hooks.
type names struct {
	affixes  atomic.Pointer[affixes] // nil before the first answer
	misnamed atomic.Pointer[error]   // why the latest answer was not accepted, or nil

	hasFailed   atomic.Bool // the latest question
	wasMisnamed atomic.Bool
	isAtHome    atomic.Bool // the client was seen to reach a server of this Cluster
	hidesRun    atomic.Bool // the servers refuse runScript

	firstLane     *lane                         // serves until the primaries of keys are known
	unsharedUntil atomic.Pointer[clock.Instant] // see unsharedTime; may be nil

	turn   atomic.Pointer[chan struct{}] // is closed when the latest question outside a lock has been queued
	open   atomic.Int32
	asking sync.WaitGroup // the goroutines of submitWithName
}

func (c *Cluster) naming() (n wire.Naming) {
	if a := c.names.affixes.Load(); a != nil {
		n.Prefix, n.Suffix = a.prefix, a.suffix
	}
	t := c.topology.Load()
	n.IsColocated = t != nil && t.isClusterMode
	return n
}

// needsName reports whether the client must be asked for the names of a call's keys.
func (c *Cluster) needsName(call *node.Call) bool {
	if c.Client == nil {
		return false
	}
	known := c.names.affixes.Load()
	if known != nil && known.isFixed {
		return call.Class == node.Acquire && c.Client.hasHooks(false)
	}
	if c.Client.hasHooks(true) {
		return call.FirstKey() != ""
	}
	c.names.affixes.CompareAndSwap(known, &affixes{isFixed: call.Class != node.Question})
	return false
}

// submitWithName is Submit for a call whose keys a hook may rename.
func (c *Cluster) submitWithName(call *node.Call) error {
	ctx := context.Background()
	if caller, ok := call.Owner.(node.Caller); ok && caller.Context() != nil {
		ctx = context.WithoutCancel(caller.Context()) // a breaker would count a cancelled question as a failure
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Stopping() {
		return c.Closed
	}
	queued := make(chan struct{})
	var earlier *chan struct{}
	if call.Class == node.Question { // these keep their order
		earlier = c.names.turn.Swap(&queued)
	}
	c.names.asking.Go(func() { c.sendWithName(ctx, call, earlier, queued) })
	return nil
}

// sendWithName submits a call once earlier is closed, if there is one, and closes queued then. It answers the call.
func (c *Cluster) sendWithName(ctx context.Context, call *node.Call, earlier *chan struct{}, queued chan struct{}) {
	cmd, wanted := call.Owner.Take(call)
	if !wanted {
		close(queued)
		return
	}
	d := c.newDetour(call, cmd)
	d.answers = make(chan node.Answer, 1)
	known := c.names.affixes.Load()
	asksFirst := known == nil || !known.isFixed || c.names.hasFailed.Load() || c.names.wasMisnamed.Load()
	var run string
	var err error
	if asksFirst {
		run, err = c.askNames(ctx, d)
	}
	if earlier != nil {
		<-*earlier
	}
	if err == nil {
		err = c.submit(&d.Call, c.Clock())
	}
	if close(queued); err != nil {
		call.Reject(err)
		return
	}
	if !asksFirst {
		run, err = c.askNames(ctx, d)
	}
	a := <-d.answers
	if err = cmp.Or(err, c.checkRun(run)); call.Class == node.Acquire { // the guard has judged the shard of the key without its prefix
		err = cmp.Or(err, c.Memory.Danger("", c.naming().Name(d.FirstKey())))
	}
	if err != nil && a.Err == nil && a.Reply.Kind != wire.Failure {
		a = node.Answer{Err: err} // so the owner rolls back
	}
	call.Owner.Answer(call, a)
}

// askNames asks for the names of a command's keys, and returns an error unless those are the names that we use. run is that of the
// server which the client has reached, or "" if it was not asked.
func (c *Cluster) askNames(ctx context.Context, d *detour) (run string, err error) {
	c.names.open.Add(1)
	defer c.names.open.Add(-1)
	keys := wire.KeysOf(wire.Naming{IsColocated: c.naming().IsColocated}.Apply(d.args()))
	q := &inquiry{ctx: ctx, keys: keys, isAcquire: d.Class == node.Acquire}
	c.echo(q)
	if err = q.err; err == nil {
		err = c.learn(keys, q.stored, d.Class != node.Question)
	} else if !pipeline.IsHookError(err) {
		c.Client.reload() // its map may lead to a primary that is gone
	}
	c.names.hasFailed.Store(err != nil)
	isMisnamed := errors.Is(err, wire.ErrMisnamed)
	if isMisnamed {
		c.names.wasMisnamed.Store(true)
		c.names.misnamed.Store(&err)
	}
	if isMisnamed || err == nil && c.names.misnamed.Swap(nil) != nil {
		c.wake()
	}
	return q.run, err
}

// learn returns an error unless the stored names of keys have the fixed affixes. If there are none yet, it takes them from the first key.
func (c *Cluster) learn(keys, stored []string, fixes bool) error {
	if len(stored) != len(keys) {
		return fmt.Errorf("the client has returned %d names for %d keys", len(stored), len(keys))
	}
	known := c.names.affixes.Load()
	found := known
	if known == nil || !known.isFixed {
		found = affixesOf(keys[0], stored[0])
		found.isFixed = fixes
	}
	for i, key := range keys {
		if stored[i] != found.prefix+key+found.suffix {
			return wire.Mark(fmt.Errorf("a lock could get two holders, because a hook of the client renames %.80q to %.80q, but only "+
				"one prefix and suffix for all keys are safe, here %.80q and %.80q: put what differs, such as the tenant, into the "+
				"name of the lock", key, stored[i], found.prefix, found.suffix), wire.ErrMisnamed)
		}
		if wire.Slot(stored[i]) != wire.Slot(key) { // the guard looks dates up by the key without its prefix
			c.Dates.Abandon()
		}
	}
	if found != known && !c.names.affixes.CompareAndSwap(known, found) {
		return c.learn(keys, stored, fixes)
	}
	return nil
}

// affixesOf returns what stands around a key in its stored name. If the key is not in it, the result fits no key.
func affixesOf(key, stored string) *affixes {
	if prefix, ok := strings.CutSuffix(stored, key); ok { // also if the prefix contains the key
		return &affixes{prefix: prefix}
	}
	if prefix, suffix, ok := strings.Cut(stored, key); ok {
		return &affixes{prefix: prefix, suffix: suffix}
	}
	return new(affixes)
}

// checkRun returns an error if the client has reached a server that none of our sockets leads to.
func (c *Cluster) checkRun(run string) error {
	if run == "" {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.members {
		reported, _ := m.known()
		if reported.run == run || reported.isSet && reported.run == "" { // a proxy may refuse INFO only outside scripts
			c.names.isAtHome.Store(true)
			return nil
		}
	}
	return errElsewhere
}

var errElsewhere = errors.New("the client reaches another server than its options lead to, as with a DialHook, or a wrapper " +
	"that replaces its client: give New a ClusterClient whose Addrs and Dialer lead to the Cluster")
