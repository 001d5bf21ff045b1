package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/transport/internal/cluster"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/opaque"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/transport/internal/sentinel"
)

// Endpoint says how to reach a node. With Settings, and for a Cluster, the node makes its own connections. Otherwise it sends its
// commands through Client.
type Endpoint struct {
	Name     string
	Settings *redis.Options // the options for the node's connections, tuned for locks and with a Dialer
	Client   redis.UniversalClient
	LastGate bool // the node comes last in every key's order of gates

	follows   *redis.Client   // the application's client from which Settings were copied; may be nil
	sentinels *sentinel.Set   // the Sentinels that Settings.Dialer asks for the primary, or nil
	cluster   *cluster.Config // nil unless the node is a Cluster
	names     *pipeline.Names // nil unless other Lockers share the check of the client's names
}

// TimeForPipeline returns how long a client may need for so many commands. It shows no reply before the last.
func TimeForPipeline(commands int) time.Duration { return pipeline.TimeFor(commands) }

// FromURLs returns an endpoint for each URL. secure may be nil, and secrets is nil or has an entry for each URL.
func FromURLs(urls []string, timeout time.Duration, secure *tls.Config, secrets []address.Secrets) ([]Endpoint, error) {
	nodes, err := address.Parse(urls, timeout)
	if err != nil {
		return nil, err
	}
	unmarked := slices.DeleteFunc(slices.Clone(nodes), func(n address.Node) bool { return n.LastGate })
	if len(unmarked) <= len(nodes)/2 {
		return nil, errors.New("redlock: half of the nodes or more have " + address.Mark +
			"; mark fewer, and the same ones on all clients, wherever they run")
	}
	if err := address.WithTLS(nodes, secure); err != nil {
		return nil, err
	}
	endpoints := make([]Endpoint, len(nodes))
	for i, n := range nodes {
		if secrets != nil {
			n.Secrets = secrets[i]
		}
		name := address.Name(n.Addr)
		if n.IsCluster() {
			endpoints[i] = Endpoint{Name: name, LastGate: n.LastGate, cluster: &cluster.Config{Seeds: n.Seeds(), Settings: n.SettingsAt}}
		} else {
			settings, sentinels := n.Settings()
			endpoints[i] = Endpoint{Name: name, LastGate: n.LastGate, Settings: settings, sentinels: sentinels}
		}
	}
	return endpoints, nil
}

// FromClients returns an endpoint for each client of the application. With throughClients, only a Cluster makes
// connections of its own, and the check of how a client names keys outlasts the Locker.
func FromClients(clients []redis.UniversalClient, timeout time.Duration, throughClients bool) ([]Endpoint, error) {
	names, err := address.NamesOf(clients)
	if err != nil {
		return nil, err
	}
	endpoints := make([]Endpoint, len(clients))
	for i, c := range clients {
		endpoints[i] = endpointOf(names[i], c, timeout, throughClients)
		if throughClients && reflect.ValueOf(c).Comparable() {
			endpoints[i].names = sharedNamesOf(c)
		}
	}
	return endpoints, nil
}

// maxSharedNames limits how many clients sharedNames keeps alive, because a program may make a client for each lock.
const maxSharedNames = 128

// sharedNames serves the redsync adapter, which closes its Locker after a rest, and opens another for the next lock.
var sharedNames = struct {
	sync.Mutex
	byClient map[redis.UniversalClient]*pipeline.Names
}{byClient: make(map[redis.UniversalClient]*pipeline.Names)}

func sharedNamesOf(client redis.UniversalClient) *pipeline.Names {
	sharedNames.Lock()
	defer sharedNames.Unlock()
	if sharedNames.byClient[client] == nil {
		if len(sharedNames.byClient) == maxSharedNames {
			clear(sharedNames.byClient)
		}
		sharedNames.byClient[client] = new(pipeline.Names)
	}
	return sharedNames.byClient[client]
}

// endpointOf returns the endpoint for a client of the application. For a *redis.Client and for a Cluster, the node makes its own
// connections with the client's options. A failover client is the exception, because it moves to a new primary without
// notice, while the former primary may still take writes.
func endpointOf(name string, client redis.UniversalClient, timeout time.Duration, throughClient bool) Endpoint {
	if inner := address.ClusterClientIn(client); inner != nil {
		settings := func(addr string) *redis.Options { return settingsAt(inner, addr, timeout) }
		cfg := cluster.Config{Seeds: inner.Options().Addrs, Settings: settings, Client: cluster.NewClient(client, inner)}
		return Endpoint{Name: name, cluster: &cfg}
	}
	single, ok := client.(*redis.Client)
	if throughClient || !ok || single.Options().Addr == opaque.FailoverAddr {
		return Endpoint{Name: name, Client: client}
	}
	return Endpoint{Name: name, Settings: settingsOf(single, timeout), follows: single}
}

func settingsOf(client *redis.Client, timeout time.Duration) *redis.Options {
	settings := address.Tuned(address.SettingsOf(client), timeout)
	// A negative timeout here tells go-redis never to set deadlines, so the Dialer's connections may not support them.
	if o := client.Options(); o.ReadTimeout < 0 || o.WriteTimeout < 0 {
		settings.Dialer = handshake.WithDeadlines(settings.Dialer)
	}
	return settings
}

// settingsAt is settingsOf for one server of a Cluster. If the application's NewClient panics, each dial fails.
func settingsAt(cluster *redis.ClusterClient, addr string, timeout time.Duration) (settings *redis.Options) {
	err := pipeline.Safely("the client's NewClient", func() error {
		client := address.ClientAt(cluster, addr)
		settings = settingsOf(client, timeout)
		_ = client.Close()
		return nil
	})
	if err != nil {
		return &redis.Options{Addr: addr, Dialer: func(context.Context, string, string) (net.Conn, error) { return nil, err }}
	}
	return settings
}

// sentinelWait returns how long a failover client waits for a silent Sentinel: -1 if there is no limit, and 0 for any
// other kind of client.
func (e Endpoint) sentinelWait() time.Duration {
	client, ok := e.Client.(*redis.Client)
	if !ok || client.Options().Addr != opaque.FailoverAddr {
		return 0
	}
	return cmp.Or(client.Options().ReadTimeout, -1) // go-redis stores an unlimited ReadTimeout as 0
}
