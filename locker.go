package redlock

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/lock/contend"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/transport"
	"github.com/redlock-go/redlock/internal/wire"
)

// Locker acquires locks on a quorum of its nodes. It is safe for concurrent use. One Locker per
// process and set of nodes is enough for any number of keys. The zero Locker has no nodes and
// behaves like a closed one.
//
// A call copies the strings and slices that it keeps, so you may reuse their memory once it has returned. But Trace and
// the hooks of a client may read the values of its ctx later, so do not pass a pooled one, such as a *gin.Context.
type Locker struct {
	cfg      config
	nodes    *nodeset.Set
	leases   *lease.Table   // of the locks that are held
	lines    *waiting.Lines // of the callers that wait
	advisers *contend.Advisers
	observer *observer
	retrying *atomic.Int32 // how many scheduled jobs
}

// Open makes a Locker and its own clients, tuned for locks. Each URL names one node:
//
//	host:port                                         without a password or TLS
//	redis://[user:password@]host[:port][/database]    rediss:// for TLS; valkey:// and valkeys:// are the same
//	unix://[user:password@]/path/to/socket[?db=number]
//	redis+sentinel://host:26379[/database]?master_name=NAME[&addr=host2:26379][&username=…&password=…]
//	redis+cluster://[user:password@]host:7000[?addr=host2:7000]
//
// Open takes the URLs of redis.ParseURL. It uses the parameters ?db=, ?client_name=, with TLS
// ?skip_verify= and ?tls_verify_node_host=, and those for empty passwords. It
// ignores those for pools, timeouts, retries, replicas and the protocol, and refuses any other.
// Every form also takes ?gate=last, which keeps waiting lists off a [distant node].
//
// The last two forms name a Sentinel set and a Cluster, each as one node; with TLS they begin with rediss+.
// Apart from the scheme they are those of redis.ParseFailoverURL and ParseClusterURL. So a user and password
// before the host are the Sentinels' own, and the parameters have those of the primary. The Locker asks
// the Sentinels for the primary, and has its own connection there too. In a Cluster, it has one to each primary.
//
// WithTLS sets client certificates and roots. Open does not wait for connections. A node that is down
// is retried in the background and is not an error, so call [Locker.Ping] to test the connection.
//
// Open fails if there are no URLs or over 99, if a URL has over 99 addresses, if a URL or an option is invalid,
// or if two URLs lead to the same address. It also refuses host:port beside a URL with TLS; write redis:// if
// that mix is intended.
// Errors show no more of a URL than host, port, master_name and the name of a faulty parameter.
// Close the Locker to free its connections and goroutines.
//
// [distant node]: https://github.com/redlock-go/redlock/blob/main/docs/nodes.md#a-distant-node
func Open(urls []string, opts ...Option) (*Locker, error) {
	cfg, err := newConfig(opts)
	if err != nil {
		return nil, err
	}
	endpoints, err := transport.FromURLs(urls, cfg.nodeTimeout, cfg.tls, cfg.secrets)
	if err != nil {
		return nil, err
	}
	return newLocker(cfg, endpoints), nil
}

// New makes a Locker over clients that you own, and never closes them. Each client must lead to one
// independent node: a server, a Sentinel set or a Cluster. The node timeout limits every round, whatever
// the client's timeouts and retries are. The client never repeats a lock command.
//
// A *redis.Client shows how to reach its server: address, dialer, TLS and credentials. The Locker
// makes its own connection with these settings, and is as fast as with Open. Hooks of the client do
// not see that connection, and its settings for pools, retries, caches and its Limiter do not apply.
// New credentials from a StreamingCredentialsProvider reach the connection at once.
//
// While your program uses that client, the Locker sends an INFO through it now and then, to see which server it
// reaches. If the Locker's own connection leads to another server, it sends its commands through the client instead.
// So if a DialHook leads elsewhere than the address, use the client once before the first lock.
//
// A ClusterClient, or a type that embeds one, shows how to reach each primary, and the Locker makes its own connections too. If
// the client has hooks, each acquire asks through it whether they [rename keys].
//
// Other clients hide their connections: a failover client, a Ring, and a wrapped client, which is any other
// type of your own that embeds a client. The Locker sends pipelines through them, which is slower and takes connections
// from their pool. Their hooks must not name keys by a value in the ctx. First read about their [settings and limits].
//
// If the Locker sends or asks through a client, the first acquire checks that the client's own SetNX and the Locker's commands give
// its key the same name. Hooks and a Limiter see that as two SETs and a pipeline that are cancelled unsent. Behind an
// AutoPipeliner, or a hook that replaces the ctx, the check is sent, and stores key:redlock-trial for a millisecond. It stores the
// key itself if such a hook refuses that name, or replaces the ctx only sometimes. If the names differ, the node grants no lock, and
// if that leaves no quorum, acquires fail with ErrNoQuorum instead of waiting. So add all hooks before the first lock.
//
// A dialer's connections must honour deadlines, or a dead one keeps its node down.
// A panic in a dialer or provider is an error of its node, unless a Ring or a ClusterClient with hooks runs that code
// on a goroutine of its own.
//
// New fails if there are no clients or over 99, if an option is invalid, or if two clients are the same or
// have the same address. A nil client is refused too. So are a MultiDBClient and a Ring of several servers,
// which let another server grant a held key. New finds them in a type that embeds them, but not in a named field,
// and it misses a Ring that gains servers later.
// Close the Locker before the clients.
//
// [rename keys]: https://github.com/redlock-go/redlock/blob/main/docs/sentinel-cluster.md#hooks-of-a-clusterclient
// [settings and limits]: https://github.com/redlock-go/redlock/blob/main/docs/sentinel-cluster.md#through-a-client
func New(clients []redis.UniversalClient, opts ...Option) (*Locker, error) {
	cfg, err := newConfig(opts)
	if err != nil {
		return nil, err
	}
	if cfg.tls != nil {
		return nil, errors.New("redlock: WithTLS: clients that are given to New have settings of their own")
	}
	endpoints, err := transport.FromClients(clients, cfg.nodeTimeout, cfg.isAdapter)
	if err != nil {
		return nil, err
	}
	return newLocker(cfg, endpoints), nil
}

// newLocker joins the layers, and starts the nodes.
func newLocker(cfg config, endpoints []transport.Endpoint) *Locker {
	l := &Locker{cfg: cfg, observer: newObserver(cfg.trace, cfg.logger), retrying: new(atomic.Int32)}
	channel := wire.NewToken("redlock")
	l.lines = waiting.New(waiting.Config{
		Now: cfg.now, Backoff: cfg.backoffMax, Channel: channel,
		RoundTrip: func(gate int) time.Duration { return l.nodes.Node(gate).RoundTrip() },
		Leave:     func(key, entry string, gate int) { l.nodes.Node(gate).Withdraw(key, entry) },
		Admit: func(key, entry string, gate int) {
			l.nodes.Node(gate).Tell(wire.Share{Script: scripts.Share, Key: key}.AdmitArgs(entry))
		},
		Verify: func(key string, tokens []string) { l.leases.Verify(key, tokens) },
	})
	l.advisers = &contend.Advisers{
		Lines: l.lines, Prefix: cfg.prefix, MaxLinger: cfg.nodeTimeout,
		Pauses: contend.Pauses{AreAwaited: cfg.guard == GuardAuto, Opened: cfg.now(), Longer: cfg.longerPause, Announce: l.announcePause},
	}
	nodes := nodeset.Config{
		Quorum: majority(len(endpoints)), Timeout: cfg.nodeTimeout, UrgentTimeout: cfg.urgentTimeout(), LoneCalls: cfg.loneCalls,
		Guard: guard.Settings{
			Off: cfg.guard == GuardOff, Strict: cfg.guard == GuardStrict, Brief: cfg.guard == GuardBrief,
			MaxTTL: cfg.maxTTL, Allowance: cfg.drift.Allowance, Prefix: cfg.prefix,
		},
		Scripts: scripts, Prefix: cfg.prefix, Channel: channel, Now: cfg.now, Chance: cfg.chance, HooksOf: l.hooksOf,
	}
	if cfg.isAdapter {
		adjustForAdapter(&nodes, l.advisers)
	}
	l.nodes = nodeset.New(nodes, endpoints)
	l.advisers.Nodes = l.nodes
	l.leases = lease.NewTable(l.nodes, lease.Config{
		Drift: cfg.drift, Scripts: scripts, Prefix: cfg.prefix, MinTTL: minTTL, MaxTTL: cfg.longestTTL(),
		Fencing: cfg.fencing, FenceLife: cfg.fenceLife, WallClock: cfg.wallClock,
		BackoffBase: cfg.backoffBase, BackoffMax: cfg.backoffMax, Lines: l.lines, Channel: channel,
		Observer: l.observer, Error: l.quorumError,
	})
	startWorkers(&l.nodes.Workers, l.nodes.All()) // last, because the hooks use the leases
	return l
}

// String returns the name of the type, so that printing shows no token of its locks.
func (*Locker) String() string { return "redlock.Locker" }

// Close ends the Locker. Attempts under way and waiting callers get ErrClosed at once. Every held
// lock ends as lost: its Err is both ErrLost and ErrClosed. Its key stays for the rest of the TTL,
// so release locks first if their keys should become free immediately. Close still sends owed
// releases, and the holds of MinHold, to the nodes that answer. So close the Locker before the clients
// that you gave to New.
//
// The functions of Do, TryDo and Lead get a moment to return; see the [time limits]. The lock of one
// that does is released, and the key of one that does not stays for its TTL. If the ctx of such a call
// ended before Close, as in a normal shutdown, its lock stays held meanwhile, for a second at most.
//
// Close waits for all that, and for the reports of lost locks. You may call it from a function of Trace;
// the limit is the same. With clients given to New, a client may still be busy after that time. Then the
// error names its node. Further calls do nothing.
//
// [time limits]: https://github.com/redlock-go/redlock/blob/main/docs/use.md#time-limits
func (l *Locker) Close() error {
	if l.isZero() || !l.nodes.Shutdown() {
		return nil
	}
	begin, timeout := time.Now(), l.cfg.nodeTimeout
	defer l.observer.awaitReports(begin.Add(4 * timeout))
	l.leases.Close(3 * timeout)
	left := max(timeout, 4*timeout-time.Since(begin)) // a late timer must not take the workers' share
	return l.nodes.Stop(min(left, 3*timeout))
}

// enter begins a call that Close waits for, and that must end with l.nodes.Leave. It returns false once the
// Locker is closed.
func (l *Locker) enter() bool { return !l.isZero() && l.nodes.Enter() }

func (l *Locker) isZero() bool { return l.nodes == nil }
