package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/address"
	"github.com/redlock-go/redlock/internal/clock"
	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/pacer"
	"github.com/redlock-go/redlock/internal/waiting"
)

// Open makes a Locker and its own clients, tuned for locks. Each URL names one node:
//
//	redis://[user:password@]host[:port][/database]    rediss:// for TLS; valkey:// and valkeys:// are the same
//	unix://[user:password@]/path/to/socket[?db=number]
//
// Open understands the parameters ?db=, ?client_name= and, with TLS, ?skip_verify=. WithTLS sets
// client certificates and roots. Open does not wait for connections. A node that is down is retried
// in the background and is not an error.
//
// Open fails if there are no URLs, if a URL or an option is invalid, or if two URLs lead to the
// same address. Errors show no more of a URL than host and port. Close the Locker to free its
// connections and goroutines.
func Open(urls []string, opts ...Option) (*Locker, error) {
	cfg, err := newConfig(opts)
	if err != nil {
		return nil, err
	}
	clientOptions, err := address.Parse(urls, cfg.nodeTimeout)
	if err != nil {
		return nil, err
	}
	if err := address.WithTLS(clientOptions, cfg.tls); err != nil {
		return nil, err
	}
	endpoints := make([]endpoint, len(clientOptions))
	for i, o := range clientOptions {
		endpoints[i] = endpoint{name: o.Addr, settings: o}
	}
	return start(cfg, endpoints, cfg.now), nil
}

// New makes a Locker over clients that you own, and never closes them. Each client must lead to one
// independent node. The node timeout limits every round, whatever the client's timeouts and retries
// are. The client never repeats a lock command.
//
// A *redis.Client shows how to reach its server: address, dialer, TLS and credentials. The Locker
// makes its own connection with these settings, and is as fast as with Open. Hooks of the client do
// not see that connection, and its settings for pools, retries, caches and its Limiter do not apply.
// New credentials from a StreamingCredentialsProvider reach the connection at once.
//
// Other clients (Ring, ClusterClient, wrappers) do not show their settings. The Locker sends
// pipelines through them, one at a time for each node. The node may have restarted unnoticed, so
// every batch of lock commands costs one more question to it. An acquire that takes more than 10 ms
// costs a second round trip. GuardOff saves both.
//
// A panic in a dialer, provider or hook is an error of its node. The exception is code that a Ring or
// ClusterClient runs on goroutines of its own, where the Locker cannot recover.
//
// New fails if there are no clients, if an option is invalid, or if two clients are the same or
// have the same address. A nil client and a Ring of several servers are refused too. Close the
// Locker before the clients.
func New(clients []redis.UniversalClient, opts ...Option) (*Locker, error) {
	cfg, err := newConfig(opts)
	if err != nil {
		return nil, err
	}
	if cfg.tls != nil {
		return nil, errors.New("redlock: WithTLS: clients that are given to New have settings of their own")
	}
	names, err := address.NamesOf(clients)
	if err != nil {
		return nil, err
	}
	endpoints := make([]endpoint, len(clients))
	for i, c := range clients {
		endpoints[i] = endpointOf(names[i], c, cfg.nodeTimeout)
	}
	return start(cfg, endpoints, cfg.now), nil
}

func start(cfg config, endpoints []endpoint, now func() clock.Instant) *Locker {
	l := &Locker{
		nodeSet: nodeSet{
			cfg: cfg, channel: newToken("redlock"),
			quorum: majority(len(endpoints)), clock: now, today: cfg.wallClock,
			pulse: remote.NewPulse(now, cfg.nodeTimeout), drift: cfg.drift, guard: cfg.newGuard(endpoints, now()),
			observer: newObserver(cfg.trace, cfg.logger),
		},
		held: make(map[any]*Lock), shared: make(map[string][]*Lock), quiet: make(chan struct{}),
	}
	l.timeLost = l.judgeTime
	l.contact.Store(new(make(chan struct{})))
	l.unmet.Store(int32(len(endpoints)))
	l.life, l.end = context.WithCancel(context.Background())
	l.lines = waiting.New(now, cfg.backoffMax, l.channel,
		func(key, entry string, gate int) { l.nodes[gate].Withdraw(key, entry) })
	l.renewals = pacer.NewRenewals(now,
		func(k *Lock) *int32 { return &k.renewal.place }, func(k *Lock) { go k.renewItself() })
	for _, e := range endpoints {
		l.addNode(e)
	}
	for _, n := range l.nodes {
		l.workers.Go(n.Run)
	}
	return l
}

// TryAcquire locks key for ttl if nobody holds it. It does not wait for a holder. Normally it
// returns after one round trip, as soon as a quorum has voted. It waits for the nodes no longer
// than the node timeout or ttl/4, whichever is shorter. In rare cases it needs a second round of
// the same length: if the fences on the nodes differ, or if a connection broke after its node had
// voted. The end of ctx ends the call at once.
//
// Several callers may ask for a free key at the same moment and share the votes. Then the call
// settles the tie before it returns. One of the callers gets the key, unless nodes do not answer in
// time. That takes a few round trips, and three node timeouts more at most. If somebody really
// holds the key, the call costs one more round trip, and only if the first attempt got a vote.
//
// During the first contact with the nodes, the call waits for them longer: seven node timeouts
// or ttl/2 at most. Time does not count while this process is stopped or starved. If the call fails,
// its keys on the nodes are deleted in the background.
//
// If all nodes have just started together, the call waits for the rest of their first two seconds
// (see GuardAuto). Only ctx and Close end that sooner.
//
// ttl is the life of the key on the nodes: 10 ms to 366 days, rounded down to whole milliseconds.
// The holder's validity is ttl − elapsed − drift. The lock is not re-entrant: a second acquire of a
// held key is refused, even for the holder.
//
// Errors: ErrHeld or ErrNoQuorum, both ErrNotAcquired, with the nodes' answers in a *QuorumError.
// If the end of ctx or Close ended the call, the error also wraps ctx's error or ErrClosed. If that
// happened before any node was asked, its class is only ErrNotAcquired. If an argument is out of
// range, the error names it and nothing is sent. Keys that end in ":redlock-fence" or
// ":redlock-waiters" are refused, because redlock uses such names itself.
func (l *Locker) TryAcquire(ctx context.Context, key string, ttl time.Duration, opts ...AcquireOption) (*Lock, error) {
	return l.TryAcquireAll(ctx, []string{key}, ttl, opts...)
}

// TryAcquireAll is TryAcquire for several keys as one lock. Each node gives all of the keys or
// none. They are renewed, fenced, lost and released together. A lock has at most 1,000 keys, of 1
// MiB each and 8 MiB together. Empty keys and duplicates are refused by name. On servers in cluster
// mode the keys must share a slot.
func (l *Locker) TryAcquireAll(
	ctx context.Context, keys []string, ttl time.Duration, opts ...AcquireOption,
) (*Lock, error) {
	q, err := l.newRequest(keys, ttl, opts)
	if err != nil {
		return nil, err
	}
	if q.waitSet {
		return nil, errors.New("redlock: Wait: TryAcquire does not wait, nor does TryDo; use Acquire or Do")
	}
	if q.onWait != nil {
		return nil, errors.New("redlock: OnWait: TryAcquire does not wait, nor does TryDo; use Acquire or Do")
	}
	k, failure := l.attempt(ctx, &q, route{gate: noGate})
	if failure != nil && failure.isTied() {
		begin := l.clock().Add(-failure.Elapsed)
		if k, failure = l.breakTie(ctx, &q, failure); failure != nil {
			failure = failure.after(l.clock().Since(begin), nil)
		}
	}
	if failure != nil {
		return nil, failure
	}
	return k, nil
}
