package cluster

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/eviction"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

type Config struct {
	handshake.Greeter
	Renew   wire.Script   // the script that renews a lock; it is also in Greeter.Scripts
	Timeout time.Duration // the node timeout
	Clock   func() clock.Instant
	Dates   *slotdate.Book  // since when each slot has lost no key; updated only in cluster mode with the restart guard on
	Memory  *eviction.Book  // how full the primaries are; updated only with the restart guard on
	Life    context.Context // when this ctx ends, the Cluster stops reloading the client's map of slots

	// UrgentTimeout, unless it is 0, replaces Timeout in the waits that delay a holder's news of a restart or a failover.
	UrgentTimeout time.Duration

	KnownRun func() string // the run of the latest Link that the node has put to use, or ""

	CheckPeriod   time.Duration // how often all primaries are asked who they are, or are discovered again while one is down
	RefusedPeriod time.Duration // how often a discovery is tried again while the servers refuse it
	MaxBusy       int           // the repeated discoveries pause while this many pipelines are open
	MaxPatience   time.Duration // how long a discovery waits for a known primary, once another primary has answered
}

// Cluster is what is known of the servers behind one client. It is safe for concurrent use: any goroutine may update its state.
type Cluster struct {
	cfg    Config
	sender *pipeline.Sender

	wasGreeted  atomic.Bool
	topology    atomic.Pointer[topology] // the result of the latest successful discovery, or nil
	doubted     atomic.Pointer[topology] // the topology that has lately had a vote from an unknown voter, or nil
	discoveries atomic.Uint32            // a counter for the names of the keys with which a discovery reaches each primary
	unanswered  atomic.Int32             // how many greetings have tried the scripts without an answer, or still await one
	allowedKey  atomic.Pointer[string]   // the start of a key that the ACL allows, or nil; see [Cluster.noteAllowed]
	witnesses   witnesses                // clients of single servers, kept to ask a former primary after a failover
	promotions  promotions
	reloads     reloader

	publishing sync.Mutex // guards changes of topology and of the dates, so that a slow discovery cannot undo a newer one

	movesKeys       atomic.Bool // a hook has renamed a key into another slot, so a key's name no longer shows if its primary pauses
	takesOneSection atomic.Bool // a primary has refused an INFO with two sections, so each check sends two commands from then on
}

// New returns a Cluster for the sender's client, which may turn out to lead to a single server. It sends nothing.
func New(cfg Config, sender *pipeline.Sender) *Cluster {
	c := &Cluster{cfg: cfg, sender: sender, witnesses: witnesses{byRun: make(map[string]*redis.Client)}}
	c.promotions.dates = make(map[string]handshake.Promotion)
	return c
}

func (c *Cluster) WasGreeted() bool { return c.wasGreeted.Load() }

// IsDiscovered reports whether the primaries have ever been found.
func (c *Cluster) IsDiscovered() bool { return c.topology.Load() != nil }

// Shards returns a function that names the primary of a key by the latest discovery, or nil if there are not several primaries.
// A slot may have moved since, but the function always gives a key the same name, which is never "".
func (c *Cluster) Shards() (shardOf func(key string) string) {
	t := c.topology.Load()
	if t == nil || len(t.primaries) == 1 {
		return nil
	}
	return func(key string) string { return cmp.Or(t.ownerOf(wire.Slot(key)), &t.primaries[0]).name }
}

// Detect reports whether the client is known to lead to a cluster. If the application has wrapped a ClusterClient or Ring in
// its own type, and mayAsk is set, Detect takes the INFO of any one server. A greeting would also tell, but needs an answer
// from all servers. Detect fails only if no server answers in time.
func (c *Cluster) Detect(ctx context.Context, mayAsk bool) (bool, error) {
	if c.showsPrimaries() || c.IsDiscovered() {
		return true, nil
	}
	if !mayAsk || !c.spreadsKeys(ctx) {
		return false, nil
	}
	info, err := c.askAny(ctx, func() (wire.Value, error) { return c.sender.Ask(ctx, c.sender.Client, wire.InfoServer) })
	if handshake.IsLate(err) {
		return false, err
	}
	return wire.ReadInfo(info.Text).Mode == wire.ClusterMode, nil
}

// spreadsKeys reports whether a wrapper hides a ClusterClient or a Ring. Only those clients refuse a Watch without keys,
// and no client sends anything to a server for such a Watch.
func (c *Cluster) spreadsKeys(ctx context.Context) bool {
	client, ok := c.sender.Client.(redis.UniversalClient)
	refuses := false
	_ = pipeline.Safely("the client", func() error {
		refuses = ok && client.Watch(ctx, func(*redis.Tx) error { return nil }) != nil
		return nil
	})
	return refuses
}

// errNoLoad is used in place of a reply to SCRIPT LOAD. That command is not sent to a cluster, because it would reach
// only one of the servers.
const errNoLoad = wire.Error("ERR SCRIPT LOAD is not supported")

// errNoRoute is used as a cluster's reply to INFO while the cluster cannot be discovered, because no key is known yet
// that the ACL allows the Redis user to access.
const errNoRoute = wire.Error("TRYAGAIN the cluster is asked who it is with the key of the first lock")

// Greet discovers the primaries of the cluster, and returns a Link to them, whose background work ends with life. If the
// servers permanently refuse the discovery, the cluster poses as a server that refuses INFO.
func (c *Cluster) Greet(ctx, life context.Context) (*Link, error) {
	greeting := handshake.Greeting{Asked: c.cfg.Pulse.Moment()}
	if c.wasGreeted.Swap(true) {
		// A second greeting follows a failure, so the client's map of slots may lead to a server that is gone.
		c.reload()
	}
	found, discoveryErr := c.discoverTopology(ctx)
	if discoveryErr != nil && !isRefusedTopology(discoveryErr) {
		return nil, discoveryErr
	}
	l := &Link{cluster: c, life: life, topology: found, isRedirected: c.showsPrimaries() || c.spreadsKeys(ctx)}
	if found != nil {
		l.isStamped, l.isPaused = make([]atomic.Bool, len(found.primaries)), make([]atomic.Bool, len(found.primaries))
	}
	refusal, err := l.tryPrimaries(ctx, &greeting)
	if err != nil {
		return nil, err
	}
	l.checks.covered = greeting.Asked.Clock.Add(c.cfg.CheckPeriod)
	switch {
	case found != nil:
		if refusal == nil && !c.cfg.Trusted {
			refusal = c.tryWrite(ctx, found.youngest())
		}
		greeting.Identity = found.identity(refusal)
		if !c.cfg.Trusted {
			l.heard = c.cfg.Clock()
			greeting.Promotion = l.datePromotions(ctx)
		}
		if doubted := c.doubted.Load(); doubted != nil && !doubted.isLike(found) { // the change explains the unknown voter
			c.doubted.Store(nil)
		}
	case wire.DeniesKey(discoveryErr) && c.allowedKey.Load() == nil:
		greeting.Identity = wire.Identity{Err: errNoRoute}
		l.seeksKey = true
	case errors.Is(discoveryErr, errNoRunID) && c.showsPrimaries():
		if greeting.Identity, err = c.identityWithoutRun(ctx); err != nil {
			return nil, err
		}
	default:
		greeting.Identity = wire.Identity{Err: wire.Error(discoveryErr.Error())}
	}
	l.Greeting = greeting
	if greeting.Identity.Mode == wire.ClusterMode && !c.cfg.Trusted && ctx.Err() == nil {
		c.cfg.Dates.LatestLoad.Store(found.latestLoad(refusal, c.cfg.Clock()))
		if !c.noteDates(life, found) {
			return c.Greet(ctx, life) // while this greeting waited, as for a paused primary, another discovery found other primaries
		}
	} else if !c.cfg.Dates.HasDates() {
		c.witnesses.keepOnly(nil)
	}
	return l, nil
}

// identityWithoutRun returns the identity of a cluster whose INFO has no run_id. Programs test with a ClusterClient on miniredis,
// which shows what it is only when it is asked for a section.
func (c *Cluster) identityWithoutRun(ctx context.Context) (id wire.Identity, err error) {
	primary, err := c.primaryOf(ctx, c.cfg.Prefix+wire.GreetingKey)
	if err != nil {
		return id, err
	}
	replies, err := c.sender.SendBy(ctx, primary, wire.InfoServer)
	if err != nil {
		return id, err
	}
	if id.Err = replies[0].Err(); !id.IsMiniredis() {
		id.Err = wire.Error(errNoRunID.Error())
	}
	return id, nil
}

// tryPrimaries calls tryScripts for one primary. If all runs are the same as the former Link's, that Link may have ended because a
// primary pauses its writes, so the other primaries are tried too. A first greeting, or a greeting that has found a new run, skips
// this step, because a first lock or a restore is waiting for it.
//
// The guard needs the youngest primary's refusal only for a new run. For a known run, that primary is not awaited, and refusal is
// errOnlyReads. Should the guard take the run for new after all, that answer makes rivals wait, and gives holders no extra time.
func (l *Link) tryPrimaries(ctx context.Context, g *handshake.Greeting) (refusal, err error) {
	c := l.cluster
	if l.topology == nil {
		return c.tryScripts(ctx, g, c.cfg.Prefix+wire.GreetingKey)
	}
	isKnown := runOf(l.topology.primaries) == c.cfg.KnownRun()
	key := l.topology.primaryToTry(int(c.unanswered.Add(1)), isKnown).route
	var others <-chan struct{}
	again := make(chan struct{})
	if isKnown && !c.movesKeys.Load() {
		others = l.findPauses(key, again)
	}
	if refusal, err = c.tryScripts(ctx, g, key); err != nil {
		return nil, err
	}
	c.unanswered.Add(-1)
	if others != nil {
		defer time.AfterFunc(c.secondQuestionDelay(), func() { close(again) }).Stop()
		pulse.Receive(ctx, c.cfg.Pulse, c.patience(), others)
	}
	if isKnown {
		return errOnlyReads, nil
	}
	return refusal, nil
}

// tryScripts calls a script on key, and records in g how scripts can be called. refusal is the server's error reply if it
// does not serve key at present. err means that the greeting has failed.
func (c *Cluster) tryScripts(ctx context.Context, g *handshake.Greeting, key string) (refusal, err error) {
	send := handshake.Through(ctx, c.sender)
	trial := c.cfg.Release.Trial(key)
	sent := c.cfg.Pulse.Moment()
	replies, err := send(trial)
	if err != nil {
		return nil, err
	}
	g.RoundTrip = c.cfg.Pulse.Moment().Latency(sent)
	failure := replies[0].Err()
	g.Scripting, err = wire.ScriptingOf(errNoLoad, failure, c.cfg.TryEval(send, trial))
	if wire.UnknownScript(replies[0]) {
		return nil, err
	}
	return failure, err
}
