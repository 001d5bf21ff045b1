package address

import (
	"cmp"
	"context"
	"net"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/transport/internal/lookup"
	"github.com/redlock-go/redlock/internal/transport/internal/sentinel"
	"github.com/redlock-go/redlock/internal/wire"
)

// Node is what a URL names: one server, a Sentinel set or a Cluster.
type Node struct {
	// Options apply to the single server, or to the primary of a Sentinel set. A Cluster's servers take all
	// but the address and the login from here. For a Sentinel set or a Cluster, Addr is only the node's name.
	*redis.Options
	Secrets  Secrets
	LastGate bool // its address has the [Mark]

	hasServerName bool             // WithTLS has set a ServerName, which every server's certificate must have
	resolver      *lookup.Resolver // shared by all dials to the node's servers and Sentinels

	// At most one of these is set.
	sentinel *redis.FailoverOptions // nil unless it is a Sentinel set
	cluster  *redis.ClusterOptions  // nil unless it is a Cluster
}

// IsServer reports whether the node is a single server.
func (n Node) IsServer() bool { return n.sentinel == nil && n.cluster == nil }

func (n Node) IsCluster() bool { return n.cluster != nil }

// places returns the node's addresses, which no other node may share. Each Sentinel's address is combined with master_name.
func (n Node) places() []string {
	switch {
	case n.cluster != nil:
		return n.cluster.Addrs
	case n.sentinel == nil:
		return []string{n.Addr}
	}
	var places []string
	for _, addr := range n.sentinel.SentinelAddrs {
		places = append(places, sentinelName(n.sentinel.MasterName, addr))
	}
	return places
}

func sentinelName(master, addr string) string { return master + " via " + addr }

// Settings returns the options for connections to a server or to the primary of a Sentinel set, with a Dialer. For a
// Sentinel set it also returns the [sentinel.Set] that the Dialer uses, which the caller must close.
func (n Node) Settings() (settings *redis.Options, sentinels *sentinel.Set) {
	settings = new(*n.Options)
	settings.Dialer = n.dial
	if n.sentinel != nil {
		sentinels = n.newSentinelSet()
		settings.Dialer = sentinels.Dial
	}
	followPassword(settings, n.Secrets.Password)
	return settings, sentinels
}

func (n Node) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return Dialer(n.tlsFor(addr), n.resolver)(ctx, network, addr)
}

func (n Node) newSentinelSet() *sentinel.Set {
	set, nodeTimeout := n.sentinel, n.WriteTimeout
	settings := func(addr string) *redis.Options {
		o := &redis.Options{
			Addr: addr, Dialer: n.dial, TLSConfig: n.TLSConfig, ClientName: n.ClientName,
			Username: set.SentinelUsername, Password: set.SentinelPassword, AuthEmptyPassword: set.SentinelAuthEmptyPassword,
		}
		followPassword(o, n.Secrets.SentinelPassword)
		return Tuned(o, nodeTimeout)
	}
	ofServers := *n.Options
	ofServers.Dialer = n.dial
	followPassword(&ofServers, n.Secrets.Password)
	return sentinel.New(sentinel.Config{
		Master: set.MasterName, Addrs: set.SentinelAddrs, Timeout: nodeTimeout, Settings: settings, Dial: n.dial,
		Identify: func(ctx context.Context, addr string) sentinel.Server { return identify(ctx, ofServers, addr) },
	})
}

// identify asks a server for its role and run_id on a new connection. It dials that connection itself, because
// go-redis would print a failed dial to standard error.
func identify(ctx context.Context, o redis.Options, addr string) sentinel.Server {
	conn, err := lookup.Within(o.DialTimeout, o.Dialer, nil)(ctx, "tcp", addr)
	if err != nil {
		return sentinel.Server{}
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	o.Dialer = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	client := redis.NewClient(Tuned(&o, o.WriteTimeout))
	defer func() { _ = client.Close() }()
	info, err := client.Info(ctx).Result()
	if err != nil && !wire.IsLasting(err) {
		return sentinel.Server{}
	}
	return sentinel.Server{Role: cmp.Or(wire.RoleOf(info), wire.Primary), RunID: wire.RunOf(info)}
}

// NewClient returns a client for the node. The caller closes it. The client of a Sentinel set asks for the primary only
// when it connects, so it is not fit for locks.
func (n Node) NewClient() redis.UniversalClient {
	if n.cluster != nil {
		return n.newClusterClient()
	}
	own := *n.Options
	own.Dialer = n.dial
	if n.sentinel != nil {
		own.Dialer = n.dialPresentPrimary
	}
	followPassword(&own, n.Secrets.Password)
	return redis.NewClient(allowSlowLookUps(&own))
}

func (n Node) dialPresentPrimary(ctx context.Context, network, _ string) (net.Conn, error) {
	sentinels := n.newSentinelSet()
	defer func() { _ = sentinels.Close() }()
	addr, err := sentinels.Primary(ctx)
	if err != nil {
		return nil, err
	}
	return n.dial(ctx, network, addr)
}
