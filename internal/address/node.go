package address

import (
	"context"
	"net"
	"time"

	"github.com/redis/go-redis/v9"
)

// Node is what a URL names: one server, a Sentinel set or a Cluster.
type Node struct {
	// Options are those for the one server. For a set, Addr is only a name, and [Node.NewClient] takes the timeouts
	// and TLSConfig from here.
	*redis.Options

	// At most one of these is set.
	sentinel *redis.FailoverOptions // nil unless it is a Sentinel set
	cluster  *redis.ClusterOptions  // nil unless it is a Cluster
}

// IsServer reports whether the node is a single server.
func (n Node) IsServer() bool { return n.sentinel == nil && n.cluster == nil }

// IsCluster reports whether the node is a Cluster.
func (n Node) IsCluster() bool { return n.cluster != nil }

// places returns what must not occur in another node: the addresses that are given, with the name of a Sentinel set.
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

// NewClient returns a client for the node. The caller closes it.
func (n Node) NewClient() redis.UniversalClient {
	switch {
	case n.sentinel != nil:
		return n.newFailoverClient()
	case n.cluster != nil:
		return n.newClusterClient()
	}
	own := *n.Options // a client changes them
	return redis.NewClient(&own)
}

// maxSentinelTimeout bounds the wait for a Sentinel even if the node timeout is long.
const maxSentinelTimeout = 500 * time.Millisecond

// newFailoverClient returns a client that soon gives up on a Sentinel. The client library asks the one that it knows
// twice, and then waits for all of them, before it dials the primary.
func (n Node) newFailoverClient() *redis.Client {
	sentinelTimeout := min(n.WriteTimeout, maxSentinelTimeout)
	o := *n.sentinel
	o.TLSConfig = n.TLSConfig
	o.Dialer = n.dialerWithin(3 * n.WriteTimeout)
	o.DialTimeout = n.DialTimeout
	o.ReadTimeout = sentinelTimeout
	o.WriteTimeout = sentinelTimeout
	o.MaxRetries = n.MaxRetries
	o.DialerRetries = n.DialerRetries
	o.ContextTimeoutEnabled = n.ContextTimeoutEnabled
	o.Protocol = n.Protocol
	o.DisableIdentity = n.DisableIdentity
	o.PipelinePoolSize = n.PipelinePoolSize
	return redis.NewFailoverClient(&o).WithTimeout(n.ReadTimeout) // this one applies only to the primary
}

func (n Node) newClusterClient() *redis.ClusterClient {
	o := *n.cluster
	o.TLSConfig = n.TLSConfig
	o.Dialer = Dialer(n.TLSConfig)
	o.DialTimeout = n.DialTimeout
	o.ReadTimeout = n.ReadTimeout
	o.WriteTimeout = n.WriteTimeout
	o.MaxRetries = n.MaxRetries
	o.DialerRetries = n.DialerRetries
	o.ContextTimeoutEnabled = n.ContextTimeoutEnabled
	o.Protocol = n.Protocol
	o.DisableIdentity = n.DisableIdentity
	o.PipelinePoolSize = n.PipelinePoolSize
	o.MaintNotificationsConfig = n.MaintNotificationsConfig
	return redis.NewClusterClient(&o)
}

// dialerWithin returns a dialer with a limit of its own. A dead Sentinel would otherwise use up the DialTimeout, which
// covers the whole search for the primary, and the client would never try another.
func (n Node) dialerWithin(limit time.Duration) dialFunc {
	dial := Dialer(n.TLSConfig)
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return dial(ctx, network, addr)
	}
}
