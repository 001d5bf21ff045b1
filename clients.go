package redlock

import (
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/address"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
	remote "github.com/redlock-go/redlock/internal/node"
)

// endpoint says how to reach a node: by settings, or else through a client that hides them.
type endpoint struct {
	name     string
	settings *redis.Options // tuned for locks
	client   redis.UniversalClient
}

// endpointOf returns the endpoint for a client of the application. If the client shows its settings,
// the node makes its own connections with them.
func endpointOf(name string, client redis.UniversalClient, nodeTimeout time.Duration) endpoint {
	single, ok := client.(*redis.Client)
	if !ok {
		return endpoint{name: name, client: client}
	}
	settings := address.Tuned(address.SettingsOf(single), nodeTimeout)
	if o := single.Options(); o.ReadTimeout < 0 || o.WriteTimeout < 0 { // given as -2: no deadlines
		settings.Dialer = remote.WithDeadlines(settings.Dialer)
	}
	return endpoint{name: name, settings: settings}
}

// addNode makes the next node and its listener. Neither runs yet.
func (l *Locker) addNode(e endpoint) {
	i, n := len(l.nodes), &node{name: e.name, hash: hashOf(address.Canonical(e.name)), guard: l.guard}
	options := remote.Options{
		Index: i, Timeout: l.cfg.nodeTimeout, Clock: l.clock, Pulse: l.pulse, Hooks: l.hooksOf(n),
		Scripts: allScripts, Release: releaseScript, Closed: ErrClosed, Trusted: l.guard.Off,
	}
	subscriber := e.client
	if e.client != nil {
		n.Node = remote.Over(options, e.client)
	} else {
		if e.settings.Dialer == nil {
			e.settings.Dialer = address.Dialer(e.settings.TLSConfig)
		}
		own := remote.NewSubscriber(e.settings)
		n.Node, subscriber, l.own = remote.Open(options, e.settings), own, append(l.own, own)
	}
	l.nodes = append(l.nodes, n)
	l.listeners = append(l.listeners, &remote.Listener{
		Node: n.Node, Client: subscriber, Ctx: remote.Subscribing(l.life), Channel: l.channel,
		Wake: l.lines.Wake, Missed: func() { l.lines.WakeAll(i) },
		Polls: func(cause error) {
			if log := l.observer.log; log != nil {
				log.Warn("redlock: waiting callers cannot be woken, so they poll", "node", n.name, "error", cause)
			}
		},
	})
}

// hooksOf returns what the Locker does about the events of a node.
func (l *Locker) hooksOf(n *node) remote.Hooks {
	o := l.observer
	hooks := remote.Hooks{
		Met:        func(info string, err error, sent clock.Instant) bool { return l.identify(n, info, err, sent) },
		Introduced: l.introduced,
		Down:       func(err error) { o.nodeDown(n.name, err); l.lines.WakeAll(n.Index) },
		Up:         func(down time.Duration) { o.nodeUp(n.name, down) },
		Refusing:   func(err error) { o.nodeRefusing(n.name, err) },
	}
	if o.trace.DebtPaid != nil {
		hooks.Paid = func(key string) { o.trace.DebtPaid(n.name, key) }
	}
	if o.trace.NodeDone != nil {
		hooks.Sent = func(calls int, elapsed time.Duration, err error) {
			o.trace.NodeDone(NodeInfo{Node: n.name, Calls: calls, Elapsed: elapsed, Err: err})
		}
	}
	return hooks
}

// identify records who the node is, as told on a connection. The node was asked at sent. identify
// returns false if the node can tell its identity, but not now. Then its grants do not count until
// it tells.
func (l *Locker) identify(n *node, info string, err error, sent clock.Instant) (told bool) {
	known := n.guard.Identity(n.Index).Runs > 0
	if err != nil && (known || notNow(err)) {
		return false
	}
	s := guard.ParseInfo(info)
	if n.Clock().Since(sent) > max(time.Second, n.Timeout) && !n.guard.Identity(n.Index).Is(s) {
		return false // this process was stopped, and the age is too vague to compare: ask again
	}
	started, paired := n.guard.Met(n.Index, s, sent, n.Clock())
	if started {
		run := n.guard.Identity(n.Index).Runs
		l.spawn(func() error { l.restore(n, run); return nil })
	}
	if started && known {
		l.observer.nodeRestarted(n.name)
	}
	for _, i := range paired {
		l.observer.nodePaired(n.guard.Name(i), n.guard.SameServer(i))
	}
	return !s.Loading && (s.RunID != "" || !known)
}

// notNow reports whether the node may tell its identity later. Other errors come from servers
// without INFO, or without the right to use it. Such a node stays unknown, and its votes count.
func notNow(err error) bool {
	for _, prefix := range []string{"BUSY", "LOADING", "MASTERDOWN", "NOAUTH", "WRONGPASS"} {
		if redis.HasErrorPrefix(err, prefix) {
			return true
		}
	}
	return false
}

func (c *config) newGuard(endpoints []endpoint, now clock.Instant) *guard.Guard {
	names := make([]string, len(endpoints))
	var opaque []int
	for i, e := range endpoints {
		names[i] = e.name
		if e.client != nil {
			opaque = append(opaque, i)
		}
	}
	s := guard.Settings{Off: c.guard == GuardOff, Strict: c.guard == GuardStrict}
	s.MaxTTL, s.Allowance = c.maxTTL, c.drift.allowance
	return guard.New(s, names, now, opaque...)
}
